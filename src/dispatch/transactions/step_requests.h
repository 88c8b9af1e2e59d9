// These functions send the requests of a distributed transaction to its participants
// (transaction_participant.h). Thread: the shard of the sender.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "quorate/dispatch/routing/destination.h"
#include "quorate/dispatch/transactions/transaction_participant.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

struct StepRequest {
  static constexpr uint64_t kTimeoutUs = 5'000'000;

  Destination to;
  std::string body;
  cluster::PeerService service = cluster::PeerService::transaction_step;
  cluster::CallTimeout timeout = cluster::CallTimeout::while_working(kTimeoutUs);
};
using StepResponse = TransactionParticipant::Response;

// Sends the request and returns its response. The coroutine resumes on the thread of `origin`, in a
// task of its own. A request that cannot be delivered counts as refused.
runtime::Async<StepResponse> call_step(DispatchEnv& origin, StepRequest request);
// Sends the request, and ignores its response.
void send_step(DispatchEnv& origin, StepRequest request);
// Sends the requests in parallel, and returns their responses in the same order.
runtime::Async<std::vector<StepResponse>> send_steps(DispatchEnv& origin,
                                                     std::vector<StepRequest> requests);
// Returns the shard and the node that lead the slot now.
Destination leader_of_slot(ShardEnv& origin, uint16_t slot);
// Encodes the header of a step, which is one request to a participant. Commands or changes may be
// appended.
std::string step_header(uint64_t transaction_id, uint8_t flags,
                        std::span<const object::Key> keys = {});
// These encode the request that releases a participant's locks, and the one that applies prepared
// changes.
std::string end_step(uint64_t transaction_id);
std::string commit_step(uint64_t transaction_id, const TransactionChanges& changes, uint8_t flags);

}  // namespace quorate::redis
