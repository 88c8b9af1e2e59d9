// SlotSource is the responding side of catch-up (anti-entropy). It tells other replicas whether
// they lack changes of a slot, and sends them. The requester may then merge this node's slot clock
// (version vector) into its own (docs/internals/merging.md, "Adopting a slot clock").
//
// For a fetch request, it first looks up the keys of the missing dots. If all are known
// (RecentDots), and the keys still exist and fit into one page, that page carries their states.
// Otherwise it starts a *walk*. It records the slot clock and sends all keys in storage order,
// tombstones included, one page per request. The last page also says what the slot's flushes cover.
// If the requester wants digests, the walk sends those, and the requester then fetches the states
// that it lacks. A large collection is only announced, and the requester pulls its ranges
// (range_puller.h).
//
// One request may carry the fetches of many slots. A response is sent only after its content is in
// the journal and the connection has accepted the earlier responses. The source keeps no state for
// a requester, which sets the pace and resumes from its cursor after a failure. Thread: the
// shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "quorate/repair/recent_dots.h"
#include "quorate/repair/replica_access.h"
#include "quorate/repair/slot_messages.h"

namespace quorate::repair {

// Whether the store has all changes of a clock that another node sent. `handles` are the local
// handles of the actors that the clock refers to.
bool has_all(const storage::ShardStore& store, const SlotClock& of,
             std::span<const std::optional<object::ActorId>> handles);

class SlotSource {
 public:
  struct Settings {
    size_t page_bytes = 256u << 10;
    size_t page_keys = 1024;
  };
  struct Statistics {
    uint64_t recent_pages = 0, walks = 0;
    uint64_t states_sent = 0;
    uint64_t requests = 0;     // compare and fetch messages received
    uint64_t fetch_bytes = 0;  // the size of fetch requests and their responses
  };

  // Registers the compare and fetch services.
  // REQUIRES: `recent` and everything that `parts` refers to outlive this object.
  SlotSource(const RepairParts& parts, const RecentDots& recent, Settings settings);
  SlotSource(const SlotSource&) = delete;
  SlotSource& operator=(const SlotSource&) = delete;

  const Statistics& statistics() const { return statistics_; }

 private:
  class Batch;

  void compare(std::string_view body, cluster::PeerCalls::Reply reply);
  void fetch(const object::NodeId& from, std::string_view body, cluster::PeerCalls::Reply reply);

  const RepairParts parts_;
  const RecentDots& recent_;
  const Settings settings_;
  const uint64_t walk_;  // identifies the walks of this incarnation
  size_t page_weight_;   // the expected weight of the next page (SourcePage::weight)
  Statistics statistics_;
};

}  // namespace quorate::repair
