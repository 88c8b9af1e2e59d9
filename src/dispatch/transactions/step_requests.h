// Sends the steps of a distributed transaction to its participants (transaction_participant.h).
// Thread: the shard of the transaction coordinator.
#pragma once

#include <cstdint>
#include <string>

#include "quorate/dispatch/routing/destination.h"
#include "quorate/dispatch/transactions/transaction_participant.h"

namespace quorate::redis {

// `answered` is called on the thread of `home`, in a task of its own.
void send_step(ShardEngine& home, const Destination& to, std::string step,
               TransactionParticipant::Responded answered);
// Encodes the step that applies these prepared changes.
std::string commit_step(uint64_t operation, const TransactionChanges& changes, uint8_t flags);

}  // namespace quorate::redis
