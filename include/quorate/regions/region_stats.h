// RegionStats describes the links of one shard to other regions, or the sum of several shards.
// Thread: values.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "quorate/cluster/region_state.h"
#include "quorate/object/wire.h"

namespace quorate::redis {

// From the best to the worst. docs/operating/regions.md explains each.
enum class LinkState : uint8_t { up, catching_up, linking, down, unconfigured, refused };
std::string_view link_state_text(LinkState state);
std::string_view region_stage_text(cluster::RegionIdentity::Stage stage);

// What is wrong with a link, as far as that decides the repair. A later one hides an earlier one.
enum class LinkFault : uint8_t {
  none,
  users_differ,
  indexes_differ,
  users_and_indexes_differ,
  access,           // The password or a certificate is refused.
  other_forgotten,  // This region has forgotten the other one.
  own_obsolete,     // This region must return empty.
};
std::string_view link_fault_text(LinkFault fault);

struct RegionLinkStats {
  LinkState state = LinkState::up;
  std::string error = {};  // one line of printable ASCII
  uint64_t lag_ms = 0;     // the age of the oldest change that the other region may lack
  uint64_t queued_bytes = 0, slots_behind = 0;
  int64_t clock_skew_ms = 0;  // positive if the other region's clock is ahead
  uint64_t round_trip_ms = 0;
  uint64_t sent_bytes = 0, received_bytes = 0;  // on the connections that this side has opened
  LinkFault fault = LinkFault::none;  // It is not sent to other nodes, which read it in INFO.

  // Sums the amounts, and keeps the worst state and times.
  void add(const RegionLinkStats& other);
  void fields(this auto& self, auto& io) {
    io(wire::up_to(self.state, LinkState::refused), self.error, self.lag_ms, self.queued_bytes,
       self.slots_behind, self.clock_skew_ms, self.round_trip_ms, self.sent_bytes,
       self.received_bytes);
  }
};

struct RegionStats {
  std::map<std::string, RegionLinkStats> links = {};  // by region
  uint64_t copied_slots = 0;  // in a new region, the slots led here that have a first copy
  bool was_written = false;   // known only while the store has no data set
  bool keeps_hints = false;   // Some writes may not have reached their leaders.

  void add(const RegionStats& other);
  void fields(this auto& self, auto& io) {
    io(self.copied_slots, self.was_written, self.keeps_hints, wire::rest(self.links));
  }
};

}  // namespace quorate::redis
