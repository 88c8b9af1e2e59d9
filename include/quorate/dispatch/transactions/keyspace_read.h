// These functions run KEYS, SCAN, DBSIZE and RANDOMKEY inside a transaction of a cluster. The nodes
// reply from their committed keys, and the origin amends that reply with the keys that the
// transaction has changed (prepared_keys.h). So nothing has to commit first.
//
// Thread: the origin, which is the shard where the transaction began.
#pragma once

#include <string>

#include "quorate/dispatch/transactions/transaction_coordinator.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

// Whether the command is KEYS, SCAN, DBSIZE or RANDOMKEY, and all members have a data format in
// which they can list a transaction's keys.
bool can_read_keyspace(const ShardEnv& origin, const CommandSpec& spec);
// Runs the command as the transaction sees the keys, and returns the client's reply. REQUIRES:
// can_read_keyspace(), and no command of the transaction is in flight.
runtime::Async<std::string> read_keyspace(DispatchEnv& origin, TransactionCoordinator& transaction,
                                          const Request& request);

}  // namespace quorate::redis
