// The server keeps these keys for itself among those of clients. SCAN, KEYS, RANDOMKEY, DBSIZE,
// dumps and Redis replicas leave them out.
#pragma once

#include <cstdint>
#include <string_view>

namespace quorate::redis {

// It has the replication offset of a replica. It is an ordinary key, in each database that needs
// it, because it must change in one transaction with other keys (psync/replica).
inline constexpr std::string_view kReplicaOffsetKey = "__quorate:replicaof";
// A key with this name in another slot is hidden likewise, and no client can address it. This slot
// has the move record of dispatch/colocation/move_transaction.h.
inline constexpr uint16_t kMoveRecordSlot = 0;
// Such a key has a large value until its transaction has ended (dispatch/transactions).
inline constexpr std::string_view kSpillKeyPrefix = "__quorate:spill:";

constexpr bool is_own_key(std::string_view name) {
  return name == kReplicaOffsetKey || name.starts_with(kSpillKeyPrefix);
}

}  // namespace quorate::redis
