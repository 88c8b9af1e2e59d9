// Sends the steps of a distributed transaction to its participants (transaction_participant.h).
// Thread: the shard of the transaction coordinator.
#pragma once

#include <cstdint>
#include <string>

#include "quorate/dispatch/routing/destination.h"
#include "quorate/dispatch/transactions/transaction_participant.h"

namespace quorate::redis {

// Sends a step to the participant `to`. `responded` is called on the thread of `origin`, in a task
// of its own. A step that cannot be delivered counts as refused.
void send_step(ShardEngine& origin, const Destination& to, std::string step,
               TransactionParticipant::Responded responded);
// Encodes the step that commits these prepared changes.
std::string commit_step(uint64_t transaction_id, const TransactionChanges& changes, uint8_t flags);

}  // namespace quorate::redis
