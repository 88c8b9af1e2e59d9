// Run: the cells of one (db, slot) of the object table, or of a part of its hash space. The part of
// Table that its inlined look-ups need; all other code uses Table.
//
// A cell is an entry's address and a tag: the 20 bits of its key's hash behind those that all keys
// of the leaf share. The whole hash is made anew from the key where tags do not say enough.
//
// A run has one of three shapes. All keep the cells sorted by hash, equal hashes side by side.
// - packed: `size` cells without gaps, searched by bisection. For up to kPackedMax cells, and for
//   hashes so unevenly spread that probing cannot hold them (one hash shared by thousands of keys).
// - probed: `homes` positions, of which a cell's own is its tag, scaled; cells that find theirs
//   taken stand to the right of it, the last ones in the `tail` behind. There is no empty cell
//   between a cell and its home. An empty cell is above all tags, so one comparison ends a probe.
// - directory: 2^depth leaves, found by the first `depth` bits of the hash. A leaf of a smaller
//   depth fills several places with equal copies.
//
// Thread: the shard's. See docs/internals/storage.md. Source: extendible hashing: Fagin,
// Nievergelt, Pippenger and Strong, 1979.
#pragma once

#include <algorithm>
#include <cassert>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>
#include <utility>

#include "quorate/storage/value/entry.h"
#include "quorate/storage/value/prefetch.h"

namespace quorate::storage {

// The hash of the key of that name.
using KeyHash = std::function<uint64_t(std::string_view name)>;

class Cell {
 public:
  using Tag = uint32_t;
  static constexpr unsigned kTagBits = 20;

  // Ascends with the hashes that share their first `depth` bits.
  static Tag tag_of(uint64_t hash, unsigned depth) {
    return std::min(static_cast<Tag>(hash << depth >> kEntryBits), Cell().tag() - 1);
  }

  Cell() = default;  // an empty one
  Cell(Tag tag, Entry* entry)
      : bits_(uint64_t{tag} << kEntryBits | reinterpret_cast<uintptr_t>(entry) >> kAlignmentBits) {
    assert(this->entry() == entry);  // an address of 48 bits, aligned to 16 bytes
  }

  bool empty() const { return bits_ == UINT64_MAX; }
  Tag tag() const { return static_cast<Tag>(bits_ >> kEntryBits); }
  bool is_below(Tag tag) const { return bits_ < uint64_t{tag} << kEntryBits; }
  // REQUIRES: !empty().
  Entry* entry() const {
    // NOLINTNEXTLINE(performance-no-int-to-ptr): the address shares its word with the tag.
    return reinterpret_cast<Entry*>(bits_ << kTagBits >> (kTagBits - kAlignmentBits));
  }

 private:
  static constexpr unsigned kEntryBits = 64 - kTagBits, kAlignmentBits = 4;
  uint64_t bits_ = UINT64_MAX;
};

struct Run {
  static constexpr uint16_t kPacked = 0;
  static constexpr uint16_t kDirectory = UINT16_MAX;
  static constexpr uint32_t kPackedMax = 8;

  union {
    Cell* cells = nullptr;
    Run* leaves;  // of a directory
  };
  uint32_t size = 0;  // cells in use; of a directory: its leaves whose depth is the directory's
  uint16_t homes = kPacked;  // or the shape
  uint8_t tail = 0;
  // Leading bits that the hashes here have in common; of a directory: log2 of its length.
  uint8_t depth = 0;

