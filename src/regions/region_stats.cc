#include "quorate/regions/region_stats.h"

#include <algorithm>
#include <array>
#include <utility>

#include "regions/link_messages.h"

namespace quorate::redis {

std::string_view link_state_text(LinkState state) {
  constexpr std::array<std::string_view, 6> kNames{"up",   "catching_up",  "linking",
                                                   "down", "unconfigured", "refused"};
  return kNames.at(std::to_underlying(state));
}

std::string_view link_fault_text(LinkFault fault) {
  constexpr std::array<std::string_view, 7> kNames{
      "none",   "users_differ",    "indexes_differ", "users_and_indexes_differ",
      "access", "other_forgotten", "own_obsolete"};
  return kNames.at(std::to_underlying(fault));
}

std::string_view region_stage_text(cluster::RegionIdentity::Stage stage) {
  constexpr std::array<std::string_view, 4> kNames{"none", "empty", "copying", "complete"};
  return kNames.at(std::to_underlying(stage));
}

void RegionLinkStats::add(const RegionLinkStats& other) {
  if (!other.error.empty() && (error.empty() || other.state > state))
    error = printable_error(other.error);
  state = std::max(state, other.state);
  fault = std::max(fault, other.fault);
  lag_ms = std::max(lag_ms, other.lag_ms);
  queued_bytes += other.queued_bytes;
  slots_behind += other.slots_behind;
  const auto magnitude = [](int64_t ms) { return object::zigzag(static_cast<uint64_t>(ms)); };
  clock_skew_ms = std::ranges::max(clock_skew_ms, other.clock_skew_ms, {}, magnitude);
  round_trip_ms = std::max(round_trip_ms, other.round_trip_ms);
  sent_bytes += other.sent_bytes;
  received_bytes += other.received_bytes;
}

void RegionStats::add(const RegionStats& other) {
  for (const auto& [region, link] : other.links) links[region].add(link);
  copied_slots += other.copied_slots;
  was_written = was_written || other.was_written;
  keeps_hints = keeps_hints || other.keeps_hints;
}

}  // namespace quorate::redis
