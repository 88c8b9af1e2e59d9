// A RegionDescription is what a region says about itself in response to a hello. Both ends of a
// link compare the two descriptions, and so decide in the same way whether they may be linked
// (docs/internals/regions.md, "Identity"). Thread: values.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "quorate/cluster/colocation.h"
#include "quorate/cluster/region_state.h"

#include "regions/region_routes.h"

namespace quorate::redis {

// The state of the described region's own link to the region that has sent the hello.
enum class ReverseLink : uint8_t {
  unconfigured,
  down,
  unknown_sender,  // It is connected, but the hello's sender is no member of what it reaches.
  linking,
  up,
};

struct RegionDescription {
  std::string configured_name = {};
  cluster::RegionState state = {};
  uint64_t databases = 0;
  std::string database_map = {};  // the value of the setting (cluster/database_map.h)
  bool evicts = false;
  bool replaces_keys = false;  // It replicates a Redis master, or is loading a dump.
  uint64_t owners_digest = 0;  // a hash of the owner= rules
  uint64_t wall_ms = 0;
  ReverseLink reverse = ReverseLink::up;
  std::shared_ptr<const RegionRoutes> routes = {};
  uint64_t data_format = 0;  // It is 0 if the description ends before this field.
  // Hashes of the users without their passwords, and of the indexes.
  uint64_t users_digest = 0, indexes_digest = 0;
  cluster::Colocation colocation = {};

  const std::string& name() const { return state.identity.name; }
  bool is_complete() const {
    return state.identity.stage == cluster::RegionIdentity::Stage::complete;
  }
  // Whether this region has recorded the other's current incarnation, and so keeps tombstones for
  // it.
  bool has_recorded(const RegionDescription& other) const;
  // The round of its link to the other's current incarnation.
  uint64_t round_with(const RegionDescription& other) const;

  // The routes are left out if the receiver knows their digest, and then decoded as `known`.
  std::string encode(uint64_t known_routes) const;
  static std::optional<RegionDescription> decode(std::string_view bytes,
                                                 std::shared_ptr<const RegionRoutes> known);
};

// Whether the other region will never again accept the changes of `one`.
bool is_obsolete(const RegionDescription& one, const RegionDescription& other);
// Fails, with a reason for the operator, if the two must not exchange data.
runtime::Status check_link(const RegionDescription& own, const RegionDescription& other);

}  // namespace quorate::redis
