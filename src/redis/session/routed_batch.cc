#include "redis/session/routed_batch.h"

#include <algorithm>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/redis/engine/shard_engine.h"

#include "redis/routing/peer_requests.h"
#include "redis/routing/transaction.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kResendUs = 20'000;
// For a key of which no replica seems well.
constexpr uint64_t kHopelessUs = 1'000'000;
// A script may run long, while its node is well.
constexpr uint64_t kScriptUs = 15'000'000;
constexpr size_t kPlacesAhead = 4;

constexpr std::string_view kMayBeDone = "-UNCERTAIN ";
constexpr std::string_view kNoAnswer =
    "-UNCERTAIN the coordinator of the key does not answer; the write may take effect\r\n";
constexpr std::string_view kNoAnswerToScript =
    "-UNCERTAIN the coordinator of the key does not answer; the script is not sent again\r\n";
constexpr std::string_view kUnreachable =
    "-TRYAGAIN the coordinator of the key cannot be reached\r\n";

}  // namespace

Destination RoutedBatch::destination_of(ShardEngine& engine, const Request& request,
                                        coordinator::Access access) {
  const object::Key& key = request.keys[0];
  if (access == coordinator::Access::read) {
    // A command that takes any type may meet a collection.
    const CommandSpec& spec = *request.spec;
    const bool reads_string = spec.group == "string" || spec.group == "dynamo";
    if (spec.on_coordinator || spec.has(command_flag::kNoMandatoryKeys) ||
        !engine.shard_cluster()->prefers_replica(key, reads_string, request.quorums)) {
      access = coordinator::Access::change;
    }
  }
  return {engine.shard_cluster()->route(key, access, request.quorums),
          engine.coordinator().shard_of(key.slot)};
}

void RoutedBatch::send() {
  run_->seal();
  if (to_.node) return send_to_node();
  run_->set_budget(session_->reply_budget());
  send_to_shard();
}

// Another shard that runs it keeps nothing of it: it ends, and with it perhaps the session, at
// home.
void RoutedBatch::send_to_shard() {
  runtime::Loop& there = run_->engine().loop();
  auto start = [self = shared_from_this()]() mutable {
    const std::shared_ptr<BatchRun> run = std::move(self->run_);
    runtime::Loop& home = self->home_.loop();
    run->start(home, [self = std::move(self), run = run.get()] {
      self->run_ = run->shared_from_this();
      for (size_t i = 0; i < self->items_.size(); ++i) {
        self->prefetch_place(i + kPlacesAhead);
        self->replied(i, run->reply(i));
      }
      self->send_refused();
    });
  };
  if (to_.shard == home_.shard()) return start();
  there.post(std::move(start));
}

// Every shard has its own way to the same shard of the other node.
void RoutedBatch::send_to_node() {
  if (to_.shard != home_.shard()) {
    return run_->engine().loop().post(
        [self = shared_from_this()]() mutable { ask(std::move(self)); });
  }
  ask(shared_from_this());
}

void RoutedBatch::ask(std::shared_ptr<RoutedBatch> batch) {
  const std::string_view question = batch->run_->question();
  const object::NodeId node = *batch->to_.node;
  coordinator::ShardCluster& cluster = *batch->run_->engine().shard_cluster();
  bool only_reads = true, has_script = false;
  for (size_t i = 0; i < batch->items_.size(); ++i) {
    const Request& request = batch->run_->request(i);
    only_reads = only_reads && access_of(request) == coordinator::Access::read;
    has_script = has_script || runs_script(*request.spec);
  }
  auto done = [self = std::move(batch)](cluster::PeerCalls::Answer answer) mutable {
    if (self->to_.shard == self->home_.shard()) return self->answered(answer);
    using Kept = std::expected<std::string, cluster::CallFailure>;
    Kept kept = answer ? Kept(std::string(*answer)) : Kept(std::unexpected(answer.error()));
    runtime::Loop& home = self->home_.loop();
    home.post([self = std::move(self), kept = std::move(kept)] {
      self->answered(kept ? cluster::PeerCalls::Answer(*kept)
                          : cluster::PeerCalls::Answer(std::unexpected(kept.error())));
    });
  };
  // A write that is not sent is certainly not done.
  if (!only_reads && !cluster.seems_there(node)) {
    return done(std::unexpected(cluster::CallFailure::not_sent));
  }
  const bool hopeless = only_reads && !cluster.seems_well(node);
  const uint64_t patience_us = hopeless ? kHopelessUs : has_script ? kScriptUs : kTimeoutUs;
  cluster.calls().call(node, kRequestService, question,
                       cluster::Patience::while_healthy(patience_us), std::move(done));
}

