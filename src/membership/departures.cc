#include "membership/departures.h"

#include <utility>

#include "quorate/membership/own_record.h"
#include "quorate/runtime/log.h"

#include "membership/moves.h"

namespace quorate::server {

using cluster::Departure;
using cluster::Member;
using object::NodeId;

void Departures::leave() {
  Member changed = *members().find(parts_.self);
  ++changed.version;
  changed.status = cluster::MemberStatus::leaving;
  changed.admitted = changed.id;
  changed.wants_new_tokens = false;
  parts_.gossip().announce(changed);
}

// With loose quorums a member that is down may have the only copy of a write, so it is given up.
void Departures::forget(const cluster::ClusterView& view, const std::vector<std::string>& nodes,
                        bool is_forced, Done done) {
  const cluster::Placement& active = configuration().active;
  std::vector<NodeId> ids;
  Departure::Cause cause = is_forced ? Departure::Cause::given_up : Departure::Cause::forgotten;
  for (const std::string& name : nodes) {
    const auto id = object::parse_node_id(name);
    if (!id || members().find(*id) == nullptr) return done(runtime::fail("Unknown node " + name));
    if (*id == parts_.self) return done(runtime::fail("I tried hard but I can't forget myself..."));
    if (!members().find(*id)->belongs()) continue;
    const bool is_up = parts_.gossip().liveness(*id) <= cluster::Liveness::impaired;
    if (is_up && active.has(*id) && active.members.size() > active.quorum.replicas) {
      return done(runtime::fail(
          "The node holds slots, and there are more members than copies of a key: it has to hand "
          "them to others first, by DYN.LEAVE"));
    }
    if (!is_up && !view.has_strict_writes()) cause = Departure::Cause::given_up;
    ids.push_back(*id);
  }
  remove(ids, cause, is_forced, std::move(done));
}

// Before a cluster is founded, there is nothing to agree on.
void Departures::remove(const std::vector<NodeId>& nodes, Departure::Cause cause, bool is_forced,
                        Done done) {
  if (!configuration().active.members.empty())
    return parts_.reconfiguration.remove(nodes, cause, is_forced, std::move(done));
  cluster::Configuration none;
  for (const NodeId& node : nodes) add_departure(none, *members().find(node), cause);
  for (const Departure& of : none.departures)
    parts_.gossip().announce(left_record(*members().find(of.node), of.tombstone_version));
  if (done) done({});
}

// A member that has just lost its slots may still run requests that others have forwarded to it.
// Their outcome would be uncertain if the connections were closed now.
bool Departures::may_be_serving(const Departure& departure) {
  constexpr uint64_t kGraceUs = 1'000'000;
  const uint64_t now_us = parts_.loop.clock().monotonic_us();
  const uint64_t until_us =
      off_ring_since_us_.try_emplace(departure.node, now_us).first->second + kGraceUs;
  if (departure.cause == Departure::Cause::given_up || now_us >= until_us ||
      parts_.gossip().liveness(departure.node) > cluster::Liveness::impaired) {
    return false;
  }
  parts_.loop.start_once(wake_, until_us - now_us, [] {});
  return true;
}

// Every member writes the same tombstones, so none has to be in charge of that.
std::vector<NodeId> Departures::bury() {
  std::vector<NodeId> buried;
  std::erase_if(off_ring_since_us_, [this](const auto& of) {
    return configuration().departure_of(of.first) == nullptr;
  });
  for (const Departure& departure : configuration().departures) {
    const Member* const member = members().find(departure.node);
    if (!configuration().is_chosen() || configuration().is_on_a_ring(departure.node) ||
        member == nullptr || !member->belongs() || member->version >= departure.tombstone_version ||
        may_be_serving(departure)) {
      continue;
    }
    spdlog::info("Node {} has left the cluster", name_in(members(), departure.node));
    buried.push_back(departure.node);
    parts_.gossip().announce(left_record(*member, departure.tombstone_version));
    if (departure.node == parts_.self) break;
  }
  return buried;
}

}  // namespace quorate::server
