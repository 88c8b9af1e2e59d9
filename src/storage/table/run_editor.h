// RunEditor makes all changes to the runs of a table. table_run.h has the functions that read them.
//
// One editor serves all runs of a Table. It counts their memory and the cells it has moved, and
// owns the scratch buffer in which leaves are rebuilt. A *root* is the run of a (db, slot): a leaf,
// or a directory of leaves once it has outgrown kCellsMax. The editor never creates or destroys
// entries. It reads their keys when tags are equal and when leaves split or merge. A call moves at
// most one leaf, except that merges after an erasure move up to kMergeMax cells per level. Thread:
// the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "quorate/storage/table/table_run.h"

namespace quorate::storage {

class RunEditor {
 public:
  // The capacity limit of a probed leaf. It makes 7 KiB, one of the allocator's size classes.
  static constexpr uint32_t kCellsMax = 896;
  // Two buddy leaves are merged when they have at most this many cells together.
  static constexpr uint32_t kMergeMax = 256;
  // A directory has at most one place for this many cells of its slot. Hashes that differ only in
  // late bits therefore cause a larger leaf instead of a huge directory.
  static constexpr size_t kCellsPerPlaceMin = 32;

  // `hash_of` must outlive the editor.
  explicit RunEditor(const KeyHash& hash_of) : hash_of_(hash_of) {}

  // `slot_cells` is the number of cells in the root before the insertion.
  void insert(Run& root, uint64_t hash, Entry* entry, size_t slot_cells);
  // REQUIRES: a cell of this hash points at `entry`.
  void erase(Run& root, uint64_t hash, const Entry* entry);
  // Frees the cells of the directory's leaf at `place` and advances `place`, or frees the whole
  // root if it is a leaf. Returns true after the last leaf, when the root is empty again.
  bool clear_next(Run& root, size_t& place);

  // The allocated bytes of all cells and directories.
  size_t memory_bytes() const { return memory_bytes_; }
  uint64_t moved_cells() const { return moved_cells_; }

 private:
  // These work on one leaf.
  bool place(Run& leaf, Cell* to, Cell cell);
  bool remove(Run& leaf, uint64_t hash, const Entry* entry);
  void gather(const Cell* first, const Cell* end);
  void recompute_tags(unsigned depth);
  uint64_t hash_of(Cell cell) const { return hash_of_(cell.entry()->key()); }
  void release(const Run& leaf);
  Run lay_out(const Cell* cells, uint32_t size, unsigned depth);
  Run pack(const Cell* cells, uint32_t size, unsigned depth);
  Cell* allocate(uint32_t cells);
  void trim_scratch();

  // These work on the directory.
  void store(Run& root, uint64_t hash, const Run& leaf);
  bool split(Run& root, unsigned depth, size_t slot_cells);
  void deepen(Run& root, unsigned depth);
  void merge(Run& root, uint64_t hash);
  void flatten(Run& root);
  Run* allocate_leaves(unsigned depth);
  void release_leaves(const Run& root);

  const KeyHash& hash_of_;
  std::vector<Cell> sorted_;  // the cells of the leaf being rebuilt
  size_t memory_bytes_ = 0;
  uint64_t moved_cells_ = 0;
};

}  // namespace quorate::storage
