// LmdbTree: the tree of the rows as it is in data.mdb, to find lost pages and to replace them.
//
// LMDB can neither change nor drop a page that it cannot read, so a checkpoint could never write to
// the rows around it. A page that leads to rows gets a leaf in its place that has one damaged row;
// those of a large value get zeros. A disk gives such a block another place when it is written.
// What cannot be replaced: a lost page that leads to other pages, about one in a hundred. Thread:
// the writer's, between two transactions. The format is that of LMDB 0.9.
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
    LostRows::Range rows;  // that can be in it
  };
  // The leaf where `key` would be, if it is lost, and those beside it.
  std::vector<Leaf> lost_leaves(const RowKey& key) const;
  // REQUIRES: its rows are known as lost, for good.
  runtime::Status replace(const Leaf& leaf);
  runtime::Status mend_value(const RowKey& key);

 private:
  enum class State : uint8_t { whole, lost, unreachable };
  struct Place {
    State state = State::unreachable;
    Leaf leaf;
  };

  Place find(const RowKey& key) const;
  runtime::Status mend_pages(uint64_t first, size_t value_bytes);
  std::string read(uint64_t page) const;
  runtime::Status write(uint64_t page, const std::string& bytes);

  LmdbEnvironment& environment_;
  uint64_t root_ = 0;
  unsigned depth_ = 0;
};

}  // namespace quorate::storage
