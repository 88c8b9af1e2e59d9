#include "quorate/dispatch/routing/peer_requests.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "quorate/coordinator/election/receipts.h"
#include "quorate/coordinator/election/terms.h"
#include "quorate/dispatch/messages/outbox.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/object/codec.h"

namespace quorate::redis {
namespace {

// The buffer for arguments is freed after a request with more than this many.
constexpr size_t kKeptArgumentsMax = 1024;
// Responses are sent early once they reach this size, so that flow control on the link sees them.
constexpr size_t kCollectedBytesMax = size_t{64} << 10;
// A BatchRun of this size takes no further batch, so that its prefetched keys fit the CPU's cache.
constexpr size_t kSharedRequests = 48;
constexpr size_t kSharedBytes = size_t{8} * 1024;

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

// Writes the response to one forwarded batch. If the node `from` still lacks Pub/Sub messages, the
// replies of scripts and EXECs become -UNCERTAIN, so that they do not overtake their messages. That
// node then asks for the recorded replies (the receipt), and gets them after the messages.
void write_response(BatchRun& run, BatchRun::Batch batch, size_t first, const object::NodeId& from,
                    object::ByteWriter out) {
  const size_t end = first + run.replies(batch);
  const bool has_receipt = run.receipt(batch).sender != 0;
  const bool is_behind = has_receipt && run.env().outbox().is_behind(from);
  uint8_t flags = 0;
  if (has_receipt) {
    if (run.is_uncertain(batch)) flags |= kBatchInDoubt;
    for (size_t i = first; is_behind && i < end; ++i) {
      if (may_publish(*run.request(i).spec)) flags |= kBatchInDoubt;
    }
  }
  if (has_receipt && (flags != 0 || run.ending(batch) != BatchEnding::complete)) {
    const coordinator::ReceiptId& id = run.receipt(batch);
    const auto* const receipts = run.env().shard_cluster()->terms().receipts(id.group);
    if (receipts == nullptr || !receipts->is_of_term(id)) flags |= kBatchOfOtherTerm;
  }
  out.byte(std::to_underlying(run.ending(batch)) | flags);
  for (size_t i = first; i < end; ++i) {
    const std::string_view result = run.reply(i);
    const bool is_withheld = is_behind && may_publish(*run.request(i).spec) && !result.empty() &&
                             (result[0] != '-' || run.has_run_script(i));
    out.sized(is_withheld ? kMessagesDelayed : result);
  }
}

}  // namespace

size_t decode_peer_request(object::ByteReader& in, BatchRun& run,
                           std::vector<std::string_view>& args, RemoteKeys* remote_keys) {
  ShardEnv& env = run.env();
  DecodedKeys keys;
  auto request = decode_keyed_request(in, env, args, keys);
  if (!request) return 0;
  const bool any_keys =
      remote_keys != nullptr || request->spec->has(command_flag::kNoMandatoryKeys);
  const auto is_here = [&](const object::Key& key) { return env.store().shape().owns(key.slot); };
  if (!any_keys && !std::ranges::all_of(request->keys, is_here)) return 0;
  request->remote_keys = remote_keys;
  run.add_stored(*request);
  return request->keys.size();
}

struct PeerRequests::Call {
  struct Place {
    BatchRun* run = nullptr;
    BatchRun::Batch batch = 0;
    size_t first = 0;  // the index of its first request in the run
  };

  Call(PeerRequests& server, cluster::PeerService kind, const object::NodeId& sender,
       cluster::PeerCalls::Reply to)
      : owner(server), service(kind), from(sender), reply(to) {}

  void send_responses() {
    if (responses.empty()) return;
    if (open == 0) return reply(std::exchange(responses, {}));
    reply.send_part(std::exchange(responses, {}));
  }

