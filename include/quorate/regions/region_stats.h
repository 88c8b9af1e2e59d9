// RegionStats describes the links of one shard to other regions, or the sum of several shards.
// Thread: values.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/cluster/region_state.h"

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
};

struct RegionStats {
  std::map<std::string, RegionLinkStats> links = {};  // by region
  uint64_t copied_slots = 0;  // coordinated slots of a new region that have their first copy
  bool was_written = false;   // known only while the store has no data set
  bool keeps_hints = false;   // Some writes may not have reached their coordinators.

  void add(const RegionStats& other);
  std::string encode() const;
  static std::optional<RegionStats> decode(std::string_view bytes);
};

}  // namespace quorate::redis
