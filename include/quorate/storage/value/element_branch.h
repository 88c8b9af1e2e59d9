// An ElementBranch is an inner node of an ElementTree. For each child it stores the lowest id
// number (element_tree.h), and the count and digest of the elements in the child's subtree. Thread:
// the shard's.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

namespace quorate::storage {

struct ElementSum {
  size_t count = 0;
  uint64_t digest = 0;  // the sum of ActorTable::digest over all versions

  // Both wrap around, so a difference may be negative.
  ElementSum operator+(const ElementSum& other) const {
    return {count + other.count, digest + other.digest};
  }
  ElementSum operator-(const ElementSum& other) const {
    return {count - other.count, digest - other.digest};
  }
  friend bool operator==(const ElementSum&, const ElementSum&) = default;
};

struct ElementBranch {
  static constexpr unsigned kChildrenMax = 62;  // fills a size class of the allocator
  struct Child {
    uint64_t low = 0;  // a lower bound for the numbers in the subtree, except in a first child
    ElementSum sum;
    void* at = nullptr;  // an ElementBlock on the lowest level, else an ElementBranch
  };
  // Returns the last child whose `low` is at most `number`, or the first child if there is none.
  unsigned child_for(uint64_t number) const {
    unsigned child = 0;
    for (unsigned rest = size; rest > 1;) {  // a branchless binary search
      const unsigned half = rest / 2;
      child += low[child + half] <= number ? half : 0;
      rest -= half;
    }
    return child;
  }
  ElementSum sum_of(unsigned child) const { return {elements[child], digests[child]}; }
  ElementSum sum_before(unsigned child) const;
  void add(unsigned child, const ElementSum& sum) {
    elements[child] += static_cast<uint32_t>(sum.count);
    digests[child] += sum.digest;
  }
  // REQUIRES: size < kChildrenMax.
  void insert(unsigned place, const Child& child);
  void erase(unsigned place);
  // Moves the children from `place` on to `to`, which must be empty.
  void split(unsigned place, ElementBranch& to);

  unsigned size = 0;
  // These arrays are indexed by child. They are separate because a search reads only `low`.
  std::array<uint64_t, kChildrenMax> low{};
  std::array<void*, kChildrenMax> at{};
  std::array<uint32_t, kChildrenMax> elements{};
  std::array<uint64_t, kChildrenMax> digests{};
};

}  // namespace quorate::storage