void RoutedBatch::answered(cluster::PeerCalls::Answer answer) {
  if (answer) {
    object::ByteReader in(*answer);
    for (size_t i = 0; i < items_.size(); ++i) {
      prefetch_place(i + kPlacesAhead);
      const std::string_view reply = in.sized();
      replied(i, in.ok() ? reply : kNoAnswer);
    }
    return send_refused();
  }
  const bool unseen = answer.error() != cluster::CallFailure::no_answer;
  for (size_t i = 0; i < items_.size(); ++i) {
    const Request& request = run_->request(i);
    const bool reads = access_of(request) == coordinator::Access::read;
    if (unseen || (reads && !runs_script(*request.spec))) {
      try_again(i, kUnreachable);
    } else {
      finish(i, reads ? kNoAnswerToScript : kNoAnswer);
    }
  }
  send_refused();
}

void RoutedBatch::replied(size_t i, std::string_view reply) {
  if (reply.starts_with(kTryAgain)) return try_again(i, reply);
  finish(i, reply);
}

void RoutedBatch::finish(size_t i, std::string_view reply) {
  const Request& request = run_->request(i);
  const bool refused = reply.starts_with('-') && !reply.starts_with(kMayBeDone);
  WrittenSlots& written = session_->client_.written;
  if (access_of(request) == coordinator::Access::change && !refused && !written.everywhere()) {
    for (const object::Key& key : request.keys) written.note(to_.node, key.slot);
    // A script may have changed others.
    if (request.spec->has(command_flag::kNoMandatoryKeys)) written.note_everywhere();
  }
  const Item& item = items_[i];
  if (item.place != nullptr) {
    session_->replied(request.keys[0], *item.place, reply);
  } else {
    item.sink->replied(reply);
  }
}

void RoutedBatch::try_again(size_t i, std::string_view reply) { refused_.push_back({i, reply}); }

void RoutedBatch::send_refused() {
  if (refused_.empty()) return;
  const uint64_t now = home_.loop().clock().monotonic_us();
  // Large answers that come one after the other may take long in all.
  if (refused_.size() < items_.size()) deadline_us_ = now + kTimeoutUs;
  const std::vector<Refused> refused = std::exchange(refused_, {});
  if (now + kResendUs > deadline_us_) {
    for (const auto& [item, reply] : refused) finish(item, reply);
    return;
  }
  std::vector<size_t> items;
  items.reserve(refused.size());
  for (const Refused& of : refused) items.push_back(of.item);
  home_.run_after(pause_us_, [self = shared_from_this(), items = std::move(items)] {
    self->send_again(items);
  });
}

void RoutedBatch::send_again(const std::vector<size_t>& items) {
  std::vector<std::shared_ptr<RoutedBatch>> batches;
  const bool patient =
      home_.loop().clock().monotonic_us() + kTimeoutUs < deadline_us_ + kHopelessUs;
  for (const size_t i : items) {
    const Request& request = run_->request(i);
    // The coordinator answers reads, too, and what is asked of one key stays in order.
    const auto to = destination_of(home_, request, coordinator::Access::change);
    const Item& item = items_[i];
    const bool abandoned =
        session_->over_limit_ || (item.sink != nullptr && item.sink->is_abandoned());
    if (abandoned || (!patient && to.node && !home_.shard_cluster()->seems_well(*to.node))) {
      finish(i, kUnreachable);
      continue;
    }
    auto at = std::ranges::find_if(batches, [&](const auto& of) { return of->to_ == to; });
    if (at == batches.end()) {
      at = batches.insert(at, std::make_shared<RoutedBatch>(session_, to, deadline_us_, kResendUs));
    }
    if (item.place != nullptr) {
      (*at)->add(request, *item.place);
    } else {
      (*at)->add(request, item.sink);
    }
  }
  for (const auto& batch : batches) batch->send();
}

}  // namespace quorate::redis
