#include "dispatch/session/routed_batch.h"

#include <algorithm>
#include <expected>
#include <string>
#include <utility>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/peer_requests.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/dispatch/scripts/command_times.h"
#include "quorate/dispatch/session/session_table.h"
#include "quorate/object/codec.h"
#include "quorate/storage/value/prefetch.h"

#include "dispatch/routing/turn_batches.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kResendUs = 20'000;
// The timeout of a read at a node that seems unhealthy.
constexpr uint64_t kUnhealthyTimeoutUs = 1'000'000;
// A script may run for long on a healthy node.
constexpr uint64_t kScriptUs = 15'000'000;

constexpr std::string_view kMayBeDone = "-UNCERTAIN ";
constexpr std::string_view kNoResponse =
    "-UNCERTAIN the coordinator of the key does not answer; the write may take effect\r\n";
constexpr std::string_view kNoResponseToScript =
    "-UNCERTAIN the coordinator of the key does not answer; the script is not sent again\r\n";
constexpr std::string_view kUnreachable =
    "-TRYAGAIN the coordinator of the key cannot be reached\r\n";

}  // namespace

// Refused requests, while they wait to be sent again.
struct RoutedBatch::Retry {
  std::shared_ptr<Session> session;
  uint64_t deadline_us = 0;
  RequestCopies requests;
  std::vector<Item> items;
};

Destination RoutedBatch::destination_of(ShardEngine& engine, const Request& request,
                                        coordinator::Access access) {
  const object::Key& key = request.keys[0];
  if (access == coordinator::Access::read) {
    // A command that accepts any type may find a collection.
    const CommandSpec& spec = *request.spec;
    const bool reads_string = spec.group.expects_strings;
    if (spec.on_coordinator || spec.has(command_flag::kNoMandatoryKeys) ||
        !engine.shard_cluster()->prefers_replica(key, reads_string, request.quorums)) {
      access = coordinator::Access::change;
    }
  }
  return {engine.shard_cluster()->route(key, access, request.quorums),
          engine.coordinator().shard_of(key.slot)};
}

RoutedBatch::RoutedBatch(std::shared_ptr<Session> session, const Destination& to,
                         uint64_t deadline_us, uint64_t pause_us)
    : origin_(session->engine()),
      session_(std::move(session)),
      to_(to),
      deadline_us_(deadline_us),
      pause_us_(pause_us) {}

void RoutedBatch::add(const Request& request, PendingReply* place,
                      std::shared_ptr<ReplySink> sink) {
  Item& item = items_.emplace_back();
  item.place = place;
  item.sink = std::move(sink);
  item.hash = request.keys[0].hash;
  item.slot = request.keys[0].slot;
  item.db = request.keys[0].db;
  item.changes = access_of(request) == coordinator::Access::change;
  item.runs_script = runs_script(*request.spec);
  item.has_any_keys = request.spec->has(command_flag::kNoMandatoryKeys);
  for (const object::Key& key : request.keys.subspan(1)) other_slots_.push_back(key.slot);
  if (to_.node) {
    item.position = message_.size();
    message_.resize(item.position + request_bytes_max(request), boost::container::default_init);
    object::PlaceWriter out(message_.data() + item.position);
    encode_request(request, out);
    return message_.resize(static_cast<size_t>(out.end() - message_.data()));
  }
  if (run_ == nullptr) choose_run(place == nullptr);
  item.position = run_->size();
  if (place == nullptr && group_ == BatchRun::kSoleGroup) return run_->add_part(request);
  run_->add(request, group_);
}

// The limits on replies apply to a whole run, so a client with a budget and the parts of one
// request get their own. On a lone node no later request for the key waits for this one, so it must
// not be put off until the end of the turn.
void RoutedBatch::choose_run(bool has_sink) {
  auto budget = session_->limits().reply_budget();
  if (to_.shard == origin_.shard() && origin_.clustered() && budget == nullptr && !has_sink) {
    run_ = origin_.sessions().turn_batches().open(origin_, {});
    group_ = run_->add_group();
    return;
  }
  run_ = std::make_shared<BatchRun>(origin_.engine(to_.shard));
  run_->set_budget(std::move(budget));
}

