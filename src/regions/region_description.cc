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

void description_fields(auto& of, auto& routes, auto& colocation, auto& io) {
  io(of.configured_name, of.state, of.databases,
     wire::up_to(of.database_map, cluster::Setting::kValueBytesMax), of.evicts, of.replaces_keys,
     wire::fixed(of.owners_digest), of.wall_ms, wire::up_to(of.reverse, ReverseLink::up), routes);
  if (io.has_more()) io(of.data_format);
  if (io.has_more()) io(wire::fixed(of.users_digest), wire::fixed(of.indexes_digest));
  if (io.has_more()) io(colocation);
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
  const std::string_view sent_routes =
      routes->digest() == known_routes ? std::string_view() : routes->encoded();
  const std::string rules = colocation.encode();
  std::string bytes;
  wire::Writer writer(bytes);
  description_fields(*this, sent_routes, rules, writer);
  return bytes;
}

// A later release may append fields.
std::optional<RegionDescription> RegionDescription::decode(
    std::string_view bytes, std::shared_ptr<const RegionRoutes> known) {
  object::ByteReader in(bytes);
  wire::Reader reader(in);
  RegionDescription other;
  std::string_view routes;
  std::string rules = other.colocation.encode();
  description_fields(other, routes, rules, reader);
  reader.require(cluster::Colocation::decode(rules), other.colocation);
  other.routes = routes.empty() ? std::move(known) : RegionRoutes::decode(routes);
  if (!in.ok() || other.routes == nullptr || !cluster::is_region_name(other.configured_name))
    return std::nullopt;
  return other;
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
