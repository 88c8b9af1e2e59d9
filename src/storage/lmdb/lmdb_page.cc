#include "storage/lmdb/lmdb_page.h"

#include <algorithm>
#include <utility>

#include "storage/lmdb/lmdb_keys.h"

namespace quorate::storage {
namespace {

constexpr size_t kFlagsOffset = 10, kLowerOffset = 12, kUpperOffset = 14;
constexpr size_t kNodeHeaderBytes = 8, kNodeFlagsOffset = 4, kNodeKeySizeOffset = 6;

template <class T>
void put_number(std::string& bytes, size_t offset, T value) {
  std::memcpy(bytes.data() + offset, &value, sizeof(T));
}

std::string blank_page(uint64_t number, LmdbPage::Kind kind, size_t page_bytes) {
  std::string bytes(page_bytes, '\0');
  put_number(bytes, 0, number);
  put_number(bytes, kFlagsOffset, uint16_t{std::to_underlying(kind)});
  return bytes;
}

}  // namespace

size_t LmdbPage::Node::bytes_in_leaf() const {
  const size_t bytes = kNodeHeaderBytes + kKeyBytes + (is_large() ? sizeof(uint64_t) : value_bytes);
  return bytes + bytes % 2;
}

bool LmdbPage::has_header(uint64_t number, Kind kind) const {
  return number_at<uint64_t>(bytes_, 0) == number &&
         number_at<uint16_t>(bytes_, kFlagsOffset) == std::to_underlying(kind);
}

size_t LmdbPage::count() const {
  const size_t lower = number_at<uint16_t>(bytes_, kLowerOffset);
  return (std::clamp(lower, kHeaderBytes, bytes_.size()) - kHeaderBytes) / sizeof(uint16_t);
}

LmdbPage::Node LmdbPage::node(size_t index) const {
  return node_at(number_at<uint16_t>(bytes_, kHeaderBytes + index * sizeof(uint16_t)));
}

LmdbPage::Node LmdbPage::node_at(size_t offset) const {
  if (offset < kHeaderBytes || offset + kNodeHeaderBytes > bytes_.size()) return {};
  Node node;
  node.value_bytes = number_at<uint32_t>(bytes_, offset);
  node.flags = number_at<uint16_t>(bytes_, offset + kNodeFlagsOffset);
  const std::string_view rest = bytes_.substr(offset + kNodeHeaderBytes);
  node.key = rest.substr(0, number_at<uint16_t>(bytes_, offset + kNodeKeySizeOffset));
  node.data = rest.substr(node.key.size(), node.is_large() ? sizeof(uint64_t) : node.value_bytes);
  return node;
}

bool LmdbPage::is_compact(Kind kind) const {
  size_t used = 0;
  for (size_t index = 0; index < count(); ++index) {
    const Node each = node(index);
    const size_t data_bytes = each.is_large() ? sizeof(uint64_t) : each.value_bytes;
    const size_t bytes = kNodeHeaderBytes + each.key.size() + (kind == Kind::leaf ? data_bytes : 0);
    used += bytes + bytes % 2;
  }
  const size_t lower = number_at<uint16_t>(bytes_, kLowerOffset);
  return count() != 0 && lower % 2 == 0 && lower <= upper() && upper() + used == bytes_.size();
}

// The first node covers everything below the second, and may have no key.
bool LmdbPage::is_compact_branch() const {
  const size_t used = count() * (kNodeHeaderBytes + kKeyBytes) - kKeyBytes + node(0).key.size();
  return count() != 0 && upper() + used == bytes_.size();
}

bool LmdbPage::is_compact_leaf() const {
  const size_t nodes = count();
  size_t used = 0;
  std::string_view previous;
  for (size_t index = 0; index < nodes; ++index) {
    const Node row = node(index);
    const size_t data_bytes = row.is_large() ? sizeof(uint64_t) : row.value_bytes;
    if (row.key.size() != kKeyBytes || row.flags > 1 || row.data.size() != data_bytes ||
        row.key <= previous) {
      return false;
    }
    used += row.bytes_in_leaf();
    previous = row.key;
  }
  const size_t lower = number_at<uint16_t>(bytes_, kLowerOffset);
  return nodes != 0 && lower % 2 == 0 && lower <= upper() && upper() + used == bytes_.size();
}

std::string LmdbPage::make_leaf(uint64_t number, size_t page_bytes,
                                const std::map<std::string, Node>& nodes) {
  std::string page = blank_page(number, Kind::leaf, page_bytes);
  size_t lower = kHeaderBytes, upper = page_bytes;
  for (const auto& [key, node] : nodes) {
    upper -= node.bytes_in_leaf();
    put_number(page, lower, static_cast<uint16_t>(upper));
    lower += sizeof(uint16_t);
    put_number(page, upper, node.value_bytes);
    put_number(page, upper + kNodeFlagsOffset, node.flags);
    put_number(page, upper + kNodeKeySizeOffset, static_cast<uint16_t>(kKeyBytes));
    page.replace(upper + kNodeHeaderBytes, kKeyBytes, key);
    page.replace(upper + kNodeHeaderBytes + kKeyBytes, node.data.size(), node.data);
  }
  put_number(page, kLowerOffset, static_cast<uint16_t>(lower));
  put_number(page, kUpperOffset, static_cast<uint16_t>(upper));
  return page;
}

std::string LmdbPage::make_overflow(uint64_t number, size_t page_bytes, size_t pages) {
  std::string page = blank_page(number, Kind::overflow, page_bytes);
  put_number(page, kLowerOffset, static_cast<uint32_t>(pages));
  return page;
}

}  // namespace quorate::storage
