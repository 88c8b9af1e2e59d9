// This is the peer service that forwards commands to the node that coordinates their key, and
// returns their replies (docs/internals/cluster.md).
//
//   request  = command … (request_codec.h)
//   response = reply …      reply = the bytes that the client gets, sized
//
// The replies are in the order of the commands. A reply that begins with -TRYAGAIN means that the
// command did not run, for example because this node does not coordinate the key. The sender
// retries, and a client sees that error only after its deadline.
//
// Decoding validates all input. The whole request is malformed, and gets no response, if a command
// is unknown, has no key, has several keys and is not alone, or belongs to another shard. Thread:
// the shard's.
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

// Decodes one command, adds it to the last group of `run`, and returns its number of keys, or 0 if
// it is malformed. `args` is scratch memory. All keys must belong to this shard, unless the command
// is a script, which finds its keys itself, or has remote keys.
size_t decode_peer_request(object::ByteReader& in, BatchRun& run,
                           std::vector<std::string_view>& args, RemoteKeys* remote_keys);

// Serves the requests of other nodes. Each becomes a group in a run of `batches`. REQUIRES: the
// engine and `batches` live as long as requests arrive.
void serve_peer_requests(ShardEngine& engine, TurnBatches& batches, cluster::PeerCalls& calls);

}  // namespace quorate::redis
