#include "storage/lmdb/lmdb_own_pages.h"

#include <algorithm>
#include <bit>
#include <fstream>
#include <lmdb.h>
#include <optional>
#include <string_view>
#include <vector>

#include "storage/lmdb/lmdb_page.h"
#include "storage/lmdb/lost_pages.h"

namespace quorate::storage {
namespace {

// Offsets in a header page. The page size is the first field of the free tree's record.
constexpr size_t kFreeTreeOffset = 40, kMainTreeOffset = 88, kLastPageOffset = 136;
constexpr size_t kTransactionOffset = 144, kFileHeaderBytes = 152;
constexpr size_t kPageBytesMin = 512, kPageBytesMax = 65'536;
constexpr uint16_t kDatabaseNodeFlag = 2;

// The record that describes a tree.
struct TreeRecord {
  static constexpr size_t kBytes = 48;

  explicit TreeRecord(std::string_view bytes)
      : flags(LmdbPage::number_at<uint16_t>(bytes, 4)),
        depth(LmdbPage::number_at<uint16_t>(bytes, 6)),
        pages(LmdbPage::number_at<uint64_t>(bytes, 8) + LmdbPage::number_at<uint64_t>(bytes, 16) +
              LmdbPage::number_at<uint64_t>(bytes, 24)),
        root(LmdbPage::number_at<uint64_t>(bytes, 40)) {}

  uint16_t flags, depth;
  uint64_t pages, root;
};

class OwnPages {
 public:
  explicit OwnPages(const std::string& path) : file_(path, std::ios::binary) {}

  // LMDB writes the two headers in turns, and uses the newer one.
  bool are_whole() {
    const auto first = read(0, kFileHeaderBytes);
    if (!first) return true;
    page_bytes_ = LmdbPage::number_at<uint32_t>(*first, kFreeTreeOffset);
    if (!std::has_single_bit(page_bytes_) || page_bytes_ < kPageBytesMin ||
        page_bytes_ > kPageBytesMax)
      return false;
    const auto second = read(page_bytes_, kFileHeaderBytes);
    if (!second) return true;
    const auto even = LmdbPage::number_at<uint64_t>(*first, kTransactionOffset);
    const auto odd = LmdbPage::number_at<uint64_t>(*second, kTransactionOffset);
    const bool are_in_turns =
        even % 2 == 0 && (odd == even + 1 || odd + 1 == even || odd + even == 0);
    return are_in_turns && LmdbPage::number_at<uint32_t>(*second, kFreeTreeOffset) == page_bytes_ &&
           has_whole_trees(even > odd ? *first : *second);
  }

 private:
  enum class Tree : uint8_t { free, main, meta };

  std::optional<std::string> read(uint64_t offset, size_t size) {
    std::string bytes(size, '\0');
    file_.clear();
    file_.seekg(static_cast<std::streamoff>(offset));
    if (!file_.read(bytes.data(), static_cast<std::streamsize>(size))) return std::nullopt;
    return bytes;
  }

  // Each page is in a tree or free, so a far higher number of pages is damage.
  bool has_whole_trees(std::string_view header) {
    constexpr uint64_t kSparePages = 1024;
    last_page_ = LmdbPage::number_at<uint64_t>(header, kLastPageOffset);
    const TreeRecord free(header.substr(kFreeTreeOffset)), main(header.substr(kMainTreeOffset));
    return (free.flags & (MDB_INTEGERKEY | MDB_DUPSORT | MDB_REVERSEKEY)) == MDB_INTEGERKEY &&
           main.flags == 0 && is_whole(free, Tree::free) && is_whole(main, Tree::main) &&
           (has_lost_page_ || last_page_ / 2 < counted_pages_ + kSparePages) &&
           are_pages_distinct();
  }

  bool are_pages_distinct() {
    std::ranges::sort(pages_);
    return pages_.back() <= last_page_ && std::ranges::adjacent_find(pages_) == pages_.end();
  }

  bool is_whole(const TreeRecord& record, Tree tree) {
    counted_pages_ += record.pages;
    return record.depth == 0 ? record.root == UINT64_MAX
                             : is_whole(record.root, record.depth, tree);
  }

