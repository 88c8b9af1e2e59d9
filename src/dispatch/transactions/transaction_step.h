// handle_step() runs one *step*, which is a request of a transaction coordinator, on a participant.
// transaction_participant.h describes steps, and the *branch* that holds a transaction's state
// between them. Thread: the shard's.
#pragma once

#include <cstdint>
#include <string_view>

#include "quorate/dispatch/transactions/transaction_participant.h"

#include "dispatch/transactions/transaction_branch.h"

namespace quorate::redis {

// The script lock is the lock of this pseudo slot, to which no key belongs.
inline constexpr uint16_t kScriptLockSlot = object::kSlots;

// Runs a transaction coordinator's request. `done` gets the response, possibly before this returns.
void handle_step(TransactionParticipant& participant, const object::NodeId& from,
                 cluster::PeerService service, std::string_view step,
                 TransactionParticipant::Done done);

}  // namespace quorate::redis
