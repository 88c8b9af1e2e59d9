#include "storage/lmdb/lmdb_tree.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <optional>
#include <string_view>
#include <unistd.h>

#include "storage/lmdb/lmdb_keys.h"

namespace quorate::storage {
namespace {

using runtime::Status;

constexpr size_t kHeaderBytes = 16;
constexpr size_t kNodeHeaderBytes = 8;
constexpr uint16_t kBranch = 0x01;
constexpr uint16_t kLeaf = 0x02;
constexpr uint16_t kOverflow = 0x04;
constexpr uint16_t kBigData = 0x01;
// Offsets in the record that describes a tree.
constexpr size_t kDepthOffset = 6;
constexpr size_t kRootOffset = 40;
constexpr size_t kTreeBytes = 48;

constexpr RowKey kLastKey{UINT16_MAX, UINT16_MAX, UINT64_MAX};

// LMDB stores numbers in native byte order.
template <class T>
T number_at(std::string_view bytes, size_t offset) {
  T value{};
  if (offset + sizeof(T) <= bytes.size()) std::memcpy(&value, bytes.data() + offset, sizeof(T));
  return value;
}

template <class T>
void put_number(std::string& bytes, size_t offset, T value) {
  std::memcpy(bytes.data() + offset, &value, sizeof(T));
}

struct Node {
  std::string_view key;
  uint16_t flags = 0;
  uint32_t value_bytes = 0;  // leaf nodes only
  uint64_t child = 0;        // branch nodes only
  uint64_t value_page = 0;   // leaf nodes with kBigData only
};

uint16_t flags_of(std::string_view page) { return number_at<uint16_t>(page, 10); }
size_t count_of(std::string_view page) {
  return (number_at<uint16_t>(page, 12) - kHeaderBytes) / sizeof(uint16_t);
}

Node node_at(std::string_view page, size_t index) {
  const size_t place = number_at<uint16_t>(page, kHeaderBytes + index * sizeof(uint16_t));
  const uint32_t low = number_at<uint32_t>(page, place);
  Node node;
  node.flags = number_at<uint16_t>(page, place + 4);
  node.value_bytes = low;
  node.child = low | static_cast<uint64_t>(node.flags) << 32;
  const size_t key_bytes = number_at<uint16_t>(page, place + 6);
  node.key = page.substr(std::min(place + kNodeHeaderBytes, page.size()), key_bytes);
  node.value_page = number_at<uint64_t>(page, place + kNodeHeaderBytes + key_bytes);
  return node;
}

std::string header_of(uint64_t page, uint16_t flags, size_t page_bytes) {
  std::string bytes(page_bytes, '\0');
  put_number(bytes, 0, page);
  put_number(bytes, 10, flags);
  return bytes;
}

}  // namespace

Status LmdbTree::open() {
  MDB_txn* transaction = nullptr;
  int result = mdb_txn_begin(environment_.handle.get(), nullptr, MDB_RDONLY, &transaction);
  if (result != 0) return environment_.failure(result, "begin");
  MDB_dbi names = 0;
  char name[] = "rows";
  MDB_val key{4, name};
  MDB_val value{};
  result = mdb_dbi_open(transaction, nullptr, 0, &names);
  if (result == 0) result = mdb_get(transaction, names, &key, &value);
  if (result == 0 && value.mv_size == kTreeBytes) {
    const std::string_view tree(static_cast<const char*>(value.mv_data), value.mv_size);
    depth_ = number_at<uint16_t>(tree, kDepthOffset);
    root_ = number_at<uint64_t>(tree, kRootOffset);
  }
  mdb_txn_abort(transaction);
  if (result != 0) return environment_.failure(result, "read the databases");
  return {};
}

LmdbTree::Place LmdbTree::find(const RowKey& key) const {
  const KeyBytes bytes = encode_key(key);
  const std::string_view wanted(reinterpret_cast<const char*>(bytes.data()), bytes.size());
  Place place{State::unreachable, {root_, {{}, kLastKey}}};
  for (unsigned level = 1; level <= depth_; ++level) {
    const std::string page = read(place.leaf.page);
    const bool lost = page == LostPages::image(page.size());
    if (level == depth_) {
      place.state = lost ? State::lost : State::whole;
      return place;
    }
    if (lost || flags_of(page) != kBranch) return place;
    const size_t count = count_of(page);
    size_t index = 0;  // the first node has no key and covers everything below the second
    while (index + 1 < count && node_at(page, index + 1).key <= wanted) ++index;
    for (const size_t edge : {index, index + 1}) {
      if (edge == 0 || edge >= count) continue;
      const Node node = node_at(page, edge);
      if (node.key.size() != kKeyBytes) return place;
      (edge == index ? place.leaf.rows.begin : place.leaf.rows.end) = decode_key(node.key.data());
    }
    place.leaf.page = node_at(page, index).child;
  }
  return place;
}

std::vector<LmdbTree::Leaf> LmdbTree::lost_leaves(const RowKey& key) const {
  std::vector<Leaf> lost;
  Place place = find(key);
  if (place.state != State::unreachable && place.leaf.rows.begin != RowKey{}) {
    const Place left = find(key_before(place.leaf.rows.begin));
    if (left.state != State::unreachable) place = left;
  }
  while (place.state != State::unreachable) {
    const LostRows::Range& rows = place.leaf.rows;
    if (place.state == State::lost) lost.push_back(place.leaf);
    if (rows.end == kLastKey || (place.state == State::whole && key < rows.begin)) break;
    place = find(rows.end);
  }
  return lost;
}

Status LmdbTree::replace(const Leaf& leaf) {
  constexpr size_t kRowBytes = kNodeHeaderBytes + kKeyBytes;
  std::string page = header_of(leaf.page, kLeaf, environment_.page_bytes);
  const auto place = static_cast<uint16_t>(page.size() - kRowBytes);
  put_number(page, 12, static_cast<uint16_t>(kHeaderBytes + sizeof(uint16_t)));
  put_number(page, 14, place);
  put_number(page, kHeaderBytes, place);
  put_number(page, place + 6, static_cast<uint16_t>(kKeyBytes));
  // The row has no value and thus no checksum, so it reads as damaged.
  const KeyBytes key = encode_key(leaf.rows.begin);
  std::ranges::copy(key, page.begin() + place + static_cast<ptrdiff_t>(kNodeHeaderBytes));
  return write(leaf.page, page);
}

Status LmdbTree::repair_value(const RowKey& key) {
  const Place place = find(key);
  if (place.state != State::whole) return {};
  const std::string leaf = read(place.leaf.page);
  const KeyBytes bytes = encode_key(key);
  const std::string_view wanted(reinterpret_cast<const char*>(bytes.data()), bytes.size());
  for (size_t index = 0; index < count_of(leaf); ++index) {
    const Node node = node_at(leaf, index);
    if (node.key != wanted || (node.flags & kBigData) == 0) continue;
    return repair_overflow_pages(node.value_page, node.value_bytes);
  }
  return {};
}

// Replaces the lost overflow pages of a large value. The first page stores their count.
Status LmdbTree::repair_overflow_pages(uint64_t first, size_t value_bytes) {
  const std::string lost = LostPages::image(environment_.page_bytes);
  const size_t pages = (kHeaderBytes - 1 + value_bytes) / lost.size() + 1;
  for (size_t i = 0; i < pages; ++i) {
    if (read(first + i) != lost) continue;
    std::string page(lost.size(), '\0');
    if (i == 0) {
      page = header_of(first, kOverflow, lost.size());
      put_number(page, 12, static_cast<uint32_t>(pages));
    }
    if (auto written = write(first + i, page); !written) return written;
  }
  return {};
}

std::string LmdbTree::read(uint64_t page) const {
  std::string bytes(environment_.page_bytes, '\0');
  const auto pages =
      static_cast<size_t>(environment_.map_end - environment_.map_begin) / bytes.size();
  if (page >= pages) return bytes;
  const char* const place = environment_.map_begin + page * bytes.size();
  uint64_t changes = 0;
  do {
    changes = environment_.lost_pages.changes();
    std::memcpy(bytes.data(), place, bytes.size());
  } while (environment_.lost_pages.changes() != changes);
  return bytes;
}

// The lost-page marker covers the page during the write, so readers never see it half written.
Status LmdbTree::write(uint64_t page, const std::string& bytes) {
  environment_.lost_pages.cover(environment_.map_begin + page * bytes.size());
  const auto place = static_cast<off_t>(page * bytes.size());
  if (::pwrite(environment_.descriptor(), bytes.data(), bytes.size(), place) < 0) {
    return environment_.failure(errno, "replace a lost page");
  }
  environment_.lost_pages.restore();
  return {};
}

}  // namespace quorate::storage
