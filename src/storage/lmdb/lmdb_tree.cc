#include "storage/lmdb/lmdb_tree.h"

#include <algorithm>
#include <bit>
#include <cerrno>
#include <climits>
#include <unistd.h>

#include "storage/lmdb/lmdb_keys.h"

namespace quorate::storage {
namespace {

using runtime::Status;

// Offsets in the record that describes a tree.
constexpr size_t kDepthOffset = 6;
constexpr size_t kRootOffset = 40;
constexpr size_t kTreeBytes = 48;
// Finding a flipped bit in a key takes a checksum of the value for each bit.
constexpr size_t kCorrectedValueBytesMax = size_t{1} << 20;

bool contains_key(const LostRows::Range& range, const RowKey& key) {
  return range.begin <= key && (key < range.end || range.end == LmdbTree::kLastKey);
}

bool differ_in_one_bit(const RowKey& one, const RowKey& other) {
  const auto prefix = static_cast<uint32_t>((one.slot ^ other.slot) << 16 | (one.db ^ other.db));
  return std::popcount(prefix) + std::popcount(one.hash ^ other.hash) == 1;
}

}  // namespace

Status LmdbTree::open(MDB_txn* transaction) {
  MDB_dbi names = 0;
  char name[] = "rows";
  MDB_val key{4, name};
  MDB_val value{};
  int result = mdb_dbi_open(transaction, nullptr, 0, &names);
  if (result == 0) result = mdb_get(transaction, names, &key, &value);
  if (result == 0 && value.mv_size != kTreeBytes) result = MDB_CORRUPTED;
  if (result != 0) return environment_.failure(result, "read the databases");
  const std::string_view tree(static_cast<const char*>(value.mv_data), value.mv_size);
  depth_ = LmdbPage::number_at<uint16_t>(tree, kDepthOffset);
  root_ = LmdbPage::number_at<uint64_t>(tree, kRootOffset);
  MDB_envinfo info{};
  mdb_env_info(environment_.handle.get(), &info);
  pages_ = std::min<uint64_t>(info.me_last_pgno + 1, info.me_mapsize / environment_.page_bytes);
  return {};
}

Status LmdbTree::open() {
  MDB_txn* transaction = nullptr;
  const int result = mdb_txn_begin(environment_.handle.get(), nullptr, MDB_RDONLY, &transaction);
  if (result != 0) return environment_.failure(result, "begin");
  Status opened = open(transaction);
  mdb_txn_abort(transaction);
  return opened;
}

// ---- verifying

LmdbTree::Place LmdbTree::find(const RowKey& key) const {
  Place place{State::unreachable, {root_, {{}, kLastKey}}};
  if (depth_ == 0) {
    if (root_ == UINT64_MAX) place.state = State::whole;
    return place;
  }
  for (unsigned level = 1; level < depth_; ++level) {
    if (!descend(key, place.leaf)) return place;
  }
  place.state = judge(place.leaf);
  if (place.state != State::whole) return place;
  const LmdbPage page(read(place.leaf.page));
  const std::string_view first = page.node(0).key, last = page.node(page.count() - 1).key;
  if (first.size() != kKeyBytes || last.size() != kKeyBytes) return {State::lost, place.leaf};
  place.first = decode_key(first.data());
  place.last = decode_key(last.data());
  return place;
}

// The search visits the same nodes as LMDB's, so it takes the same turn if one of them is damaged.
bool LmdbTree::descend(const RowKey& key, Leaf& at) const {
  const LmdbPage page(read(at.page));
  if (!page.has_header(at.page, LmdbPage::Kind::branch) || !page.is_compact_branch()) return false;
  size_t low = 1;
  for (size_t high = page.count() - 1; low <= high;) {
    const size_t middle = (low + high) / 2;
    const std::string_view bytes = page.node(middle).key;
    if (bytes.size() != kKeyBytes) return false;
    const RowKey separator = decode_key(bytes.data());
    if (key < separator) {
      at.rows.end = std::min(at.rows.end, separator);
      high = middle - 1;
    } else {
      at.rows.begin = std::max(at.rows.begin, separator);
      low = middle + 1;
    }
  }
  at.page = page.node(low - 1).child();
  return at.page < pages_;
}

// A page that shows no sign of being this leaf may be in use elsewhere, and must not be replaced.
LmdbTree::State LmdbTree::judge(const Leaf& leaf) const {
  const LmdbPage page(read(leaf.page));
  const bool has_header = page.has_header(leaf.page, LmdbPage::Kind::leaf);
  if (!has_header || !page.is_compact_leaf()) {
    const bool is_this_leaf = has_header || is_unreadable(leaf.page) || !intact_rows(leaf).empty();
    return is_this_leaf ? State::lost : State::unreachable;
  }
  for (const size_t index : {size_t{0}, page.count() - 1}) {
    const LmdbPage::Node node = page.node(index);
    if (node.key.size() != kKeyBytes) return State::lost;  // It has become unreadable meanwhile.
    if (contains_key(leaf.rows, decode_key(node.key.data()))) continue;
    return has_right_checksum(node.key, value_of(node)) ? State::unreachable : State::lost;
  }
  return State::whole;
}

// A flipped bit in a separator makes a neighbour have keys outside its range.
bool LmdbTree::is_right_leaf(const Place& place, const RowKey& key) const {
  const LostRows::Range& rows = place.leaf.rows;
  if (key < place.first && rows.begin != RowKey{}) {
    return find(key_before(rows.begin)).state != State::unreachable;
  }
  return key <= place.last || rows.end == kLastKey || find(rows.end).state != State::unreachable;
}

bool LmdbTree::has_flipped_key(const Place& place, const RowKey& key) const {
  const LmdbPage page(read(place.leaf.page));
  for (size_t index = 0; depth_ != 0 && index < page.count(); ++index) {
    const LmdbPage::Node node = page.node(index);
    if (node.key.size() != kKeyBytes) return true;
    if (node.is_large() && !differ_in_one_bit(decode_key(node.key.data()), key)) continue;
    if (true_key_of(node).value_or(std::string(node.key)) != node.key) return true;
  }
  return false;
}

bool LmdbTree::has_whole_neighbours(const Place& place) const {
  const LostRows::Range& rows = place.leaf.rows;
  return (rows.begin == RowKey{} || find(key_before(rows.begin)).state == State::whole) &&
         (rows.end == kLastKey || find(rows.end).state == State::whole);
}

bool LmdbTree::contains(std::string_view bytes) const {
  const auto offset = static_cast<uint64_t>(bytes.data() - environment_.map_begin);
  return environment_.maps(bytes.data()) &&
         offset + bytes.size() <= pages_ * environment_.page_bytes;
}

std::string_view LmdbTree::value_of(const LmdbPage::Node& node) const {
  if (!node.is_large()) return node.data;
  if (node.value_page() >= pages_) return {};
  const std::string_view value(read(node.value_page()).data() + LmdbPage::kHeaderBytes,
                               node.value_bytes);
  return contains(value) ? value : std::string_view();
}

// Returns the key that fits the checksum, if that is the node's or one bit away from it.
std::optional<std::string> LmdbTree::true_key_of(const LmdbPage::Node& node) const {
  const std::string_view value = value_of(node);
  std::string key(node.key);
  if (has_right_checksum(key, value)) return key;
  for (size_t bit = 0; bit < key.size() * CHAR_BIT && value.size() <= kCorrectedValueBytesMax;
       ++bit) {
    key = node.key;
    key[bit / CHAR_BIT] = static_cast<char>(key[bit / CHAR_BIT] ^ 1 << bit % CHAR_BIT);
    if (has_right_checksum(key, value)) return key;
  }
  return std::nullopt;
}

// ---- replacing

std::vector<LmdbTree::Leaf> LmdbTree::lost_leaves(const RowKey& key) const {
  std::vector<Leaf> lost;
  Place place = find(key);
  if (place.state != State::unreachable && place.leaf.rows.begin != RowKey{}) {
    const Place left = find(key_before(place.leaf.rows.begin));
    if (left.state != State::unreachable) place = left;
  }
  while (place.state != State::unreachable) {
    const LostRows::Range& rows = place.leaf.rows;
    const bool is_lost = place.state == State::lost || has_flipped_key(place, key);
    if (is_lost) lost.push_back(place.leaf);
    if (rows.end == kLastKey || (!is_lost && key < rows.begin)) break;
    place = find(rows.end);
  }
  return lost;
}

// Only the rows that the page counts are kept, because its free space has the remains of removed
// ones. A count that is too high may name those, too, but they lie below `upper`.
LmdbTree::Nodes LmdbTree::intact_rows(const Leaf& leaf) const {
  const std::string_view bytes = read(leaf.page);
  const LmdbPage page(bytes);
  Nodes rows;
  size_t used = LmdbPage::kHeaderBytes;
  for (size_t index = 0; index < page.count(); ++index) {
    const LmdbPage::Node node = page.node(index);
    if (node.key.size() != kKeyBytes || node.flags > 1 ||
        static_cast<size_t>(node.key.data() - bytes.data()) < page.upper())
      continue;
    const std::optional<std::string> key = true_key_of(node);
    if (!key || !contains_key(leaf.rows, decode_key(key->data())) || rows.contains(*key)) continue;
    used += sizeof(uint16_t) + node.bytes_in_leaf();
    if (used <= bytes.size()) rows.emplace(*key, node);
  }
  return rows;
}

Status LmdbTree::replace(const Leaf& leaf) {
  Nodes rows = intact_rows(leaf);
  if (rows.empty()) {
    // The row has no value and thus no checksum, so it reads as damaged.
    const KeyBytes key = encode_key(leaf.rows.begin);
    rows[std::string(key.begin(), key.end())];
  }
  return write(leaf.page, LmdbPage::make_leaf(leaf.page, environment_.page_bytes, rows));
}

Status LmdbTree::repair_value(const RowKey& key) {
  const Place place = find(key);
  if (place.state != State::whole || depth_ == 0) return {};
  const LmdbPage leaf(read(place.leaf.page));
  for (size_t index = 0; index < leaf.count(); ++index) {
    const LmdbPage::Node node = leaf.node(index);
    if (node.key.size() != kKeyBytes || decode_key(node.key.data()) != key || !node.is_large())
      continue;
    return repair_overflow_pages(node.value_page(), node.value_bytes);
  }
  return {};
}

// Replaces the lost overflow pages of a large value. The first page stores their count.
Status LmdbTree::repair_overflow_pages(uint64_t first, size_t value_bytes) {
  const size_t page_bytes = environment_.page_bytes;
  const size_t pages = (LmdbPage::kHeaderBytes - 1 + value_bytes) / page_bytes + 1;
  for (size_t i = 0; i < pages && first + i < pages_; ++i) {
    if (!is_unreadable(first + i)) continue;
    const std::string page =
        i == 0 ? LmdbPage::make_overflow(first, page_bytes, pages) : std::string(page_bytes, '\0');
    if (auto written = write(first + i, page); !written) return written;
  }
  return {};
}

// A page that turns out to be unreadable becomes a marker while it is being read.
std::string_view LmdbTree::read(uint64_t page) const {
  const uint64_t number = page < pages_ ? page : 0;  // The first page is no part of a tree.
  return {environment_.map_begin + number * environment_.page_bytes, environment_.page_bytes};
}

bool LmdbTree::is_unreadable(uint64_t page) const {
  static_cast<void>(*static_cast<const volatile char*>(read(page).data()));
  return read(page) == LostPages::image(environment_.page_bytes);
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
