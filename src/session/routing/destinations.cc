#include "session/routing/destinations.h"

#include <algorithm>

#include "quorate/dispatch/routing/linked_keys.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/split_request.h"

namespace quorate::redis {
namespace {

Destination leader_of(ShardEnv& env, const object::Key& key, coordinator::QuorumChoice quorums) {
  const coordinator::ShardCluster& cluster = *env.shard_cluster();
  const auto node = cluster.route(key, coordinator::Access::change, quorums);
  return {node, env.scheduler().shard_of(key.slot), cluster.view()->group_of(key.slot)};
}

bool discards_uncommitted_writes(ShardEnv& env) {
  const cluster::ClusterView& view = *env.shard_cluster()->view();
  return view.may_discard_writes() && !view.conflict_policies().any_sloppy();
}

// Whether MGET, MSET or a similar command may have to run key by key, because its keys have sloppy
// quorums or too few healthy replicas.
bool may_have_to_split(ShardEnv& env, const Request& request) {
  const cluster::ClusterView& view = *env.shard_cluster()->view();
  const bool writes = request.spec->may_write();
  if (!writes && SplitRequest::must_run_per_key(env, request)) return true;
  return std::ranges::any_of(request.keys, [&](const object::Key& key) {
    return view.conflict_policies().sloppy(key.name) ||
           (!writes && view.healthy_replicas(key.slot) < view.quorum().write);
  });
}

}  // namespace

Destination leader_of(ShardEnv& env, const Request& request) {
  return leader_of(env, request.keys[0], request.quorums);
}

// A read of one key can go to this node's replica, even if it needs a quorum read there. But unless
// the read quorum is 1, a read with later requests in its pipeline goes to the leader if one of
// them writes, this node has no read lease, or the client has chosen its own quorums. The later
// requests would otherwise wait a round trip for each such read.
Destination destination_of(ShardEnv& env, const Request& request, const Destination& leader) {
  const CommandSpec& spec = *request.spec;
  if (!leader.node || spec.may_write() || spec.on_leader || runs_script(spec) ||
      request.keys.size() > 1 || follows_links(request)) {
    return leader;
  }
  coordinator::ShardCluster& cluster = *env.shard_cluster();
  const object::Key& key = request.keys[0];
  const bool needs_no_quorum = request.quorums.in(cluster.view()->quorum()).read == 1;
  if (request.successors != Successors::none && !needs_no_quorum) {
    const bool may_have_lease =
        leader.shard == env.shard()
            ? cluster.admission().is_current(key, coordinator::Admission::Certainty::to_read)
            : cluster.replica_reads().leases().usable();
    if (request.successors == Successors::writes || !may_have_lease || !request.quorums.empty()) {
      return leader;
    }
  }
  if (!cluster.prefers_replica(key, spec.group.expects_strings, request.quorums)) return leader;
  const auto reader = cluster.route(key, coordinator::Access::read, request.quorums);
  return reader ? leader : Destination{{}, leader.shard};
}

bool fits_into_batch(ShardEnv& env, const Request& request) {
  const CommandSpec& spec = *request.spec;
  if (needs_commit_record(request) && !discards_uncommitted_writes(env)) return false;
  if (request.keys.size() == 1 && !request.has_scripts && !spec.transfers_value) [[likely]]
    return request.keys[0].db == request.db;
  const Destination to = leader_of(env, request);
  if (!spec.per_key.empty() && may_have_to_split(env, request)) return false;
  if (!env.shard_cluster()->view()->are_in_one_group(request.keys)) return false;
  // All keys must be in the request's database, because a routed request carries only one database
  // number.
  return std::ranges::all_of(request.keys, [&](const object::Key& key) {
    return key.db == request.db && leader_of(env, key, request.quorums) == to;
  });
}

// A script is confined to one group of slots in two cases: in a database other than 0, which is
// stored in a single slot, and with `cluster-enabled yes`, where it must keep to one slot.
bool leaves_its_group(const ShardEnv& env, const Request& request) {
  return (request.has_scripts || runs_script(*request.spec)) && request.db == 0 &&
         !env.settings().redirects;
}

std::optional<object::NodeId> writer_for_wait(const ShardEnv& env,
                                              const std::optional<object::NodeId>& leader,
                                              coordinator::QuorumChoice quorums) {
  const cluster::ClusterView& view = env.cluster().view();
  const bool is_strict = view.may_discard_writes() && !view.conflict_policies().any_sloppy() &&
                         (quorums.write == 0 || quorums.write >= view.quorum().write);
  return is_strict ? WrittenSlots::kLeader : leader;
}

}  // namespace quorate::redis
