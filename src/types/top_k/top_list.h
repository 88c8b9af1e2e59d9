// TopList is the list of a top-k sketch: a binary min-heap with k places, some of which may be
// vacant. It moves entries as RedisBloom does, so that both expel the same item in a tie.
//
//   name       payload
//   'i' item   count varint, place varint
//
// All nodes share these parts. After concurrent writes, several items may claim one place. The
// list then keeps those with the highest counts, and the next flush() removes the others. Thread:
// the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "types/composite_ref.h"

namespace quorate::redis {

struct TopEntry {
  std::optional<std::string> item = {};  // nothing in a vacant place
  uint32_t count = 0;
};

uint32_t top_fingerprint(std::string_view item);

class TopList {
 public:
  // Returns an item's count in the sketch. A stored count lacks concurrent increments.
  using Recount = std::function<uint32_t(std::string_view)>;

  // `recount` is empty if only one node has counted. REQUIRES: the key exists, and `parts` outlives
  // this object.
  TopList(CompositeRef& parts, size_t k, Recount recount);
  static void store(CompositeRef& parts, const TopEntry& entry, size_t place);

  // Returns the places in the order of the heap.
  std::vector<TopEntry> entries();
  bool contains(std::string_view item) const { return find(item).has_value(); }
  // Enters the item with its new count if that is high enough, and returns the item that it expels.
  std::optional<std::string> offer(std::string_view item, uint32_t count);
  void flush();

 private:
  struct Place {
    TopEntry entry = {};
    uint32_t fingerprint = 0;
    std::optional<size_t> stored_at = {};  // nothing if the stored part is outdated
  };

  std::optional<size_t> find(std::string_view item) const;
  // Returns whether the count has risen.
  bool refresh(Place& place) const;
  void restore_order();
  size_t lesser_child(size_t place) const;
  void sift_down(size_t place);

  CompositeRef* parts_;
  Recount recount_;
  std::vector<Place> heap_;
  std::vector<std::string> expelled_;
};

}  // namespace quorate::redis
