// LmdbTree reads the B+ tree of the rows directly from data.mdb. It verifies the pages that LMDB is
// about to use, and replaces the leaves that are lost or damaged (docs/internals/storage.md,
// "Damaged data").
//
// LMDB can neither change nor free such a page, so a checkpoint could never write the rows around
// it. A leaf is replaced with one that has its intact rows, or else one damaged row. The lost
// overflow pages of a large value are replaced with zeros. The write makes the disk remap a bad
// block. A branch page, about one page in a hundred, cannot be replaced.
//
// Thread: any one. Only the writer replaces pages, between two transactions.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime/error.h"

#include "storage/lmdb/lmdb_environment.h"
#include "storage/lmdb/lmdb_page.h"
#include "storage/lmdb/lost_rows.h"

namespace quorate::storage {

class LmdbTree {
 public:
  static constexpr RowKey kLastKey{UINT16_MAX, UINT16_MAX, UINT64_MAX};

  enum class State : uint8_t {
    whole,
    lost,         // The leaf cannot be read, or is damaged.
    unreachable,  // A page above it is.
  };
  struct Leaf {
    uint64_t page = 0;
    LostRows::Range rows;  // the keys that belong in this leaf
  };
  struct Place {
    State state = State::unreachable;
    Leaf leaf;
    RowKey first = {}, last = kLastKey;  // of the leaf's rows, if it is whole
  };

  explicit LmdbTree(LmdbEnvironment& environment) : environment_(environment) {}

  // Finds the root that the transaction began with, or the newest committed one.
  runtime::Status open(MDB_txn* transaction);
  runtime::Status open();

  // Verifies the structure of the pages that lead to the key.
  Place find(const RowKey& key) const;
  // These verify more. REQUIRES: the place is whole, and what find() has returned for the key.
  // Whether the key cannot be in another leaf.
  bool is_right_leaf(const Place& place, const RowKey& key) const;
  // Whether a row of the leaf has a flipped bit in its key. Large values are read only if their key
  // is one bit away from this one.
  bool has_flipped_key(const Place& place, const RowKey& key) const;
  bool has_whole_neighbours(const Place& place) const;
  bool is_half_full(const Place& place) const {
    return LmdbPage(read(place.leaf.page)).is_half_full();
  }
  // Whether the bytes end within the file.
  bool contains(std::string_view bytes) const;

  // Returns the lost leaves at and next to the position of `key`.
  std::vector<Leaf> lost_leaves(const RowKey& key) const;
  // REQUIRES: the leaf's rows are durably recorded as lost.
  runtime::Status replace(const Leaf& leaf);
  runtime::Status repair_value(const RowKey& key);

 private:
  using Nodes = std::map<std::string, LmdbPage::Node>;

  bool descend(const RowKey& key, Leaf& at) const;
  State judge(const Leaf& leaf) const;
  std::string_view value_of(const LmdbPage::Node& node) const;
  std::optional<std::string> true_key_of(const LmdbPage::Node& node) const;
  Nodes intact_rows(const Leaf& leaf) const;
  runtime::Status repair_overflow_pages(uint64_t first, size_t value_bytes);
  std::string_view read(uint64_t page) const;
  bool is_unreadable(uint64_t page) const;
  runtime::Status write(uint64_t page, const std::string& bytes);

  LmdbEnvironment& environment_;
  uint64_t root_ = 0, pages_ = 0;
  unsigned depth_ = 0;
};

}  // namespace quorate::storage
