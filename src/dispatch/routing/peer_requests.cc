#include "quorate/dispatch/routing/peer_requests.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "quorate/coordinator/election/receipts.h"
#include "quorate/coordinator/election/terms.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/messages/outbox.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/object/codec.h"

#include "dispatch/routing/turn_batches.h"

namespace quorate::redis {
namespace {

// The memory for decoding a request with more arguments is not kept.
constexpr size_t kKeptArgumentsMax = 1024;

// Adds the commands in `body` to the last batch of `run`. Returns false if it is malformed.
bool decode_peer_requests(std::string_view body, BatchRun& run,
                          std::vector<std::string_view>& args) {
  object::ByteReader in(run.store_encoded(body));
  while (in.ok() && in.remaining() > 0) {
    if (decode_peer_request(in, run, args, nullptr) == 0) return false;
  }
  return in.ok() && !body.empty();
}

constexpr std::string_view kMessagesDelayed =
    "-UNCERTAIN this node lacks the messages of the request, which may have taken effect\r\n";

// A sender that lacks a request's messages must ask for the receipt, which it gets only after them.
// It uses this response if it cannot, so that must not report a success.
void respond_to_batch(BatchRun& run, BatchRun::Batch batch, size_t first,
                      const object::NodeId& from, cluster::PeerService service,
                      const cluster::PeerCalls::Reply& reply) {
  std::string response;
  object::ByteWriter out(response);
  const size_t end = first + run.replies(batch);
  const bool has_receipt = service == cluster::PeerService::forward_with_receipt;
  const bool is_behind = has_receipt && run.engine().outbox().is_behind(from);
  uint8_t flags = 0;
  if (has_receipt) {
    if (run.is_uncertain(batch)) flags |= kBatchInDoubt;
    for (size_t i = first; is_behind && i < end; ++i) {
      if (may_publish(*run.request(i).spec)) flags |= kBatchInDoubt;
    }
    const coordinator::ReceiptId& id = run.receipt(batch);
    const auto* const receipts = run.engine().shard_cluster()->terms().receipts(id.group);
    if (receipts == nullptr || !receipts->is_of_term(id)) flags |= kBatchOfOtherTerm;
  }
  out.byte(std::to_underlying(run.ending(batch)) | flags);
  for (size_t i = first; i < end; ++i) {
    const std::string_view result = run.reply(i);
    const bool is_withheld =
        is_behind && may_publish(*run.request(i).spec) && !result.empty() && result[0] != '-';
    out.sized(is_withheld ? kMessagesDelayed : result);
  }
  reply(response);
}

// Serves one of the two services.
class BatchServer {
 public:
  BatchServer(ShardEngine& engine, TurnBatches& batches, cluster::PeerService service)
      : engine_(engine), batches_(batches), service_(service) {}

  void operator()(const object::NodeId& from, std::string_view body,
                  cluster::PeerCalls::Reply reply) {
    using coordinator::ReceiptId;
    ReceiptId receipt;
    if (service_ == cluster::PeerService::forward_with_receipt) {
      if (body.size() < ReceiptId::kBytes) return;
      object::ByteReader trailer(body.substr(body.size() - ReceiptId::kBytes));
      receipt = ReceiptId::decode(trailer);
      body.remove_suffix(ReceiptId::kBytes);
    }
    object::ByteReader in(body);
    const BatchId id{in.varint(), in.varint(), in.varint()};
    if (!in.ok() || id.connection == 0) return;
    BatchRun& run = *batches_.open(engine_, from);
    const size_t first = run.size();
    const BatchRun::Batch batch = run.add_batch();
    const bool decoded = decode_peer_requests(in.raw(in.remaining()), run, args_);
    if (args_.capacity() > kKeptArgumentsMax) args_ = std::vector<std::string_view>();
    if (!decoded) return run.truncate(first);
    engine_.statistics().peer_commands += run.size() - first;
    run.set_id(batch, id);
    run.set_receipt(batch, receipt);
    run.on_ended(batch, [&run, batch, first, from, service = service_, reply] {
      respond_to_batch(run, batch, first, from, service, reply);
    });
  }

 private:
  ShardEngine& engine_;
  TurnBatches& batches_;
  cluster::PeerService service_;
  std::vector<std::string_view> args_;  // scratch
};

}  // namespace

size_t decode_peer_request(object::ByteReader& in, BatchRun& run,
                           std::vector<std::string_view>& args, RemoteKeys* remote_keys) {
  ShardEngine& engine = run.engine();
  DecodedKeys keys;
  auto request = decode_keyed_request(in, engine, args, keys);
  if (!request) return 0;
  const bool any_keys =
      remote_keys != nullptr || request->spec->has(command_flag::kNoMandatoryKeys);
  const auto is_here = [&](const object::Key& key) {
    return engine.store().shape().owns(key.slot);
  };
  if (!any_keys && !std::ranges::all_of(request->keys, is_here)) return 0;
  request->remote_keys = remote_keys;
  run.add_stored(*request);
  return request->keys.size();
}

void serve_peer_requests(ShardEngine& engine, TurnBatches& batches, cluster::PeerCalls& calls) {
  using enum cluster::PeerService;
  for (const auto service : {forward_batch, forward_with_receipt}) {
    calls.serve(service, BatchServer(engine, batches, service));
  }
}

}  // namespace quorate::redis
