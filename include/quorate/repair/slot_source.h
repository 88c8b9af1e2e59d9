// SlotSource: answers other replicas that ask what they lack of a slot, and sends it. Then their
// clock may join this one (docs/merging.md, "When a clock may join").
//
// Asked to fetch a slot, it looks what the missing dots are of. If all are known (RecentDots) and
// the keys still exist and fit one page, that page is their states. Otherwise it is a walk: the
// slot's clock is noted, then the states of all keys follow in the order of storage, page by page
// as the asker asks, tombstones included, and at last what flushes of the slot cover.
//
// Nothing leaves before the journal has it, and a page not before the connection has taken those
// before it. Nothing else is remembered of the asking node: it paces, and goes on after a break
// where it was. Thread: the shard's.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "quorate/repair/recent_dots.h"
#include "quorate/repair/replica_access.h"
#include "quorate/repair/slot_messages.h"

namespace quorate::repair {

// Whether the store has all changes of a clock that another node sent. `handles`: of the actors
// that the clock names.
bool has_all(const storage::ShardStore& store, const SlotClock& of,
             std::span<const std::optional<object::ActorId>> handles);

class SlotSource {
 public:
  // The service of PeerCalls that it answers: to compare on the lane of data, to fetch on that of
  // bulk.
  static constexpr uint8_t kService = 4;

  struct Settings {
    size_t page_bytes = 256u << 10;
    size_t page_keys = 1024;
  };
  struct Statistics {
    uint64_t recent_pages = 0, walks = 0;
    uint64_t states_sent = 0;
  };

  // Serves kService from now on. REQUIRES: the parts outlive it.
  SlotSource(const RepairParts& parts, const RecentDots& recent, Settings settings);
  SlotSource(const SlotSource&) = delete;
  SlotSource& operator=(const SlotSource&) = delete;

  const Statistics& statistics() const { return statistics_; }

 private:
  class Page;

  void compare(std::string_view body, cluster::PeerCalls::Reply reply);
  void fetch(std::string_view body, cluster::PeerCalls::Reply reply);
  using Handles = std::vector<std::optional<object::ActorId>>;
  object::CausalContext missing(uint16_t slot, const Handles& handles,
                                const object::CausalContext& clock) const;

  const RepairParts parts_;
  const RecentDots& recent_;
  const Settings settings_;
  const uint64_t walk_;  // names this life's walks
  Statistics statistics_;
};

}  // namespace quorate::repair
