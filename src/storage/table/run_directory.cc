// This file has the part of RunEditor that splits and merges the leaves of a directory (extendible
// hashing).
//
// A leaf occupies 2^(directory depth - leaf depth) places. The root's `size` counts the leaves that
// occupy only one place. When none is left, the directory shrinks.

#include <algorithm>
#include <bit>
#include <new>

#include "quorate/runtime/assert.h"

#include "storage/table/run_editor.h"

namespace quorate::storage {

// Writes `leaf` to all its places in the directory. `hash` is any hash that belongs to the leaf.
void RunEditor::store(Run& root, uint64_t hash, const Run& leaf) {
  if (!root.is_directory()) {
    root = leaf;
    return;
  }
  const size_t copies = size_t{1} << (root.depth - leaf.depth);
  const size_t first = (hash >> (64 - root.depth)) & ~(copies - 1);
  std::fill_n(root.leaves + first, copies, leaf);
}

// Splits sorted_ into two leaves at the first bit in which its hashes differ. sorted_ has the cells
// of a leaf of this depth that was already released. Returns false and changes nothing if the
// directory would become too deep.
bool RunEditor::split(Run& root, unsigned depth, size_t slot_cells) {
  const uint64_t low = hash_of(sorted_.front());
  const uint64_t high = hash_of(sorted_.back());
  if (low == high) return false;
  const auto split_depth = static_cast<unsigned>(std::countl_zero(low ^ high)) + 1;
  QUORATE_ASSERT(split_depth > depth);
  if (split_depth > 32 || kCellsPerPlaceMin << split_depth > slot_cells) return false;
  deepen(root, split_depth);
  for (unsigned level = depth + 1; level < split_depth; ++level) {
    Run empty;
    empty.depth = static_cast<uint8_t>(level);
    store(root, low ^ (uint64_t{1} << (64 - level)), empty);
  }
  const auto middle = std::partition_point(sorted_.begin(), sorted_.end(), [&](Cell cell) {
    return ((hash_of(cell) ^ low) >> (64 - split_depth)) == 0;
  });
  recompute_tags(split_depth);
  const auto low_size = static_cast<uint32_t>(middle - sorted_.begin());
  const auto size = static_cast<uint32_t>(sorted_.size());
  store(root, low, lay_out(sorted_.data(), low_size, split_depth));
  store(root, high, lay_out(sorted_.data() + low_size, size - low_size, split_depth));
  if (split_depth == root.depth) root.size += 2;
  return true;
}

// Turns the root into a directory of at least this depth.
void RunEditor::deepen(Run& root, unsigned depth) {
  if (root.is_directory() && root.depth >= depth) return;
  Run deeper;
  deeper.homes = Run::kDirectory;
  deeper.depth = static_cast<uint8_t>(depth);
  deeper.leaves = allocate_leaves(depth);
  for (size_t place = 0; place < size_t{1} << depth; ++place) {
    deeper.leaves[place] = leaf_of(root, place << (64 - depth));
  }
  if (root.is_directory()) release_leaves(root);
  root = deeper;
}

// Merges the leaf of `hash` with its buddy (the other half of the split that created it), and
// repeats while the two together are small.
void RunEditor::merge(Run& root, uint64_t hash) {
  while (root.is_directory()) {
    const Run leaf = leaf_of(root, hash);
    const uint64_t bit = uint64_t{1} << (64 - leaf.depth);
    const Run& low = leaf_of(root, hash & ~bit);
    const Run& high = leaf_of(root, hash | bit);
    if (low.depth != high.depth || low.size + high.size > kMergeMax) return;
    sorted_.clear();
    gather(low.cells, low.end());
    gather(high.cells, high.end());
    release(low);
    release(high);
    const unsigned depth = leaf.depth - 1u;
    recompute_tags(depth);
    store(root, hash, lay_out(sorted_.data(), static_cast<uint32_t>(sorted_.size()), depth));
    if (leaf.depth == root.depth) {
      root.size -= 2;
      if (root.size == 0) flatten(root);
    }
  }
}

// Makes the directory as shallow as its deepest leaf.
void RunEditor::flatten(Run& root) {
  unsigned depth = 0;
  uint32_t deepest = 0;
  visit_leaves(root, 0, [&](const Run& leaf) {
    if (leaf.depth > depth) deepest = 0;
    depth = std::max<unsigned>(depth, leaf.depth);
    if (leaf.depth == depth) ++deepest;
    return true;
  });
  Run shallower = root.leaves[0];
  if (depth > 0) {
    shallower.homes = Run::kDirectory;
    shallower.tail = 0;
    shallower.size = deepest;
    shallower.depth = static_cast<uint8_t>(depth);
    shallower.leaves = allocate_leaves(depth);
    for (size_t place = 0; place < size_t{1} << depth; ++place) {
      shallower.leaves[place] = leaf_of(root, place << (64 - depth));
    }
  }
  release_leaves(root);
  root = shallower;
}

Run* RunEditor::allocate_leaves(unsigned depth) {
  const size_t bytes = sizeof(Run) << depth;
  memory_bytes_ += allocation_bytes(bytes);
  return static_cast<Run*>(::operator new(bytes));
}

void RunEditor::release_leaves(const Run& root) {
  memory_bytes_ -= allocation_bytes(sizeof(Run) << root.depth);
  ::operator delete(static_cast<void*>(root.leaves));
}

}  // namespace quorate::storage
