#include "quorate/storage/value/element_ranges.h"

#include <array>

#include "quorate/object/codec.h"

namespace quorate::storage {
namespace {

constexpr size_t kNumberBytes = sizeof(uint64_t);

// Returns the bound at which the leaf begins. A hashed id may be long, so it is omitted unless the
// previous leaf has the same number.
std::string bound_before(const ElementTree& tree, const ElementTree::Leaf& leaf) {
  const ElementOrder first = tree.first_of(*leaf.block);
  const ElementOrder number_alone{first.number, {}};
  const bool is_enough =
      first.number >= ElementTree::kHashed && tree.sum_before(number_alone).count == leaf.begin;
  return bound_at(is_enough ? number_alone : first);
}

}  // namespace

std::string bound_at(const ElementOrder& point) {
  if (point.number < ElementTree::kHashed) return std::string(point.id);
  std::string bound(kNumberBytes, '\0');
  object::put_big_endian(bound.data(), point.number);
  return bound.append(point.id);
}

ElementOrder order_of_bound(std::string_view bound) {
  std::array<char, kNumberBytes> first{};
  const size_t bytes = bound.copy(first.data(), first.size());
  const auto number = object::get_big_endian<uint64_t>(first.data());
  return {number, number < ElementTree::kHashed ? bound : bound.substr(bytes)};
}

bool contains(const ElementTree& tree, const ElementRange& range, std::string_view id) {
  const ElementOrder point = tree.order_of(id);
  return point >= order_of_bound(range.from) &&
         (range.until.empty() || point < order_of_bound(range.until));
}

RangeSums sums_of(const ElementTree& tree, const ElementRange& range) {
  if (!range.ends_after(range.from)) return {};
  return {range.from.empty() ? ElementSum{} : tree.sum_before(order_of_bound(range.from)),
          range.until.empty() ? tree.sum() : tree.sum_before(order_of_bound(range.until))};
}

ElementRange span_of_ids(const ElementTree& tree, const ElementRange& range) {
  const RangeSums sums = sums_of(tree, range);
  if (sums.inside().count == 0) return {range.from, range.from};
  const ElementTree::Leaf first = tree.leaf_at(sums.begin.count);
  const ElementTree::Leaf last = tree.leaf_at(sums.end.count - 1);
  return {std::string(first.block->id(first.block->is_cold() ? 0 : sums.begin.count - first.begin)),
          last.block->is_cold()
              ? std::string(ElementTree::cold_leaf_of(*last.block).until)
              : std::string(last.block->id(sums.end.count - 1 - last.begin)) + '\0'};
}

Extent measure(const ElementTree& tree, const ElementRange& range, size_t bytes_max) {
  const RangeSums sums = sums_of(tree, range);
  Extent extent;
  for (size_t rank = sums.begin.count; rank < sums.end.count;) {
    const ElementTree::Leaf leaf = tree.leaf_at(rank);
    if (rank != sums.begin.count && extent.bytes >= bytes_max) {
      extent.cut = bound_before(tree, leaf);
      break;
    }
    extent.bytes += leaf.block->is_cold() ? bytes_max : leaf.block->bytes();
    rank = leaf.end;
  }
  return extent;
}

bool is_within_leaf(const ElementTree& tree, const RangeSums& sums) {
  if (sums.inside().count == 0) return true;
  const ElementTree::Leaf leaf = tree.leaf_at(sums.begin.count);
  return !leaf.block->is_cold() && leaf.end >= sums.end.count;
}

std::vector<ElementRange> divide(const ElementTree& tree, const ElementRange& range, size_t parts) {
  const RangeSums sums = sums_of(tree, range);
  const size_t begin = sums.begin.count, count = sums.inside().count;
  std::vector<ElementRange> ranges{range};
  if (count == 0) return ranges;
  if (tree.leaf_at(begin).end >= sums.end.count) static_cast<void>(tree.place_at(begin));
  size_t last_cut = begin;
  for (size_t part = 1; part <= parts; ++part) {
    const ElementTree::Leaf leaf = tree.leaf_at(begin + (count - 1) * part / parts);
    // The last leaf is cut off only if that is the sole way to make progress.
    if (leaf.begin <= last_cut || (part == parts && ranges.size() > 1)) continue;
    last_cut = leaf.begin;
    ranges.back().until = bound_before(tree, leaf);
    ranges.push_back({ranges.back().until, range.until});
  }
  return ranges;
}

}  // namespace quorate::storage
