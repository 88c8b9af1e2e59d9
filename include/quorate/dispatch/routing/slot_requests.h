// This is the peer service that runs a command about all keys (CommandSpec::gather) for some slots,
// on the node that leads them (docs/internals/cluster.md).
//
//   request  = the slots (object::SlotSet), the command (request_codec.h)
//   response = the part: a reply in the form that CommandSpec::gather specifies, or an error
//
// The node gathers the part from its own shards, for all of the slots or for none. It responds with
// -TRYAGAIN unless it leads every one of them, so no slot is covered twice or missed even if two
// nodes have different views of the cluster. It also responds so until the slots are *settled*,
// which means that it has all their acknowledged changes. If the part is too large for one message,
// the response is "-SPLIT n", and the sender requests about an n-th of the slots at a time.
//
// Decoding validates all input, and a malformed request gets no response. Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/admission.h"
#include "quorate/engine/request.h"
#include "quorate/object/slot_set.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

class DispatchEnv;
class ShardEnv;

inline constexpr std::string_view kSplit = "-SPLIT ";
inline constexpr size_t kPartBytesMax = size_t{8} << 20;
// The delay before a refused or undelivered request is retried.
inline constexpr uint64_t kSlotRetryUs = 20'000;
// How long a request waits for a leader that is still catching up.
inline constexpr uint64_t kUnsettledTimeoutUs = 30'000'000;

// Returns the error with which a leader has responded. REQUIRES: is_error(reply).
inline runtime::Error error_of_part(std::string_view reply) {
  runtime::Error error = error_in_text(reason_of(reply));
  if (error.message == coordinator::Admission::kUnsettled) error.code = ErrorCode::unsettled;
  return error;
}

// Whether a request to the node is pointless: it is considered dead, or it is not healthy and an
// earlier attempt has failed.
inline bool is_down(const cluster::ClusterView::Node& node, bool is_retry) {
  return node.liveness == cluster::Liveness::dead || (is_retry && !node.healthy());
}

struct SlotRequest {
  object::SlotSet slots;
  std::vector<std::string_view> args;
  Request request;  // views args
};

std::string encode_slot_request(const object::SlotSet& slots, const Request& request);
// Returns null if the request is malformed. The result views `body`.
std::unique_ptr<SlotRequest> decode_slot_request(std::string_view body, ShardEnv& env);

// Waits until the distributed transactions that are now prepared in these slots are applied or
// aborted, because their clients may already have a reply. Returns false after the timeout. Those
// transactions need no further lock, so a caller that holds locks cannot deadlock.
runtime::Async<bool> await_intents(ShardEnv& env, const object::SlotSet& slots,
                                   uint64_t timeout_us);

// Runs the request for these slots on every shard of this node, even if other nodes lead them.
// `done` gets this node's reply once this shard's changes so far have committed.
void run_for_slots(DispatchEnv& env, const Request& request, const object::SlotSet& slots,
                   std::move_only_function<void(std::string_view part)> done);

// Runs the request for these slots on `node`, or on this node if `node` is empty. That node refuses
// unless it leads them and has caught up. Within this call `done` can only get a failure.
void request_for_slots(DispatchEnv& env, const std::optional<object::NodeId>& node,
                       const Request& request, const object::SlotSet& slots, uint64_t timeout_us,
                       cluster::PeerCalls::Done done);

void serve_slot_requests(DispatchEnv& env, cluster::PeerCalls& calls);

}  // namespace quorate::redis