// Each shard has its own link to the same shard of another node. A shard that gets the batch keeps
// no reference to it, because the batch, and perhaps the session with it, must be destroyed on the
// origin shard.
void RoutedBatch::send(std::shared_ptr<RoutedBatch> batch) {
  const auto go_on = batch->to_.node ? &call_peer : &start_run;
  if (batch->to_.shard == batch->origin_.shard()) return go_on(std::move(batch));
  runtime::Loop& there = batch->origin_.engine(batch->to_.shard).loop();
  there.post([go_on, batch = std::move(batch)]() mutable { go_on(std::move(batch)); });
}

void RoutedBatch::start_run(std::shared_ptr<RoutedBatch> batch) {
  const std::shared_ptr<BatchRun> run = std::move(batch->run_);
  const BatchRun::Group group = batch->group_;
  run->set_receiver(batch->origin_.loop());
  run->on_ended(group, [self = std::move(batch), run = run.get()] { self->on_run_ended(*run); });
  if (group == BatchRun::kSoleGroup) run->start();
}

void RoutedBatch::call_peer(std::shared_ptr<RoutedBatch> batch) {
  const std::string_view message(batch->message_.data(), batch->message_.size());
  const object::NodeId node = *batch->to_.node;
  coordinator::ShardCluster& cluster = *batch->origin_.engine(batch->to_.shard).shard_cluster();
  const bool only_reads = std::ranges::none_of(batch->items_, &Item::changes);
  const bool has_script = std::ranges::any_of(batch->items_, &Item::runs_script);
  auto done = [self = std::move(batch)](cluster::PeerCalls::Response response) mutable {
    if (self->to_.shard == self->origin_.shard()) return self->on_response(response);
    using Kept = std::expected<std::string, cluster::CallFailure>;
    Kept kept = response ? Kept(std::string(*response)) : Kept(std::unexpected(response.error()));
    runtime::Loop& origin = self->origin_.loop();
    origin.post([self = std::move(self), kept = std::move(kept)] {
      self->on_response(kept ? cluster::PeerCalls::Response(*kept)
                             : cluster::PeerCalls::Response(std::unexpected(kept.error())));
    });
  };
  // A write that is not sent has certainly not been applied.
  if (!only_reads && !cluster.seems_reachable(node)) {
    return done(std::unexpected(cluster::CallFailure::not_sent));
  }
  const bool unhealthy = only_reads && !cluster.seems_healthy(node);
  const uint64_t timeout_us = unhealthy ? kUnhealthyTimeoutUs : has_script ? kScriptUs : kTimeoutUs;
  cluster.calls().call(node, cluster::PeerService::forward_commands, message,
                       cluster::CallTimeout::while_healthy(timeout_us), std::move(done));
}

void RoutedBatch::on_run_ended(const BatchRun& run) {
  prefetch_places();
  for (size_t i = 0; i < items_.size(); ++i) replied(i, run.reply(items_[i].position));
  send_refused(&run);
}

void RoutedBatch::on_response(cluster::PeerCalls::Response response) {
  if (response) {
    prefetch_places();
    object::ByteReader in(*response);
    for (size_t i = 0; i < items_.size(); ++i) {
      const std::string_view reply = in.sized();
      if (reply.size() >= static_cast<uint64_t>(origin_.settings().large_reply_bytes)) [[unlikely]]
        log_large_reply(items_[i], reply.size());
      replied(i, in.ok() ? reply : kNoResponse);
    }
    return send_refused(nullptr);
  }
  const bool undelivered = response.error() != cluster::CallFailure::no_response;
  for (size_t i = 0; i < items_.size(); ++i) {
    const Item& item = items_[i];
    if (undelivered || (!item.changes && !item.runs_script)) {
      refused_.push_back({i, kUnreachable});
    } else {
      finish(item, item.changes ? kNoResponse : kNoResponseToScript);
    }
  }
  send_refused(nullptr);
}

// COMMANDLOG shows a large reply on the client's node, whichever node on_run_ended the request.
void RoutedBatch::log_large_reply(const Item& item, size_t bytes) {
  RequestCopies copy;
  if (!copy_request(item, nullptr, copy)) return;
  copy.seal();
  origin_.times().keep(CommandLog::large_reply, copy.request(0), &session_->client(), bytes);
}

