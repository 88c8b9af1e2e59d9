#include "quorate/engine/replication_role.h"

#include <algorithm>
#include <utility>

#include "quorate/engine/own_key.h"
#include "quorate/engine/promotion.h"
#include "quorate/engine/shard_env.h"

namespace quorate::redis {
namespace {

size_t fewest_healthy_replicas(const cluster::ClusterView& view) {
  size_t fewest = view.preference_list(0).size();
  if (view.healthy_members() == view.members().size()) return fewest;
  const auto is_healthy = [&view](auto place) { return view.member(place).healthy(); };
  const unsigned slots = view.has_one_leader() ? 1 : object::kSlots;
  for (unsigned slot = 0; slot < slots; ++slot) {
    const auto replicas = view.preference_list(static_cast<uint16_t>(slot));
    fewest = std::min(fewest, static_cast<size_t>(std::ranges::count_if(replicas, is_healthy)));
  }
  return fewest;
}

}  // namespace

bool ReplicationRole::apply_view() {
  const cluster::ClusterView& view = env_.cluster().view();
  const bool was_replica = std::exchange(replica_, view.followed().has_value());
  is_peer_linked_ = view.followed() && view.followed()->linked && !view.alone();
  healthy_peers_ = std::max<size_t>(fewest_healthy_replicas(view), 1) - 1;
  const bool demoted = replica_ && !was_replica;
  if (demoted) written_ = false;
  check_promotion();
  return demoted;
}

bool ReplicationRole::is_read_only() const { return replica_ && env_.settings().read_only_replica; }

bool ReplicationRole::hides_stale_data() const {
  if (!replica_ || env_.settings().serves_stale_data) return false;
  return !MasterLinkStats{.link = own_link_}.is_link_up(is_peer_linked_);
}

// As in Redis, the minimum does not apply to a writable replica.
bool ReplicationRole::lacks_replicas() const {
  return !replica_ && healthy_peers_ + good_readers_ < env_.settings().write_replicas_min;
}

std::string_view ReplicationRole::refusal_of(const CommandSpec& spec) const {
  const bool writes = spec.has(command_flag::kWrite);
  if (writes && is_read_only()) return kReadOnlyReplica;
  if (writes && lacks_replicas()) return "NOREPLICAS Not enough good replicas to write.";
  if (hides_stale_data() && !spec.has(command_flag::kStale))
    return "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.";
  return {};
}

void ReplicationRole::share_link_state() {
  for (unsigned shard = 0; shard < env_.shards(); ++shard) {
    env_.handle(shard).post([link = master_link().link](ShardEnv& there) {
      there.role().own_link_ = link;
      there.availability().update_refusals();
    });
  }
}

void ReplicationRole::share_good_readers(size_t count) {
  for (unsigned shard = 0; shard < env_.shards(); ++shard) {
    env_.handle(shard).post([count](ShardEnv& there) {
      there.role().good_readers_ = count;
      there.availability().update_refusals();
    });
  }
}

void ReplicationRole::check_promotion() {
  const bool promoted = env_.cluster().view().promotion() == cluster::Promotion::unwritten;
  if (promoted && written_) record_first_write(env_);
  observes_requests_ = replica_ || (promoted && !written_);
}

void ReplicationRole::observe(const Request& request) {
  const bool writes = request.spec->has(command_flag::kWrite);
  // For the master's commands an expired key still exists, even for those that only read it.
  if (replica_) env_.store().removals().hide_expired(!writes && !request.may_exceed_memory);
  // A client's write may arrive from a node that has learned of the promotion before this one.
  const bool replicated =
      replica_ ? request.may_exceed_memory
               : request.keys.size() == 1 && request.keys[0].name == kReplicaOffsetKey;
  if (!writes || replicated) return;
  written_ = true;
  check_promotion();
}

}  // namespace quorate::redis
