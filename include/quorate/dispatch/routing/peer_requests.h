// PeerRequests runs the batches of commands that other nodes forward to the leader of their keys,
// and returns their replies (docs/internals/cluster.md, "Pipelines").
//
//   request  = connection varint, sequence varint, previous varint, command … (request_codec.h)
//   response = ending u8, reply …      reply = the bytes that the client gets, sized
//
// The header of the request is a BatchId, and `ending` is a BatchEnding. The replies are in the
// order of the commands. With PeerService::forward_with_receipt a ReceiptId follows the request,
// and `ending` may have the flags below. A *receipt* is the replicated record of a batch's replies,
// by which a retry is deduplicated (coordinator/election/receipts.h).
//
// PeerService::forward_batches carries several such requests. Its response is streamed: each pass
// of the event loop sends the responses of the batches that have ended, in any order.
//
//   requests  = (claim varint, ReceiptId if the claim is new, request sized) …
//   responses = (index of the request varint, response sized) …
//
// A claim is the 1-based index of a ReceiptId that batches of the call share, or 0 for no receipt.
// A batch's receipt number is that ID's number plus the index of the batch.
//
// The batches of one turn (pass of the event loop) go into a few shared BatchRuns, one batch per
// sender, and start at the end of the turn. So memory is allocated and the commit is awaited once
// per run instead of once per connection, and the cache misses of different connections overlap.
// Runs are kept small, because a batch that has to wait keeps the memory of its whole run.
//
// Decoding validates all input. A whole batch is malformed, and gets no response, if a command is
// unknown, has no key, or belongs to another shard. Thread: the shard's.
#pragma once

#include <memory>
#include <string_view>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/object/codec.h"

namespace quorate::redis {

class DispatchEnv;

inline constexpr uint8_t kBatchEndingMask = 0x0f;
// The batch was sent for another term than the leader's current one.
inline constexpr uint8_t kBatchOfOtherTerm = 0x40;
// The outcome is uncertain, so the sender must fetch the batch's recorded replies (its receipt).
inline constexpr uint8_t kBatchInDoubt = 0x80;

// Decodes one command, adds it to the last batch of `run`, and returns its number of keys, or 0 if
// it is malformed. `args` is scratch memory. All keys must belong to this shard, unless the command
// is a script or `remote_keys` has copies of the others.
size_t decode_peer_request(object::ByteReader& in, BatchRun& run,
                           std::vector<std::string_view>& args, RemoteKeys* remote_keys);

class PeerRequests {
 public:
  explicit PeerRequests(DispatchEnv& env) : env_(env) {}

  // Registers the handlers for forwarded batches. REQUIRES: this object outlives their last call.
  void serve(cluster::PeerCalls& calls);
  // Starts the batches that have arrived in this pass of the event loop, in their order.
  void start_runs();
  void flush();

 private:
  struct Call;

  void receive(cluster::PeerService service, const object::NodeId& from, std::string_view body,
               cluster::PeerCalls::Reply reply);
  // Returns a BatchRun that has not started and has room for another batch from `peer`.
  BatchRun& open_run(const object::NodeId& peer);
  void add_batch(const std::shared_ptr<Call>& call, std::string_view request,
                 const coordinator::ReceiptId& receipt);
  void respond(const std::shared_ptr<Call>& call, size_t index);

  DispatchEnv& env_;
  std::vector<std::shared_ptr<BatchRun>> runs_;    // These have not started yet.
  std::vector<std::shared_ptr<Call>> responding_;  // These have responses that are not sent yet.
  std::vector<std::string_view> args_;             // scratch
};

}  // namespace quorate::redis
