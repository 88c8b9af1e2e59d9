#include "regions/region_description.h"

#include <fmt/format.h>
#include <utility>

#include "quorate/cluster/data_format.h"
#include "quorate/runtime/assert.h"

namespace quorate::redis {
namespace {

// The rounds of a link differ by one at most. One more is allowed for a round that a node has
// announced to the other region but not to its own before it failed.
constexpr uint64_t kRoundsApartMax = 2;

template <class... Arguments>
std::unexpected<runtime::Error> refuse_link(fmt::format_string<Arguments...> reason,
                                            Arguments&&... arguments) {
  return runtime::fail(fmt::format(reason, std::forward<Arguments>(arguments)...));
}

bool share_a_node(const RegionRoutes& one, const RegionRoutes& other) {
  return std::ranges::find_first_of(one.members(), other.members(), {}, &object::Actor::node,
                                    &object::Actor::node) != one.members().end();
}

runtime::Status check_settings(const RegionDescription& one, const RegionDescription& other) {
  if (one.configured_name != one.name()) {
    return refuse_link("region {} is a clone of region {}: a new region must start empty",
                       one.configured_name, one.name());
  }
  if (one.replaces_keys) {
    return refuse_link("region {} is the replica of a Redis or is loading a dump", one.name());
  }
  if (one.evicts && !other.evicts) {
    return refuse_link(
        "region {} is a cache and would evict the keys of region {}: set maxmemory and "
        "maxmemory-policy alike in both",
        one.name(), other.name());
  }
  if (one.colocation.is_changing()) {
    return refuse_link("region {} is changing its colocation rules", one.name());
  }
  if (one.data_format < cluster::kLastReleaseFormat) {
    return refuse_link("region {} has a data format before that of 0.14.0, and must be upgraded",
                       one.name());
  }
  if (one.databases != other.databases) {
    return refuse_link("region {} has {} databases and region {} has {}", one.name(), one.databases,
                       other.name(), other.databases);
  }
  return {};
}

// Checks `one` against what the other region knows about it. REQUIRES: they have one data set.
runtime::Status check_history(const RegionDescription& one, const RegionDescription& other) {
  QUORATE_ASSERT(one.state.identity.data_set == other.state.identity.data_set);
  const cluster::RegionRecord record = other.state.record_of(one.name());
  if (record.incarnation > one.state.identity.incarnation) {
    return refuse_link("region {} was replaced by a newer store: it must return empty", one.name());
  }
  if (record.incarnation == one.state.identity.incarnation && record.forgotten) {
    return refuse_link("region {} was forgotten by region {}: it must return empty", one.name(),
                       other.name());
  }
  if (other.round_with(one) > one.round_with(other) + kRoundsApartMax) {
    return refuse_link("region {} was restored from old disks: it must return empty", one.name());
  }
  return {};
}

}  // namespace

bool RegionDescription::has_recorded(const RegionDescription& other) const {
  return state.is_linked_to(other.name()) &&
         state.record_of(other.name()).incarnation == other.state.identity.incarnation;
}

uint64_t RegionDescription::round_with(const RegionDescription& other) const {
  return state.record_of(other.name()).incarnation == other.state.identity.incarnation
             ? state.record_of(other.name()).round
             : 0;
}

std::string RegionDescription::encode(uint64_t known_routes) const {
  std::string bytes;
  object::ByteWriter out(bytes);
  out.sized(configured_name);
  state.encode(out);
  out.varint(databases);
  out.sized(database_map);
  out.byte(evicts ? 1 : 0);
  out.byte(replaces_keys ? 1 : 0);
  out.fixed64(owners_digest);
  out.varint(wall_ms);
  out.byte(std::to_underlying(reverse));
  out.sized(routes->digest() == known_routes ? std::string_view() : routes->encoded());
  out.varint(data_format);
  out.fixed64(users_digest);
  out.fixed64(indexes_digest);
  out.sized(colocation.encode());
  return bytes;
}

// A later release may append fields.
std::optional<RegionDescription> RegionDescription::decode(
    std::string_view bytes, std::shared_ptr<const RegionRoutes> known) {
  object::ByteReader in(bytes);
  RegionDescription other{.configured_name = std::string(in.sized()),
                          .state = cluster::RegionState::decode(in),
                          .databases = in.varint(),
                          .database_map = std::string(in.sized()),
                          .evicts = in.byte() != 0,
                          .replaces_keys = in.byte() != 0,
                          .owners_digest = in.fixed64(),
                          .wall_ms = in.varint(),
                          .reverse = ReverseLink{in.byte()}};
  const std::string_view routes = in.sized();
  other.routes = routes.empty() ? std::move(known) : RegionRoutes::decode(routes);
  if (in.remaining() != 0) other.data_format = in.varint();
  if (in.remaining() != 0) {
    other.users_digest = in.fixed64();
    other.indexes_digest = in.fixed64();
  }
  if (in.remaining() != 0) {
    auto colocation = cluster::Colocation::decode(in.sized());
    if (!colocation) return std::nullopt;
    other.colocation = *std::move(colocation);
  }
  const bool valid = in.ok() && other.routes != nullptr && other.reverse <= ReverseLink::up &&
                     other.database_map.size() <= cluster::Setting::kValueBytesMax &&
                     cluster::is_region_name(other.configured_name);
  return valid ? std::optional(std::move(other)) : std::nullopt;
}

// A region that was replaced knows only old rounds, so its verdict does not count.
bool is_obsolete(const RegionDescription& one, const RegionDescription& other) {
  const bool is_other_replaced =
      one.state.record_of(other.name()).incarnation > other.state.identity.incarnation;
  return one.state.identity.data_set != 0 &&
         one.state.identity.data_set == other.state.identity.data_set && !is_other_replaced &&
         !check_history(one, other);
}

runtime::Status check_link(const RegionDescription& own, const RegionDescription& other) {
  if (auto checked = check_settings(own, other); !checked) return checked;
  if (auto checked = check_settings(other, own); !checked) return checked;
  if (share_a_node(*own.routes, *other.routes)) {
    return refuse_link("one of the regions {} and {} is a clone: a new region must start empty",
                       own.name(), other.name());
  }
  if (own.state.identity.data_set != 0 && other.state.identity.data_set != 0) {
    if (own.state.identity.data_set != other.state.identity.data_set ||
        own.database_map != other.database_map || own.colocation.rules != other.colocation.rules) {
      return refuse_link(
          "the regions {} and {} each have data of their own: one of them must start with empty "
          "directories",
          own.name(), other.name());
    }
    // The older incarnation is checked first, because its rounds mean nothing.
    const bool is_replaced =
        own.state.record_of(other.name()).incarnation > other.state.identity.incarnation;
    if (auto checked = check_history(own, other); !checked && !is_replaced) return checked;
    if (auto checked = check_history(other, own); !checked) return checked;
  }
  if (other.reverse != ReverseLink::unconfigured) return {};
  return refuse_link("region {} has no region-link to {}", other.name(), own.name());
}

}  // namespace quorate::redis
