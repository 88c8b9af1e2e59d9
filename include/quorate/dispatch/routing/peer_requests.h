// Requests on their way to the node that coordinates their key, and the replies on their way back
// (docs/internals/cluster.md): what one node's redis room says to another's.
//
//   question = request … (request_codec.h)
//   answer   = reply …      reply = bytes as the client gets them, sized
//
// Replies stand in the order of the requests. A reply that begins with -TRYAGAIN says that nothing
// was done because this node is not, or not any more, the one to ask; a client never sees it unless
// its deadline passes. Decoding trusts nothing: an unknown command, one without a key, one over
// several that does not come alone, or one for another shard makes the whole question malformed,
// and it is not answered. Thread: the shard's.
#pragma once

#include <string_view>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/object/codec.h"

namespace quorate::redis {

class ShardEngine;
class TurnBatches;

inline constexpr std::string_view kTryAgain = "-TRYAGAIN ";

// Adds a request to the last group of `run` and returns how many keys it has; 0 if it is malformed.
// `args` is scratch memory. All keys are of this shard, but for those of a script, which looks for
// them itself, and guests.
size_t decode_peer_request(object::ByteReader& in, BatchRun& run,
                           std::vector<std::string_view>& args, RemoteKeys* remote_keys);

// Serves the requests of other nodes: each question becomes a group in a run of `batches`.
// REQUIRES: the engine and `batches` live as long as questions come.
void serve_peer_requests(ShardEngine& engine, TurnBatches& batches, cluster::PeerCalls& calls);

}  // namespace quorate::redis
