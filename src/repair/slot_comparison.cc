#include "quorate/repair/slot_comparison.h"

#include <algorithm>
#include <string>
#include <utility>

#include "quorate/repair/slot_messages.h"
#include "quorate/runtime/join.h"
#include "quorate/runtime/log.h"
#include "quorate/storage/store/digest_scan.h"

namespace quorate::repair {
namespace {

using cluster::ClusterView;

constexpr unsigned kConcurrentSlotsMax = 8;
constexpr unsigned kAttemptsMax = 10;
constexpr uint64_t kRetryDelayUs = 50'000;
constexpr uint64_t kResponseTimeoutUs = 600'000'000;
// After each slot, the background comparison pauses for kRestPerWork times as long as the slot
// took, and for at least kRestMinUs.
constexpr uint64_t kRestPerWork = 50;
constexpr uint64_t kRestMinUs = 100'000;

enum class Message : uint8_t { sum = 1, pull = 2 };

std::string encode_comparison(Message what, const SlotClock& of, const object::ActorTable& actors) {
  return static_cast<char>(what) + encode_compare({of}, actors);
}

}  // namespace

struct SlotComparison::Run {
  std::deque<uint16_t> left;
  unsigned in_flight = 0;
  bool is_long = false;
  Report report;
  Done done;
};

void SlotComparison::Report::add(const Report& other) {
  slots += other.slots;
  keys += other.keys;
  differing += other.differing;
  left_out += other.left_out;
}

SlotComparison::SlotComparison(const RepairParts& parts, SlotPuller& puller)
    : parts_(parts),
      puller_(puller),
      next_slot_(parts.store.shape().shard),
      timer_(parts_.loop.start_timer(kRestMinUs, 0, [this] { compare_next(); })) {
  parts_.calls.serve(cluster::PeerService::compare_slot,
                     std::bind_front(&SlotComparison::serve, this));
}

void SlotComparison::compare_next() {
  const uint64_t begin = parts_.loop.clock().monotonic_us();
  const auto slot = static_cast<uint16_t>(next_slot_);
  next_slot_ += parts_.store.shape().shards;
  if (next_slot_ >= object::kSlots) next_slot_ = parts_.store.shape().shard;
  compare({slot}, [this, begin](const Report&) {
    const uint64_t took_us = parts_.loop.clock().monotonic_us() - begin;
    const uint64_t rest_us = std::max(kRestMinUs, took_us * kRestPerWork);
    timer_ = parts_.loop.start_timer(rest_us, 0, [this] { compare_next(); });
  });
}

void SlotComparison::compare(std::deque<uint16_t> slots, Done done) {
  const auto run = std::make_shared<Run>();
  run->left = std::move(slots);
  run->done = std::move(done);
  run->is_long = run->left.size() > 1;
  if (run->is_long) progress_.expect(run->left.size());
  proceed(run);
}

void SlotComparison::proceed(const std::shared_ptr<Run>& run) {
  while (run->in_flight < kConcurrentSlotsMax && !run->left.empty()) {
    const uint16_t number = run->left.front();
    run->left.pop_front();
    if (run->is_long) progress_.advance(1);
    const bool here = view_ != nullptr && view_->self_leads(number);
    if (!here || view_->preference_list(number).size() < 2) continue;
    ++run->in_flight;
    coroutines_.start(compare_slot(run, number));
  }
  if (run->in_flight != 0) return;
  total_.add(run->report);
  run->done(run->report);
}

runtime::Async<void> SlotComparison::compare_slot(std::shared_ptr<Run> run, uint16_t slot) {
  // The comparison may finish immediately, and would then re-enter the loop in proceed().
  co_await runtime::yield(parts_.loop);
  Report report{.left_out = 1};
  for (unsigned attempt = 1;; ++attempt) {
    const SlotClock of{slot, parts_.store.clocks().clock(slot)};
    const auto places = view_->preference_list(slot);
    if (view_->count_healthy(places) != places.size()) break;
    std::vector<object::NodeId> replicas;
    for (const ClusterView::Place place : places) replicas.push_back(view_->member(place).id);
    const Sums sums = co_await request_sums(of, replicas);
    if (std::ranges::all_of(sums, &std::optional<Sum>::has_value)) {
      const auto other =
          std::ranges::find_if(sums, [&](const auto& sum) { return sum != sums[0]; });
      if (other == sums.end()) {
        report = {.slots = 1, .keys = sums[0]->keys, .differing = report.differing};
        break;
      }
      spdlog::warn("Slot {} is not the same on all replicas: it has {} keys and {}", slot,
                   sums[0]->keys, (*other)->keys);
      report.differing = 1;
      co_await reconcile(of, replicas);
    }
    if (attempt == kAttemptsMax) break;
    // Compare the slot again after a delay: it has changed or was repaired, or a replica did not
    // respond.
    const runtime::Signal is_due;
    retries_.push_back(is_due.sender());
    parts_.loop.start_once(retry_timer_, kRetryDelayUs, [this] {
      for (const runtime::Signal::Sender& resume : std::exchange(retries_, {})) resume();
    });
    co_await is_due;
  }
  run->report.add(report);
  --run->in_flight;
  proceed(run);
}

runtime::Async<SlotComparison::Sums> SlotComparison::request_sums(
    const SlotClock& of, const std::vector<object::NodeId>& replicas) {
  const runtime::Join<std::optional<Sum>> sums;
  const std::string request = encode_comparison(Message::sum, of, parts_.actors);
  for (const object::NodeId& replica : replicas) {
    if (replica == view_->self_id()) {
      coroutines_.start(compute_sum(of.slot, of.clock, sums.expect()));
      continue;
    }
    parts_.calls.call(replica, cluster::PeerService::compare_slot, request,
                      cluster::CallTimeout::while_healthy(kResponseTimeoutUs),
                      [add = sums.expect()](const cluster::PeerCalls::Response& response) {
                        add(wire::decode<Sum>(response.value_or("")));
                      });
  }
  return sums.all();
}

// Computes the Sum of a slot, one portion per turn. It fails if the slot is damaged or its clock
// differs from the given one.
runtime::Async<void> SlotComparison::compute_sum(uint16_t slot, object::CausalContext clock,
                                                 Summed done) {
  storage::ShardStore& store = parts_.store;
  const runtime::Channel<runtime::Result<storage::PortionDigests>> portions;
  Sum sum;
  Cursor at;
  while (!store.damage().is_damaged(slot) && store.clocks().clock(slot) == clock) {
    while (at.db < store.shape().databases && !store.table().has_database(at.db)) ++at.db;
    if (at.db == store.shape().databases) {
      done(sum);
      co_return;
    }
    storage::DigestScan::read(store, {slot, at.db, at.hash}, storage::DigestScan::Of::shown,
                              portions.sender());
    const runtime::Result<storage::PortionDigests> portion = co_await portions;
    if (!portion || portion->damaged) break;
    for (const storage::DigestedKey& key : portion->keys) {
      sum.digest += key.digest;
      sum.keys += key.digest != 0 ? 1 : 0;
    }
    at = at.after(portion->end);
    co_await runtime::yield(parts_.loop);
  }
  done(std::nullopt);
}

// Repairs in two rounds. This node first pulls the whole slot from each other replica, and then
// each of them pulls it from this node.
runtime::Async<void> SlotComparison::reconcile(SlotClock of, std::vector<object::NodeId> replicas) {
  std::erase(replicas, view_->self_id());
  const runtime::Signal pulled;
  const auto done = [resume = pulled.sender()](const auto&) { resume(); };
  for (const object::NodeId& replica : replicas) {
    puller_.pull_all(of.slot, replica, done);
    co_await pulled;
  }
  for (const object::NodeId& replica : replicas) {
    parts_.calls.call(replica, cluster::PeerService::compare_slot,
                      encode_comparison(Message::pull, of, parts_.actors),
                      cluster::CallTimeout::while_healthy(kResponseTimeoutUs), done);
    co_await pulled;
  }
}

// The response is empty if the request is malformed or the sum cannot be computed at its clock.
void SlotComparison::serve(const object::NodeId& from, std::string_view body,
                           cluster::PeerCalls::Reply reply) {
  const Message what = body.empty() ? Message{} : static_cast<Message>(body.front());
  const auto request = wire::decode<CompareRequest>(body.substr(std::min<size_t>(1, body.size())));
  if (!request || request->slots.size() != 1) return reply({});
  const uint16_t slot = request->slots.front().slot;
  if (!parts_.store.shape().owns(slot)) return reply({});
  const auto handles = handles_of(request->actors, parts_.actors);
  const object::CausalContext clock = translated(request->slots.front().clock, handles);
  if (what == Message::pull) {
    return puller_.pull_all(slot, from, [reply](const auto&) { reply({}); });
  }
  if (!std::ranges::all_of(handles, &std::optional<object::ActorId>::has_value)) return reply({});
  coroutines_.start(compute_sum(slot, clock, [reply](const std::optional<Sum>& sum) {
    reply(sum ? wire::encode(*sum) : "");
  }));
}

}  // namespace quorate::repair
