// Decides whether a server may replicate this cluster, which may itself be a replica.
//
// While the cluster replicates a master, SYNC and PSYNC are refused
//   - if the link to that master is down, because the keys may be stale or partly loaded;
//   - if they come from that master, because each server would replace the keys of the other.
// The exception is PSYNC with the argument FAILOVER, by which a master hands its role over: it
// promotes the cluster. Every node decides alike, since it reads the stream position from the
// keyspace. Thread: the shard's. Source: syncCommand in Redis 7.2 replication.c.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

namespace quorate::redis {

class SessionTable;
class ShardEnv;

struct SyncRequest {
  std::string ip = {};
  uint16_t listening_port = 0;
  std::string replication_id = {};  // empty for SYNC
  bool failover = false;
};

// `done` gets the error for the replica, or an empty text if it is admitted.
using AdmissionDone = std::function<void(const std::string& error)>;
void admit_replica(ShardEnv& env, SessionTable& sessions, const SyncRequest& request,
                   const AdmissionDone& done);

}  // namespace quorate::redis
