// This is the only key that the server keeps for itself among those of clients. It has the
// replication offset of a replica. SCAN, KEYS, RANDOMKEY, DBSIZE and dumps leave it out.
//
// It is an ordinary key, in each database that needs it, because it must change in one transaction
// with other keys (psync/replica).
#pragma once

#include <string_view>

namespace quorate::redis {

inline constexpr std::string_view kReplicaOffsetKey = "__quorate:replicaof";

}  // namespace quorate::redis
