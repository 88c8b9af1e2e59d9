// An ElementBranch is an inner node of an ElementTree. For each child it stores a lower bound of
// the ids, and the count and digest of the elements in the child's subtree. Thread: the shard's.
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

// What a branch keeps of an id. The ids of a stream or a filter have the same number.
struct IdPrefix {
  uint64_t number = 0;  // see element_tree.h
  uint64_t tail = 0;    // the second eight bytes of an ordered id, and otherwise 0
};

struct ElementBranch {
  static constexpr unsigned kChildrenMax = 56;  // fills a size class of the allocator
  struct Child {
    IdPrefix low;  // a lower bound for the ids in the subtree, except in a first child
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
  IdPrefix low_of(unsigned child) const { return {low[child], low_tails[child]}; }
  void set_low(unsigned child, IdPrefix prefix) {
    low[child] = prefix.number;
    low_tails[child] = prefix.tail;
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
  // These arrays are indexed by child. They are separate because most searches read only `low`.
  std::array<uint64_t, kChildrenMax> low{};
  std::array<void*, kChildrenMax> at{};
  std::array<uint32_t, kChildrenMax> elements{};
  std::array<uint64_t, kChildrenMax> digests{};
  std::array<uint64_t, kChildrenMax> low_tails{};
};

}  // namespace quorate::storage
