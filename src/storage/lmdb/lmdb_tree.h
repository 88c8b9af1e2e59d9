// LmdbTree reads the B+ tree of the rows directly from data.mdb, to find and replace lost pages.
//
// LMDB can neither change nor free a page that it cannot read, so a checkpoint could never write
// the rows around it. A lost leaf is replaced with a leaf that has one damaged row, and the lost
// overflow pages of a large value with zeros. The write makes the disk remap the bad block. A lost
// branch page, about one page in a hundred, cannot be replaced. Thread: the writer's, between two
// transactions. The format is that of LMDB 0.9.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "quorate/runtime/error.h"

#include "storage/lmdb/lmdb_environment.h"
#include "storage/lmdb/lost_rows.h"

namespace quorate::storage {

class LmdbTree {
 public:
  explicit LmdbTree(LmdbEnvironment& environment) : environment_(environment) {}

  // Finds the newest committed root.
  runtime::Status open();

  struct Leaf {
    uint64_t page = 0;
    LostRows::Range rows;  // the keys that belong in this leaf
  };
  // Returns the lost leaves at and next to the position of `key`.
  std::vector<Leaf> lost_leaves(const RowKey& key) const;
  // REQUIRES: the leaf's rows are durably recorded as lost.
  runtime::Status replace(const Leaf& leaf);
  runtime::Status repair_value(const RowKey& key);

 private:
  enum class State : uint8_t { whole, lost, unreachable };
  struct Place {
    State state = State::unreachable;
    Leaf leaf;
  };

  Place find(const RowKey& key) const;
  runtime::Status repair_overflow_pages(uint64_t first, size_t value_bytes);
  std::string read(uint64_t page) const;
  runtime::Status write(uint64_t page, const std::string& bytes);

  LmdbEnvironment& environment_;
  uint64_t root_ = 0;
  unsigned depth_ = 0;
};

}  // namespace quorate::storage
