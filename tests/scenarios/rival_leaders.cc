#include "scenarios/rival_leaders.h"

#include <string>

#include "coordinator/election/term_leases.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

constexpr unsigned kKeys = 20;
constexpr int kCandidateKeysMax = 1000;

bool ok(const redis::Wire& wire) { return wire.to_client == "+OK\r\n"; }

struct Roles {
  unsigned one, other, third;
};

// The rivals are the leader of a group and its successor. All slots of a group have the same
// successor, so two arbitrary nodes may have no key that both would lead.
Roles choose_roles(SimCluster& cluster) {
  const cluster::ClusterView& view = *cluster.node(0).view();
  const auto order = view.preference_list(view.groups().of(0).first_slot);
  const auto node_at = [&](size_t rank) {
    unsigned node = 0;
    while (cluster.node(node).identity().node != view.member(order[rank]).id) ++node;
    return node;
  };
  return {node_at(0), node_at(1), node_at(2)};
}

}  // namespace

RivalChanges let_rivals_change(uint64_t seed, RivalAskedBy by) {
  SimCluster cluster(seed, 3, {}, {.delay = {50, 3000}});
  cluster.start();
  cluster.world().run_for(3 * kSecond);
  const Roles nodes = choose_roles(cluster);
  cluster.part({nodes.one}, {nodes.other});
  cluster.world().run_for(4 * kSecond);  // nobody waits for an election any more
  RivalChanges changes;
  for (int i = 0; i < kCandidateKeysMax && changes.keys < kKeys; ++i) {
    const std::string key = key_of(i);
    const bool rivals = cluster.leader_of(nodes.one, key) == nodes.one &&
                        cluster.leader_of(nodes.other, key) == nodes.other;
    if (!rivals) continue;
    const auto connect = [&](unsigned rival) {
      const bool forwarded =
          by == RivalAskedBy::the_third && cluster.leader_of(nodes.third, key) == rival;
      return cluster.connect(forwarded ? nodes.third : rival);
    };
    const auto one = connect(nodes.one), other = connect(nodes.other);
    SimNode::send(*one, redis::encode_request({"SET", key, "one", "NX"}));
    // What one of them has sent may come to the third one long after the other's change.
    const bool late = changes.keys % 2 == 0;
    if (late) {
      cluster.world().run_for(100 + 300 * changes.keys);
      cluster.part({nodes.one}, {nodes.third});
    }
    SimNode::send(*other, redis::encode_request({"SET", key, "other", "NX"}));
    if (late) {
      cluster.world().run_for(coordinator::TermLeases::kLeaseUs * 3 / 2);
      cluster.heal();
      cluster.part({nodes.one}, {nodes.other});
    }
    cluster.world().run_for(3 * kSecond);
    ++changes.keys;
    changes.by_one += ok(*one) != ok(*other) ? 1 : 0;
    changes.by_both += ok(*one) && ok(*other) ? 1 : 0;
  }
  return changes;
}

}  // namespace quorate::sim
