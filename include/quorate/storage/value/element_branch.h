// ElementBranch: an inner node of an ElementTree. For each child it has the lowest number, and the
// count and the digest of the elements below. Thread: the shard's.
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
    uint64_t low = 0;  // no number below it is lower, but for a first child
    ElementSum sum;
    void* at = nullptr;  // an ElementBlock on the lowest level, else an ElementBranch
  };
  // The last one whose `low` is not above the number, else the first.
  unsigned child_for(uint64_t number) const {
    unsigned child = 0;
    for (unsigned rest = size; rest > 1;) {  // no step depends on a branch of the processor's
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
  // Moves the children from there on to a branch that has none.
  void split(unsigned place, ElementBranch& to);

  unsigned size = 0;
  // By child; apart, because a search reads only the first.
  std::array<uint64_t, kChildrenMax> low{};
  std::array<void*, kChildrenMax> at{};
  std::array<uint32_t, kChildrenMax> elements{};
  std::array<uint64_t, kChildrenMax> digests{};
};

}  // namespace quorate::storage
