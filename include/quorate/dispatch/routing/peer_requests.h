// These are the peer services that forward a batch of commands to the node that coordinates their
// keys, and return their replies (docs/internals/cluster.md, "Pipelines").
//
//   request  = connection varint, sequence varint, previous varint, command … (request_codec.h)
//   response = ending u8, reply …      reply = the bytes that the client gets, sized
//
// The header of the request is a BatchId, and `ending` is a BatchEnding. The replies are in the
// order of the commands. With PeerService::forward_with_receipt a ReceiptId follows the request,
// and `ending` may have the flags below.
//
// Decoding validates all input. The whole request is malformed, and gets no response, if a command
// is unknown, has no key, or belongs to another shard. Thread: the shard's.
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

inline constexpr uint8_t kBatchEndingMask = 0x0f;
// The batch names another ballot than the coordinator's.
inline constexpr uint8_t kBatchOfOtherTerm = 0x40;
// A turn has timed out, so only the receipt tells what has taken effect.
inline constexpr uint8_t kBatchInDoubt = 0x80;

// Decodes one command, adds it to the last batch of `run`, and returns its number of keys, or 0 if
// it is malformed. `args` is scratch memory. All keys must belong to this shard, unless the command
// is a script, which finds its keys itself, or has remote keys.
size_t decode_peer_request(object::ByteReader& in, BatchRun& run,
                           std::vector<std::string_view>& args, RemoteKeys* remote_keys);

// Serves the requests of other nodes. Each becomes a batch in a run of `batches`. REQUIRES: the
// engine and `batches` live as long as requests arrive.
void serve_peer_requests(ShardEngine& engine, TurnBatches& batches, cluster::PeerCalls& calls);

}  // namespace quorate::redis
