// The server keeps this key for itself among those of clients. It has the
// replication offset of a replica. SCAN, KEYS, RANDOMKEY, DBSIZE and dumps leave it out.
//
// It is an ordinary key, in each database that needs it, because it must change in one transaction
// with other keys (psync/replica).
#pragma once

#include <cstdint>
#include <string_view>

namespace quorate::redis {

inline constexpr std::string_view kReplicaOffsetKey = "__quorate:replicaof";
// A key with this name in another slot is hidden likewise, and no client can address it. This slot
// has the move record of dispatch/colocation/move_transaction.h.
inline constexpr uint16_t kMoveRecordSlot = 0;

}  // namespace quorate::redis