  PeerRequests& owner;
  const cluster::PeerService service;
  const object::NodeId from;
  const cluster::PeerCalls::Reply reply;
  size_t open = 0;  // counts the batches that have not ended
  std::string responses;
  boost::container::small_vector<Place, 8> places;
};

void PeerRequests::serve(cluster::PeerCalls& calls) {
  using enum cluster::PeerService;
  for (const auto service : {forward_batch, forward_with_receipt, forward_batches}) {
    calls.serve(service, std::bind_front(&PeerRequests::receive, this, service));
  }
}

void PeerRequests::receive(cluster::PeerService service, const object::NodeId& from,
                           std::string_view body, cluster::PeerCalls::Reply reply) {
  using coordinator::ReceiptId;
  const auto call = std::make_shared<Call>(*this, service, from, reply);
  if (service == cluster::PeerService::forward_batch) return add_batch(call, body, {});
  object::ByteReader in(body);
  if (service == cluster::PeerService::forward_with_receipt) {
    if (body.size() < ReceiptId::kBytes) return;
    const std::string_view request = in.raw(body.size() - ReceiptId::kBytes);
    return add_batch(call, request, ReceiptId::decode(in));
  }
  boost::container::small_vector<ReceiptId, 8> claims(1);
  while (in.remaining() != 0) {
    const uint64_t claim = in.varint();
    if (claim == claims.size()) claims.push_back(ReceiptId::decode(in));
    const std::string_view request = in.sized();
    if (!in.ok() || claim >= claims.size()) return;
    ReceiptId receipt = claims[claim];
    receipt.number += call->places.size();
    add_batch(call, request, receipt);
  }
}

BatchRun& PeerRequests::open_run(const object::NodeId& peer) {
  if (!runs_.empty()) {
    BatchRun& last = *runs_.back();
    const bool has_room = last.size() < kSharedRequests && last.encoded().size() < kSharedBytes;
    if (has_room && last.peer() == peer) return last;
  }
  BatchRun& run = *runs_.emplace_back(std::make_shared<BatchRun>(env_));
  // Reserve more than the limits, because the last batch usually exceeds them.
  run.reserve(kSharedRequests * 3 / 2, kSharedBytes * 3 / 2);
  run.set_peer(peer);
  return run;
}

void PeerRequests::start_runs() {
  while (!runs_.empty()) {
    for (const auto& run : std::exchange(runs_, {})) run->start();
  }
}

void PeerRequests::add_batch(const std::shared_ptr<Call>& call, std::string_view request,
                             const coordinator::ReceiptId& receipt) {
  const size_t index = call->places.size();
  Call::Place& place = call->places.emplace_back();
  object::ByteReader in(request);
  const BatchId id{in.varint(), in.varint(), in.varint()};
  if (!in.ok() || id.connection == 0) return;
  BatchRun& run = open_run(call->from);
  place = {&run, run.add_batch(), run.size()};
  const bool decoded = decode_peer_requests(in.raw(in.remaining()), run, args_);
  if (args_.capacity() > kKeptArgumentsMax) args_ = std::vector<std::string_view>();
  if (!decoded) return run.truncate(place.first);
  env_.statistics().peer_commands += run.size() - place.first;
  ++call->open;
  run.set_id(place.batch, id);
  run.set_receipt(place.batch, receipt);
  run.on_ended(place.batch, [of = call, index] { of->owner.respond(of, index); });
}

// Appends the response of a batch that has ended to the call's responses. They are sent now if this
// was the call's last batch or they have grown large, and otherwise by flush().
void PeerRequests::respond(const std::shared_ptr<Call>& call, size_t index) {
  std::string& responses = call->responses;
  if (responses.empty()) responding_.push_back(call);
  const size_t begin = responses.size();
  const auto [run, batch, first] = call->places[index];
  constexpr size_t kFieldBytes = object::PlaceWriter::kVarintBytesMax;
  responses.reserve(begin + run->reply_bytes(batch) + (3 + run->replies(batch)) * kFieldBytes);
  write_response(*run, batch, first, call->from, object::ByteWriter(responses));
  if (call->service == cluster::PeerService::forward_batches) {
    std::string head;
    object::ByteWriter(head).varint(index);
    object::ByteWriter(head).varint(responses.size() - begin);
    responses.insert(begin, head);
  }
  if (--call->open == 0 || responses.size() > kCollectedBytesMax) call->send_responses();
}

void PeerRequests::flush() {
  for (const std::shared_ptr<Call>& call : responding_) call->send_responses();
  responding_.clear();
}

}  // namespace quorate::redis
