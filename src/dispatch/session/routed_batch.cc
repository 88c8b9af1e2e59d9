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

#include "dispatch/routing/turn_batches.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kResendUs = 20'000;
// For a key of which no replica seems well.
constexpr uint64_t kHopelessUs = 1'000'000;
// A script may run long, while its node is well.
constexpr uint64_t kScriptUs = 15'000'000;

constexpr std::string_view kMayBeDone = "-UNCERTAIN ";
constexpr std::string_view kNoAnswer =
    "-UNCERTAIN the coordinator of the key does not answer; the write may take effect\r\n";
constexpr std::string_view kNoAnswerToScript =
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
    // A command that takes any type may meet a collection.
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
    : home_(session->engine()),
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
    item.position = question_.size();
    question_.resize(item.position + request_bytes_max(request), boost::container::default_init);
    object::PlaceWriter out(question_.data() + item.position);
    encode_request(request, out);
    return question_.resize(static_cast<size_t>(out.end() - question_.data()));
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
  if (to_.shard == home_.shard() && home_.clustered() && budget == nullptr && !has_sink) {
    run_ = home_.sessions().turn_batches().open(home_, {});
    group_ = run_->add_group();
    return;
  }
  run_ = std::make_shared<BatchRun>(home_.engine(to_.shard));
  run_->set_budget(std::move(budget));
}

// Every shard has its own way to the same shard of another node. A shard that gets the batch keeps
// nothing of it: it ends, and with it perhaps the session, at home.
void RoutedBatch::send(std::shared_ptr<RoutedBatch> batch) {
  const auto go_on = batch->to_.node ? &ask : &start_run;
  if (batch->to_.shard == batch->home_.shard()) return go_on(std::move(batch));
  runtime::Loop& there = batch->home_.engine(batch->to_.shard).loop();
  there.post([go_on, batch = std::move(batch)]() mutable { go_on(std::move(batch)); });
}

void RoutedBatch::start_run(std::shared_ptr<RoutedBatch> batch) {
  const std::shared_ptr<BatchRun> run = std::move(batch->run_);
  const BatchRun::Group group = batch->group_;
  run->set_receiver(batch->home_.loop());
  run->on_ended(group, [self = std::move(batch), run = run.get()] { self->ran(*run); });
  if (group == BatchRun::kSoleGroup) run->start();
}

void RoutedBatch::ask(std::shared_ptr<RoutedBatch> batch) {
  const std::string_view question(batch->question_.data(), batch->question_.size());
  const object::NodeId node = *batch->to_.node;
  coordinator::ShardCluster& cluster = *batch->home_.engine(batch->to_.shard).shard_cluster();
  const bool only_reads = std::ranges::none_of(batch->items_, &Item::changes);
  const bool has_script = std::ranges::any_of(batch->items_, &Item::runs_script);
  auto done = [self = std::move(batch)](cluster::PeerCalls::Response answer) mutable {
    if (self->to_.shard == self->home_.shard()) return self->answered(answer);
    using Kept = std::expected<std::string, cluster::CallFailure>;
    Kept kept = answer ? Kept(std::string(*answer)) : Kept(std::unexpected(answer.error()));
    runtime::Loop& home = self->home_.loop();
    home.post([self = std::move(self), kept = std::move(kept)] {
      self->answered(kept ? cluster::PeerCalls::Response(*kept)
                          : cluster::PeerCalls::Response(std::unexpected(kept.error())));
    });
  };
  // A write that is not sent is certainly not done.
  if (!only_reads && !cluster.seems_there(node)) {
    return done(std::unexpected(cluster::CallFailure::not_sent));
  }
  const bool hopeless = only_reads && !cluster.seems_healthy(node);
  const uint64_t patience_us = hopeless ? kHopelessUs : has_script ? kScriptUs : kTimeoutUs;
  cluster.calls().call(node, cluster::PeerService::forward_commands, question,
                       cluster::CallTimeout::while_healthy(patience_us), std::move(done));
}

void RoutedBatch::ran(const BatchRun& run) {
  prefetch_places();
  for (size_t i = 0; i < items_.size(); ++i) replied(i, run.reply(items_[i].position));
  send_refused(&run);
}

void RoutedBatch::answered(cluster::PeerCalls::Response answer) {
  if (answer) {
    prefetch_places();
    object::ByteReader in(*answer);
    for (size_t i = 0; i < items_.size(); ++i) {
      const std::string_view reply = in.sized();
      if (reply.size() >= static_cast<uint64_t>(home_.settings().large_reply_bytes)) [[unlikely]]
        log_large_reply(items_[i], reply.size());
      replied(i, in.ok() ? reply : kNoAnswer);
    }
    return send_refused(nullptr);
  }
  const bool unseen = answer.error() != cluster::CallFailure::no_response;
  for (size_t i = 0; i < items_.size(); ++i) {
    const Item& item = items_[i];
    if (unseen || (!item.changes && !item.runs_script)) {
      refused_.push_back({i, kUnreachable});
    } else {
      finish(item, item.changes ? kNoAnswer : kNoAnswerToScript);
    }
  }
  send_refused(nullptr);
}

// COMMANDLOG shows a large reply on the client's node, whichever node ran the request.
void RoutedBatch::log_large_reply(const Item& item, size_t bytes) {
  RequestCopies copy;
  if (!copy_request(item, nullptr, copy)) return;
  copy.seal();
  home_.times().keep(CommandLog::large_reply, copy.request(0), &session_->client(), bytes);
}

// The places of the replies were made a round trip ago, and have left the cache since.
void RoutedBatch::prefetch_places() const {
  for (const Item& item : items_) {
    if (item.place == nullptr) continue;
    __builtin_prefetch(item.place);
    __builtin_prefetch(&item.place->done);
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
  const uint64_t now = home_.loop().clock().monotonic_us();
  auto retry = std::make_unique<Retry>();
  retry->session = session_;
  // Large answers that come one after the other may take long in all.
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
  home_.run_after(pause_us_, [retry = std::move(retry)] { send_again(*retry); });
}

// Returns false if no other node could have read the request either.
bool RoutedBatch::copy_request(const Item& item, const BatchRun* run, RequestCopies& copies) {
  if (run != nullptr) {
    copies.add(run->request(item.position));
    return true;
  }
  object::ByteReader in({question_.data() + item.position, question_.size() - item.position});
  std::vector<std::string_view> args;
  DecodedKeys keys;
  const auto request = decode_keyed_request(in, home_, args, keys);
  if (request) copies.add(*request);
  return request.has_value();
}

void RoutedBatch::send_again(Retry& retry) {
  Session& session = *retry.session;
  ShardEngine& home = session.engine();
  retry.requests.seal();
  std::vector<std::shared_ptr<RoutedBatch>> batches;
  const bool patient =
      home.loop().clock().monotonic_us() + kTimeoutUs < retry.deadline_us + kHopelessUs;
  for (size_t i = 0; i < retry.items.size(); ++i) {
    const Request& request = retry.requests.request(i);
    // The coordinator answers reads, too, and what is asked of one key stays in order.
    const auto to = destination_of(home, request, coordinator::Access::change);
    const Item& item = retry.items[i];
    const bool abandoned =
        session.limits().exceeded() || (item.sink != nullptr && item.sink->is_abandoned());
    if (abandoned || (!patient && to.node && !home.shard_cluster()->seems_healthy(*to.node))) {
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