  bool is_packed() const { return homes == kPacked; }
  bool is_directory() const { return homes == kDirectory; }
  // Cells of a probed run, empty ones included.
  uint32_t span() const { return uint32_t{homes} + tail; }
  Cell* end() const { return cells + (is_packed() ? size : span()); }
  Cell::Tag tag_of(uint64_t hash) const { return Cell::tag_of(hash, depth); }
};
static_assert(sizeof(Run) == 16);

inline const Run& leaf_of(const Run& root, uint64_t hash) {
  if (!root.is_directory()) [[likely]]
    return root;
  return root.leaves[hash >> (64 - root.depth)];
}

inline uint32_t home_of(Cell::Tag tag, uint32_t homes) { return tag * homes >> Cell::kTagBits; }

// Where a search for the tag begins.
inline Cell* first_probe(const Run& leaf, Cell::Tag tag) {
  return leaf.cells + home_of(tag, leaf.homes);
}

// How far a cell is from home cannot be predicted, so the first few are counted without a branch;
// they are at most two cache lines. From a home on, cells below the tag come first: what stands
// behind an empty cell has a higher home.
inline constexpr int kCellsCounted = 5;
inline int cells_below(const Cell* cell, Cell::Tag tag) {
  const auto is_below = [=](int i) { return static_cast<int>(cell[i].is_below(tag)); };
  return is_below(0) + is_below(1) + is_below(2) + is_below(3) + is_below(4);
}

// The first cell that is not below the tag, the empty cell that says there is none before it, or
// the end of the leaf.
inline Cell* first_of_tag(const Run& leaf, Cell::Tag tag) {
  Cell* const end = leaf.end();
  if (leaf.is_packed() && leaf.size > Run::kPackedMax) {
    return std::partition_point(leaf.cells, end, [tag](Cell cell) { return cell.is_below(tag); });
  }
  Cell* cell = first_probe(leaf, tag);
  while (end - cell >= kCellsCounted) {
    const int below = cells_below(cell, tag);
    cell += below;
    if (below < kCellsCounted) return cell;
  }
  while (cell != end && cell->is_below(tag)) ++cell;
  return cell;
}

// The same for a whole hash.
inline Cell* first_of_hash(const Run& leaf, uint64_t hash, const KeyHash& hash_of) {
  const Cell::Tag tag = leaf.tag_of(hash);
  Cell* const first = first_of_tag(leaf, tag);
  Cell* const last =
      std::find_if(first, leaf.end(), [tag](Cell cell) { return cell.tag() != tag; });
  return std::partition_point(first, last,
                              [&](Cell cell) { return hash_of(cell.entry()->key()) < hash; });
}

// The first cell with the tag of `hash` for whose entry accept(entry) is true, or null.
template <class Accept>
Cell* find_cell(const Run& leaf, uint64_t hash, Accept&& accept) {
  const Cell::Tag tag = leaf.tag_of(hash);
  for (Cell* cell = first_of_tag(leaf, tag); cell != leaf.end() && cell->tag() == tag; ++cell) {
    if (accept(cell->entry())) return cell;
  }
  return nullptr;
}

// REQUIRES: the entry, whose key has that hash, is in the leaf.
inline Cell* cell_of(const Run& leaf, uint64_t hash, const Entry* entry) {
  Cell* const cell = find_cell(leaf, hash, [entry](const Entry* of) { return of == entry; });
  assert(cell != nullptr);
  return cell;
}

// The entry of the first cell of the tag, if that is near its home, else some address that costs
// nothing to prefetch. No branch depends on a cell: one mispredicted would throw away the
// prefetches of the keys that follow.
inline const void* entry_near_home(const Run& leaf, Cell::Tag tag) {
  const Cell* cell = first_probe(leaf, tag);
  if (leaf.is_packed() || leaf.end() - cell <= kCellsCounted) {
    cell = first_of_tag(leaf, tag);
    return cell != leaf.end() && cell->tag() == tag ? cell->entry() : nullptr;
  }
  cell += cells_below(cell, tag);
  return cell->tag() == tag ? static_cast<const void*>(cell->entry()) : cell;
}

// Calls visit(entry) for the cells in order, until it returns false; whether it never did. The next
// few entries are on their way from memory meanwhile.
template <class Visit>
bool visit_entries(const Cell* cell, const Cell* end, Visit&& visit) {
  constexpr ptrdiff_t kCellsAhead = 10;
  constexpr int kHeadLines = 2;  // header and key
  for (const Cell* ahead = cell; cell != end; ++cell) {
    for (; ahead != end && ahead - cell < kCellsAhead; ++ahead) {
      if (!ahead->empty()) prefetch_lines(ahead->entry(), kHeadLines);
    }
    if (!cell->empty() && !visit(cell->entry())) return false;
  }
  return true;
}

// Calls visit(leaf) for every leaf of `root` whose hashes reach `from`, in order, until it returns
// false; whether it never did.
template <class Visit>
bool visit_leaves(const Run& root, uint64_t from, Visit&& visit) {
  if (!root.is_directory()) return visit(root);
  const size_t length = size_t{1} << root.depth;
  for (size_t place = from >> (64 - root.depth); place < length;) {
    const Run& leaf = root.leaves[place];
    if (!visit(leaf)) return false;
    const size_t copies = size_t{1} << (root.depth - leaf.depth);
    place = (place | (copies - 1)) + 1;
  }
  return true;
}

// Calls visit(hash, entry) for every cell with hash >= from, in order, until it returns false;
// whether it never did.
template <class Visit>
bool visit_cells(const Run& root, uint64_t from, const KeyHash& hash_of, Visit&& visit) {
  bool first = true;  // only that leaf reaches below `from`
  return visit_leaves(root, from, [&](const Run& leaf) {
    const Cell* const begin =
        std::exchange(first, false) ? first_of_hash(leaf, from, hash_of) : leaf.cells;
    return visit_entries(begin, leaf.end(),
                         [&](Entry* entry) { return visit(hash_of(entry->key()), entry); });
  });
}

}  // namespace quorate::storage
