// SlotSource: answers other replicas that ask what they lack of a slot, and sends it. Then their
// clock may join this one (docs/internals/merging.md, "When a clock may join").
//
// Asked to fetch a slot, it looks what the missing dots are of. If all are known (RecentDots) and
// the keys still exist and fit one page, that page is their states. Otherwise it is a walk: the
// slot's clock is noted, then all keys follow in the order of storage, page by page as the asker
// asks, tombstones included, and at last what flushes of the slot cover. A walk sends the keys'
// digests if the asker wants them, and the asker then requests the states that it lacks. A large
// collection is only announced, and the asker pulls its ranges (range_puller.h).
//
// One request may carry the fetches of many slots. Nothing leaves before the journal has it, and a
// response not before the connection has taken those before it. Nothing is remembered of the asking
// node: it paces, and goes on after a break where it was. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "quorate/repair/range_source.h"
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
  struct Settings {
    size_t page_bytes = 256u << 10;
    size_t page_keys = 1024;
    bool serves_batches = true;  // false: as an older release, for tests of mixed clusters
  };
  struct Statistics {
    uint64_t recent_pages = 0, walks = 0;
    uint64_t states_sent = 0;
    uint64_t requests = 0;     // messages that compare or fetch
    uint64_t fetch_bytes = 0;  // the size of fetch requests and their responses
  };

  // Serves both services from now on. REQUIRES: the parts outlive it.
  SlotSource(const RepairParts& parts, const RecentDots& recent, const RangeSource& ranges,
             Settings settings);
  SlotSource(const SlotSource&) = delete;
  SlotSource& operator=(const SlotSource&) = delete;

  const Statistics& statistics() const { return statistics_; }

 private:
  class Batch;

  void compare(std::string_view body, cluster::PeerCalls::Reply reply);
  void fetch(const object::NodeId& from, std::string_view body, bool batched,
             cluster::PeerCalls::Reply reply);

  const RepairParts parts_;
  const RecentDots& recent_;
  const RangeSource& ranges_;
  const Settings settings_;
  const uint64_t walk_;  // names this life's walks
  size_t page_weight_;   // what the next page is expected to weigh (SourcePage::weight)
  Statistics statistics_;
};

}  // namespace quorate::repair
