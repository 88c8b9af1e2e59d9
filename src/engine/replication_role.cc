#include "quorate/engine/replication_role.h"

#include <utility>

#include "quorate/engine/own_key.h"
#include "quorate/engine/promotion.h"
#include "quorate/engine/shard_engine.h"

namespace quorate::redis {

bool ReplicationRole::apply_view() {
  const bool was_replica = std::exchange(replica_, engine_.cluster().view().followed().has_value());
  const bool demoted = replica_ && !was_replica;
  if (demoted) written_ = false;
  check_promotion();
  return demoted;
}

bool ReplicationRole::is_read_only() const {
  return replica_ && engine_.settings().read_only_replica;
}

void ReplicationRole::check_promotion() {
  const bool promoted = engine_.cluster().view().promotion() == cluster::Promotion::unwritten;
  if (promoted && written_) record_first_write(engine_);
  observes_requests_ = replica_ || (promoted && !written_);
}

void ReplicationRole::observe(const Request& request) {
  const bool writes = request.spec->has(command_flag::kWrite);
  // For the master's commands an expired key still exists, even for those that only read it.
  if (replica_) engine_.store().removals().hide_expired(!writes && !request.may_exceed_memory);
  // A client's write may arrive from a node that has learned of the promotion before this one.
  const bool replicated =
      replica_ ? request.may_exceed_memory
               : request.keys.size() == 1 && request.keys[0].name == kReplicaOffsetKey;
  if (!writes || replicated) return;
  written_ = true;
  check_promotion();
}

}  // namespace quorate::redis
