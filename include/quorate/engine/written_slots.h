// WrittenSlots records for WAIT which slots a connection has written, for each node that led some
// of its loose writes. Strict writes pass to each later leader, so they need no node.
//
// It takes at most 3 KiB for each such node. A slot is first appended to a short list, and only
// later added to the set. With many connections the sets are not in the core's caches, so updating
// one would cost a cache miss per request. Thread: the connection's shard.
#pragma once

#include <algorithm>
#include <boost/container/static_vector.hpp>
#include <cstdint>
#include <optional>
#include <vector>

#include "quorate/object/dot.h"
#include "quorate/object/slot_set.h"

namespace quorate::redis {

class WrittenSlots {
 public:
  // Stands for whichever node leads a slot now.
  static constexpr object::NodeId kLeader{};

  class Place {
   public:
    explicit Place(const std::optional<object::NodeId>& node) : node_(node) {}

    const std::optional<object::NodeId>& node() const { return node_; }  // none: this node
    void note(uint16_t slot) {
      if (recent_.size() == recent_.capacity()) merge_recent();
      recent_.push_back(slot);
    }
    const object::SlotSet& slots() {
      merge_recent();
      return slots_;
    }

   private:
    static constexpr size_t kRecentMax = 480;

    void merge_recent() {
      for (const uint16_t slot : recent_) slots_.add(slot);
      recent_.clear();
    }

    std::optional<object::NodeId> node_;
    boost::container::static_vector<uint16_t, kRecentMax> recent_;
    object::SlotSet slots_;
  };

  void note(const std::optional<object::NodeId>& node, uint16_t slot) { place(node).note(slot); }
  // Records a write that may be in any slot, on any leader.
  void note_everywhere() { everywhere_ = true; }
  bool everywhere() const { return everywhere_; }

  std::vector<Place>& places() { return places_; }
  bool has_last_write(const Place& place) const { return &place == &places_[last_]; }
  size_t memory_bytes() const { return places_.capacity() * sizeof(Place); }

 private:
  Place& place(const std::optional<object::NodeId>& node) {
    if (last_ < places_.size() && places_[last_].node() == node) return places_[last_];
    const auto at = std::ranges::find(places_, node, &Place::node);
    last_ = static_cast<size_t>(at - places_.begin());
    if (at == places_.end()) places_.emplace_back(node);
    return places_[last_];
  }

  std::vector<Place> places_;
  size_t last_ = 0;  // the index that was used last
  bool everywhere_ = false;
};

}  // namespace quorate::redis
