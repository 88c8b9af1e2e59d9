// BackupFeed passes to the replication stream what only the control thread knows about backups:
// the identity of the cluster's data, its last flush, and the last restore point that the members
// remember.
//
// Thread: the control thread.
#pragma once

#include <cstdint>

#include "quorate/events/event_log.h"
#include "quorate/membership/cluster_control.h"
#include "quorate/psync/master/backup_marks.h"

#include "server/shard_thread.h"

namespace quorate::server {

class BackupFeed {
 public:
  // Posts what has changed since the last call to `first`, which is shard 0.
  void update(const ClusterControl& cluster, const EventLog& events, ShardThread& first);

 private:
  redis::BackupSource source_;
  uint64_t restore_point_ms_ = 0;
};

}  // namespace quorate::server