// The PendingReplies were allocated a round trip ago, and have left the cache since.
void RoutedBatch::prefetch_places() const {
  for (const Item& item : items_) {
    if (item.place == nullptr) continue;
    storage::prefetch_lines(item.place, 1);
    storage::prefetch_lines(&item.place->done, 1);
  }
}

void RoutedBatch::replied(size_t i, std::string_view reply) {
  if (reply.starts_with(kTryAgain)) return refused_.push_back({i, reply});
  finish(items_[i], reply);
}

void RoutedBatch::finish(const Item& item, std::string_view reply) {
  const bool refused = reply.starts_with('-') && !reply.starts_with(kMayBeDone);
  WrittenSlots& written = session_->client().written;
  if (item.changes && !refused && !written.everywhere()) {
    written.note(to_.node, item.slot);
    for (const uint16_t slot : other_slots_) written.note(to_.node, slot);
    if (item.has_any_keys) written.note_everywhere();
  }
  deliver(*session_, item, reply);
}

void RoutedBatch::deliver(Session& session, const Item& item, std::string_view reply) {
  if (item.place == nullptr) return item.sink->replied(reply);
  session.router().replied({{}, item.hash, item.slot, item.db}, *item.place, reply);
}

void RoutedBatch::send_refused(const BatchRun* run) {
  if (refused_.empty()) return;
  const uint64_t now = origin_.loop().clock().monotonic_us();
  auto retry = std::make_unique<Retry>();
  retry->session = session_;
  // A series of large responses may take long in total, so progress extends the deadline.
  retry->deadline_us = refused_.size() < items_.size() ? now + kTimeoutUs : deadline_us_;
  const bool in_time = now + kResendUs <= retry->deadline_us;
  for (const auto& [i, reply] : refused_) {
    if (in_time && copy_request(items_[i], run, retry->requests)) {
      retry->items.push_back(items_[i]);
    } else {
      finish(items_[i], reply);
    }
  }
  if (retry->items.empty()) return;
  origin_.run_after(pause_us_, [retry = std::move(retry)] { send_again(*retry); });
}

// Returns false if no other node could have read the request either.
bool RoutedBatch::copy_request(const Item& item, const BatchRun* run, RequestCopies& copies) {
  if (run != nullptr) {
    copies.add(run->request(item.position));
    return true;
  }
  object::ByteReader in({message_.data() + item.position, message_.size() - item.position});
  std::vector<std::string_view> args;
  DecodedKeys keys;
  const auto request = decode_keyed_request(in, origin_, args, keys);
  if (request) copies.add(*request);
  return request.has_value();
}

void RoutedBatch::send_again(Retry& retry) {
  Session& session = *retry.session;
  ShardEngine& origin = session.engine();
  retry.requests.seal();
  std::vector<std::shared_ptr<RoutedBatch>> batches;
  const bool may_be_slow =
      origin.loop().clock().monotonic_us() + kTimeoutUs < retry.deadline_us + kUnhealthyTimeoutUs;
  for (size_t i = 0; i < retry.items.size(); ++i) {
    const Request& request = retry.requests.request(i);
    // Reads are retried at the coordinator too, so that the requests for one key stay in order.
    const auto to = destination_of(origin, request, coordinator::Access::change);
    const Item& item = retry.items[i];
    const bool abandoned =
        session.limits().exceeded() || (item.sink != nullptr && item.sink->is_abandoned());
    if (abandoned ||
        (!may_be_slow && to.node && !origin.shard_cluster()->seems_healthy(*to.node))) {
      deliver(session, item, kUnreachable);
      continue;
    }
    auto at = std::ranges::find_if(batches, [&](const auto& of) { return of->to_ == to; });
    if (at == batches.end()) {
      at = batches.insert(
          at, std::make_shared<RoutedBatch>(retry.session, to, retry.deadline_us, kResendUs));
    }
    (*at)->add(request, item.place, item.sink);
  }
  for (auto& batch : batches) send(std::move(batch));
}

}  // namespace quorate::redis