  // Returns nothing if the page is lost.
  std::optional<std::string> read_page(uint64_t number) {
    auto bytes = read(number * page_bytes_, page_bytes_);
    if (bytes && *bytes != LostPages::image(page_bytes_)) return bytes;
    has_lost_page_ = true;
    return std::nullopt;
  }

  bool is_whole(uint64_t number, unsigned depth, Tree tree) {
    if (number > last_page_) return false;
    pages_.push_back(number);
    const auto bytes = read_page(number);
    if (!bytes) return true;
    const LmdbPage page(*bytes);
    const LmdbPage::Kind kind = depth == 1 ? LmdbPage::Kind::leaf : LmdbPage::Kind::branch;
    if (!page.has_header(number, kind) || !page.is_compact(kind)) return false;
    if (tree == Tree::main) return has_whole_databases(page);
    for (size_t index = 0; index < page.count(); ++index) {
      const LmdbPage::Node node = page.node(index);
      if (depth > 1 ? !is_whole(node.child(), depth - 1, tree) : !has_whole_value(node))
        return false;
      if (depth == 1 && tree == Tree::free && !add_free_pages(node)) return false;
    }
    return true;
  }

  // The value is a count and that many page numbers, and may have room for more.
  bool add_free_pages(const LmdbPage::Node& node) {
    const size_t numbers = node.value_bytes / sizeof(uint64_t);
    counted_pages_ += numbers;
    const std::optional<std::string> list = read_value(node);
    if (!list) return true;
    const uint64_t count = numbers == 0 ? 0 : LmdbPage::number_at<uint64_t>(*list, 0);
    if (count >= numbers) return false;
    for (size_t index = 1; index <= count; ++index) {
      pages_.push_back(LmdbPage::number_at<uint64_t>(*list, index * sizeof(uint64_t)));
    }
    return true;
  }

  // Returns nothing if one of its pages is lost.
  std::optional<std::string> read_value(const LmdbPage::Node& node) {
    if (!node.is_large()) return std::string(node.data);
    std::string bytes;
    while (bytes.size() < LmdbPage::kHeaderBytes + node.value_bytes) {
      const auto page = read_page(node.value_page() + bytes.size() / page_bytes_);
      if (!page) return std::nullopt;
      bytes += *page;
    }
    return bytes.substr(LmdbPage::kHeaderBytes, node.value_bytes);
  }

  bool has_whole_value(const LmdbPage::Node& node) {
    if (node.flags == 0) return true;
    const uint64_t first = node.value_page();
    if (node.flags != 1 || first > last_page_ ||
        node.value_bytes / page_bytes_ > last_page_ - first)
      return false;
    const auto bytes = read_page(first);
    return !bytes || LmdbPage(*bytes).has_header(first, LmdbPage::Kind::overflow);
  }

  bool has_whole_databases(const LmdbPage& page) {
    const auto is_database = [](const LmdbPage::Node& node, std::string_view name) {
      return node.key == name && node.flags == kDatabaseNodeFlag &&
             node.data.size() == TreeRecord::kBytes && TreeRecord(node.data).flags == 0;
    };
    if (page.count() != 2 || !is_database(page.node(0), "meta") ||
        !is_database(page.node(1), "rows"))
      return false;
    const TreeRecord rows(page.node(1).data);
    counted_pages_ += rows.pages;
    return has_whole_root(rows) && is_whole(TreeRecord(page.node(0).data), Tree::meta);
  }

  // No row could be reached without it. A root that is a leaf can be replaced.
  bool has_whole_root(const TreeRecord& rows) {
    if (rows.depth == 0 || rows.root > last_page_)
      return rows.depth == 0 && rows.root == UINT64_MAX;
    pages_.push_back(rows.root);
    const auto bytes = read_page(rows.root);
    return !bytes || rows.depth == 1 ||
           LmdbPage(*bytes).has_header(rows.root, LmdbPage::Kind::branch);
  }

  std::ifstream file_;
  size_t page_bytes_ = 0;
  uint64_t last_page_ = 0, counted_pages_ = 0;
  std::vector<uint64_t> pages_{0, 1};  // the headers, and the pages seen in trees and free lists
  bool has_lost_page_ = false;
};

}  // namespace

bool has_whole_own_pages(const std::string& path) { return OwnPages(path).are_whole(); }

}  // namespace quorate::storage
