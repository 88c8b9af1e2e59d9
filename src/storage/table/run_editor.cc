#include "storage/table/run_editor.h"

#include <algorithm>
#include <cstring>
#include <iterator>
#include <memory>
#include <new>

namespace quorate::storage {
namespace {

// Cells per allocation follow the allocator's classes: 1, 2, 4, 6 … 16, 20, 24 …
uint32_t cells_class(uint32_t cells) {
  if (cells == 0) return 0;
  return static_cast<uint32_t>(allocation_bytes(cells * sizeof(Cell)) / sizeof(Cell));
}

// The maximum load of a probed leaf. In simulations of leaves with 15 to 600 cells, a cell is on
// average 0.9 to 1.8 places from its home at a load of 13/16. At 7/8, which saves a twentieth of
// the cells, it is 1.1 to 2.7 places.
constexpr uint32_t size_max(uint32_t span) { return span * 13 / 16; }

// A leaf is rebuilt when its load falls below two fifths. lay_out() leaves it at least half full.
constexpr bool is_sparse(uint32_t size, uint32_t span) { return size * 5 < span * 2; }

// The number of overflow cells after the home positions, for collisions near the end.
constexpr uint32_t tail_of(uint32_t span) { return std::min(1 + span / 16, 16u); }

bool fits(const Cell* cells, uint32_t size, uint32_t span) {
  const uint32_t homes = span - tail_of(span);
  uint32_t next = 0;
  for (uint32_t i = 0; i < size; ++i) next = std::max(next, home_of(cells[i].tag(), homes)) + 1;
  return next <= span;
}

// Returns the smallest number of cells for a probed layout, or 0 if the leaf should be packed.
uint32_t probed_span(const Cell* cells, uint32_t size) {
  if (size <= Run::kPackedMax || size > size_max(RunEditor::kCellsMax)) return 0;
  const uint32_t limit = std::min(RunEditor::kCellsMax, 2 * size);
  uint32_t span = cells_class(size);
  while (span <= limit && (size_max(span) < size || !fits(cells, size, span))) {
    span = cells_class(span + 1);
  }
  return span <= limit ? span : 0;
}

void move_cells(Cell* to, const Cell* from, size_t count) {
  std::memmove(static_cast<void*>(to), from, count * sizeof(Cell));
}

}  // namespace

void RunEditor::insert(Run& root, uint64_t hash, Entry* entry, size_t slot_cells) {
  Run leaf = leaf_of(root, hash);
  const Cell cell(leaf.tag_of(hash), entry);
  // Insert after the cells with the same hash.
  Cell* to = first_of_hash(leaf, hash, hash_of_);
  while (to != leaf.end() && to->tag() == cell.tag() && hash_of(*to) == hash) ++to;
  if (place(leaf, to, cell)) {
    store(root, hash, leaf);
    return;
  }
  sorted_.clear();
  gather(leaf.cells, to);
  sorted_.push_back(cell);
  gather(to, leaf.end());
  release(leaf);
  const auto size = static_cast<uint32_t>(sorted_.size());
  const bool is_crowded = size > kCellsMax / 2 && probed_span(sorted_.data(), size) == 0;
  if (!is_crowded || !split(root, leaf.depth, slot_cells + 1)) {
    store(root, hash, lay_out(sorted_.data(), size, leaf.depth));
  }
  trim_scratch();
}

void RunEditor::erase(Run& root, uint64_t hash, const Entry* entry) {
  const Run before = leaf_of(root, hash);
  Run leaf = before;
  if (!remove(leaf, hash, entry)) {
    sorted_.clear();
    gather(leaf.cells, leaf.end());
    release(before);
    leaf = lay_out(sorted_.data(), static_cast<uint32_t>(sorted_.size()), leaf.depth);
  }
  store(root, hash, leaf);
  if (root.is_directory()) merge(root, hash);
  trim_scratch();
}

bool RunEditor::clear_next(Run& root, size_t& place) {
  if (root.is_directory()) {
    const Run& leaf = root.leaves[place];
    release(leaf);
    place += size_t{1} << (root.depth - leaf.depth);
    if (place < size_t{1} << root.depth) return false;
    release_leaves(root);
  } else {
    release(root);
  }
  root = Run{};
  place = 0;
  return true;
}

// Inserts the cell at `to`. Returns false and changes nothing if the leaf must be rebuilt first.
bool RunEditor::place(Run& leaf, Cell* to, Cell cell) {
  Cell* gap = leaf.end();
  if (leaf.is_packed()) {
    if (leaf.size == cells_class(leaf.size)) return false;
  } else {
    if (leaf.size >= size_max(leaf.span())) return false;
    gap = std::find_if(to, leaf.end(), [](Cell other) { return other.empty(); });
    if (gap == leaf.end()) return false;
  }
  move_cells(to + 1, to, static_cast<size_t>(gap - to));
  *to = cell;
  moved_cells_ += static_cast<size_t>(gap - to);
  ++leaf.size;
  return true;
}

// Removes the entry's cell. Returns false if the leaf must now be rebuilt.
bool RunEditor::remove(Run& leaf, uint64_t hash, const Entry* entry) {
  Cell* const cell = cell_of(leaf, hash, entry);
  Cell* const end = leaf.end();
  Cell* last = cell;  // the last cell that shifts left
  if (leaf.is_packed()) {
    last = end - 1;
  } else {
    while (last + 1 != end && !last[1].empty() && first_probe(leaf, last[1].tag()) != last + 1) {
      ++last;
    }
  }
  move_cells(cell, cell + 1, static_cast<size_t>(last - cell));
  *last = {};
  moved_cells_ += static_cast<size_t>(last - cell);
  const uint32_t before = leaf.size--;
  if (!leaf.is_packed()) return !is_sparse(leaf.size, leaf.span());
  return cells_class(leaf.size) == cells_class(before);
}

// Appends the non-empty cells to sorted_.
void RunEditor::gather(const Cell* first, const Cell* end) {
  std::copy_if(first, end, std::back_inserter(sorted_), [](Cell cell) { return !cell.empty(); });
}

// Recomputes the tags in sorted_ for leaves of this depth.
void RunEditor::recompute_tags(unsigned depth) {
  Cell* cell = sorted_.data();
  visit_entries(cell, cell + sorted_.size(), [&](Entry* entry) {
    *cell++ = {Cell::tag_of(hash_of_(entry->key()), depth), entry};
    return true;
  });
}

Run RunEditor::lay_out(const Cell* cells, uint32_t size, unsigned depth) {
  const uint32_t span = probed_span(cells, size);
  if (span == 0) return pack(cells, size, depth);
  Run leaf;
  leaf.size = size;
  leaf.depth = static_cast<uint8_t>(depth);
  leaf.tail = static_cast<uint8_t>(tail_of(span));
  leaf.homes = static_cast<uint16_t>(span - leaf.tail);
  leaf.cells = allocate(span);
  std::uninitialized_fill_n(leaf.cells, span, Cell());
  uint32_t next = 0;
  for (uint32_t i = 0; i < size; ++i) {
    next = std::max(next, home_of(cells[i].tag(), leaf.homes));
    leaf.cells[next++] = cells[i];
  }
  moved_cells_ += size;
  return leaf;
}

Run RunEditor::pack(const Cell* cells, uint32_t size, unsigned depth) {
  Run leaf;
  leaf.size = size;
  leaf.depth = static_cast<uint8_t>(depth);
  if (size == 0) return leaf;
  leaf.cells = allocate(cells_class(size));
  move_cells(leaf.cells, cells, size);
  moved_cells_ += size;
  return leaf;
}

// Frees the scratch buffer if a leaf that could not be split has made it unusually large.
void RunEditor::trim_scratch() {
  if (sorted_.capacity() > size_t{4} * kCellsMax) std::vector<Cell>().swap(sorted_);
}

Cell* RunEditor::allocate(uint32_t cells) {
  memory_bytes_ += cells * sizeof(Cell);
  return static_cast<Cell*>(::operator new(cells * sizeof(Cell)));
}

void RunEditor::release(const Run& leaf) {
  if (leaf.cells == nullptr) return;
  const size_t cells = leaf.is_packed() ? cells_class(leaf.size) : leaf.span();
  memory_bytes_ -= cells * sizeof(Cell);
  ::operator delete(static_cast<void*>(leaf.cells));
}

}  // namespace quorate::storage
