// These functions work on ranges of an ElementTree. Checkpoints and transfers between nodes use
// ranges to divide a large collection.
//
// A bound is an ordered id or a prefix of one, or else the eight bytes of a number followed by an
// optional id. Bounds compare as bytes in the order of the tree, and mean the same on every node,
// so their form is an interface. Any byte string is a valid bound.
//
// Thread: the shard's. Errors: a function that needs a cold leaf passes on UnreadableSegment.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/range_state.h"
#include "quorate/storage/value/element_tree.h"

namespace quorate::storage {

using object::ElementRange;

std::string bound_at(const ElementOrder& point);
ElementOrder order_of_bound(std::string_view bound);
bool contains(const ElementTree& tree, const ElementRange& range, std::string_view id);

// The sums of the elements before a range and up to its end. Their counts are the ranks at which
// the range begins and ends.
struct RangeSums {
  ElementSum begin, end;

  ElementSum inside() const { return end - begin; }
};
RangeSums sums_of(const ElementTree& tree, const ElementRange& range);

// Shrinks a range of ordered ids so that it spans just its first to its last element. If it has no
// elements, returns an empty range at its beginning. Loads no cold leaf.
ElementRange span_of_ids(const ElementTree& tree, const ElementRange& range);

// measure() takes leaves from the start of a range until they total `bytes_max` bytes. A cold leaf
// counts as `bytes_max`.
struct Extent {
  size_t bytes = 0;
  std::optional<std::string> cut;  // the bound at which the remaining leaves begin, if any
};
Extent measure(const ElementTree& tree, const ElementRange& range, size_t bytes_max);

// Whether all elements of the range are in one leaf that is in memory.
bool is_within_leaf(const ElementTree& tree, const RangeSums& sums);
// Divides a range at leaf boundaries into about `parts` ranges with similar element counts. Loads a
// cold leaf only if it is the range's only leaf.
std::vector<ElementRange> divide(const ElementTree& tree, const ElementRange& range, size_t parts);

enum class ColdLeaves : uint8_t { read, skip };

// Calls visit(const ElementBlock&, bool whole) for each block that has elements in the range.
// `whole` is true if all its elements are in the range. Cold leaves stay cold.
template <class Visit>
void visit_blocks_of(const ElementTree& tree, const RangeSums& sums, Visit&& visit,
                     ColdLeaves cold = ColdLeaves::read) {
  for (size_t rank = sums.begin.count; rank < sums.end.count;) {
    const ElementTree::Leaf leaf = tree.leaf_at(rank);
    rank = leaf.end;
    if (cold == ColdLeaves::skip && leaf.block->is_cold()) continue;
    const bool whole = leaf.begin >= sums.begin.count && leaf.end <= sums.end.count;
    tree.visit_leaf(*leaf.block, ElementTree::Way::forward, [&](const ElementBlock& block) {
      visit(block, whole);
      return true;
    });
  }
}

// Calls visit(const ElementView&) for each element of the range. The view is valid only during the
// call.
template <class Visit>
void visit_range(const ElementTree& tree, const ElementRange& range, Visit&& visit,
                 ColdLeaves cold = ColdLeaves::read) {
  const RangeSums sums =
      range.is_all() ? RangeSums{{}, {tree.size(), 0}} : sums_of(tree, range);  // only ranks count
  visit_blocks_of(
      tree, sums,
      [&](const ElementBlock& block, bool whole) {
        for (size_t i = 0; i < block.size(); ++i) {
          if (whole || contains(tree, range, block.id(i))) visit(block.at(i));
        }
      },
      cold);
}

}  // namespace quorate::storage
