#include "quorate/repair/slot_comparison.h"

#include <algorithm>
#include <string>
#include <utility>

#include "quorate/object/codec.h"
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

}  // namespace

struct SlotComparison::Run {
  std::deque<uint16_t> left;
  unsigned in_flight = 0;
  bool is_long = false;
  Report report;
  Done done;
};

// Computes the Sum of a slot, one portion per turn. It fails if the slot is damaged or its clock
// differs from the given one.
struct SlotComparison::SumScan : std::enable_shared_from_this<SumScan> {
  SumScan(SlotComparison& its_comparison, uint16_t its_slot, const object::CausalContext& its_clock,
          Summed its_done)
      : comparison(its_comparison), slot(its_slot), clock(its_clock), done(std::move(its_done)) {}

  void proceed() {
    storage::ShardStore& store = comparison.parts_.store;
    if (store.damage().is_damaged(slot) || store.clocks().clock(slot) != clock)
      return done(std::nullopt);
    while (at.db < store.shape().databases && !store.table().has_database(at.db)) ++at.db;
    if (at.db == store.shape().databases) return done(sum);
    storage::DigestScan::read(store, {slot, at.db, at.hash}, storage::DigestScan::Of::shown,
                              [self = shared_from_this()](const auto& portion) {
                                if (!portion || portion->damaged) return self->done(std::nullopt);
                                for (const storage::DigestedKey& key : portion->keys) {
                                  self->sum.digest += key.digest;
                                  self->sum.keys += key.digest != 0 ? 1 : 0;
                                }
                                const auto next_db = static_cast<uint16_t>(self->at.db + 1);
                                self->at = portion->end ? Cursor{self->at.db, *portion->end}
                                                        : Cursor{next_db, 0};
                                self->comparison.parts_.loop.post([self] { self->proceed(); });
                              });
  }

  SlotComparison& comparison;
  const uint16_t slot;
  const object::CausalContext clock;
  Summed done;
  Cursor at;
  Sum sum;
};

struct SlotComparison::Slot {
  std::string encode_request(Message what, const object::ActorTable& actors) const {
    return static_cast<char>(what) + encode_compare({{number, clock}}, actors);
  }

  std::shared_ptr<Run> of;
  uint16_t number = 0;
  unsigned attempts = 0;
  object::CausalContext clock;
  std::vector<object::NodeId> replicas;  // in the order of the preference list
  std::vector<std::optional<Sum>> sums;  // one for each replica
  Report report;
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
                     [this](const object::NodeId& from, std::string_view body,
                            cluster::PeerCalls::Reply reply) { serve(from, body, reply); });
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
    const auto slot = std::make_shared<Slot>();
    slot->of = run;
    slot->number = number;
    // The task is posted because it may finish immediately and re-enter this loop.
    parts_.loop.post([this, slot] { request_sums(slot); });
  }
  if (run->in_flight != 0) return;
  total_.add(run->report);
  run->done(run->report);
}

void SlotComparison::request_sums(const SlotRef& slot) {
  slot->clock = parts_.store.clocks().clock(slot->number);
  slot->replicas.clear();
  for (const ClusterView::Place place : view_->preference_list(slot->number)) {
    const ClusterView::Node& node = view_->member(place);
    if (!node.healthy()) return skip(slot);
    slot->replicas.push_back(node.id);
  }
  const runtime::Join<std::optional<Sum>> sums;
  const std::string request = slot->encode_request(Message::sum, parts_.actors);
  for (const object::NodeId& replica : slot->replicas) {
    if (replica == view_->self_id()) {
      compute_sum(slot->number, slot->clock, sums.expect());
      continue;
    }
    parts_.calls.call(replica, cluster::PeerService::compare_slot, request,
                      cluster::CallTimeout::while_healthy(kResponseTimeoutUs),
                      [add = sums.expect()](const cluster::PeerCalls::Response& response) {
                        add(wire::decode<Sum>(response.value_or("")));
                      });
  }
  sums.then([this, slot](std::vector<std::optional<Sum>> all) {
    slot->sums = std::move(all);
    compare_sums(slot);
  });
}

void SlotComparison::compute_sum(uint16_t slot, const object::CausalContext& clock, Summed done) {
  std::make_shared<SumScan>(*this, slot, clock, std::move(done))->proceed();
}

void SlotComparison::compare_sums(const SlotRef& slot) {
  const auto& sums = slot->sums;
  if (!std::ranges::all_of(sums, &std::optional<Sum>::has_value)) return retry_later(slot);
  const auto other = std::ranges::find_if(sums, [&](const auto& sum) { return sum != sums[0]; });
  if (other != sums.end()) {
    spdlog::warn("Slot {} is not the same on all replicas: it has {} keys and {}", slot->number,
                 sums[0]->keys, (*other)->keys);
    slot->report.differing = 1;
    return reconcile(slot, 0);
  }
  slot->report.slots = 1;
  slot->report.keys = sums[0]->keys;
  end(slot);
}

// Repairs in two rounds. This node first pulls the whole slot from each other replica, and then
// each of them pulls it from this node.
void SlotComparison::reconcile(const SlotRef& slot, size_t next) {
  const size_t replicas = slot->replicas.size();
  if (next == 2 * replicas) return retry_later(slot);
  const object::NodeId& replica = slot->replicas[next % replicas];
  const auto proceed = [this, slot, next](const auto&) { reconcile(slot, next + 1); };
  if (replica == view_->self_id()) return proceed(0);
  if (next < replicas) return puller_.pull_all(slot->number, replica, proceed);
  parts_.calls.call(replica, cluster::PeerService::compare_slot,
                    slot->encode_request(Message::pull, parts_.actors),
                    cluster::CallTimeout::while_healthy(kResponseTimeoutUs), proceed);
}

// Compares the slot again after a delay: it has changed or was repaired, or a replica did not
// respond.
void SlotComparison::retry_later(const SlotRef& slot) {
  if (++slot->attempts == kAttemptsMax) return skip(slot);
  retries_.push_back(slot);
  parts_.loop.start_once(retry_timer_, kRetryDelayUs, [this] {
    for (const SlotRef& due : std::exchange(retries_, {})) request_sums(due);
  });
}

void SlotComparison::skip(const SlotRef& slot) {
  slot->report.left_out = 1;
  end(slot);
}

void SlotComparison::end(const SlotRef& slot) {
  const std::shared_ptr<Run> run = slot->of;
  run->report.add(slot->report);
  --run->in_flight;
  proceed(run);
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
  compute_sum(slot, clock,
              [reply](const std::optional<Sum>& sum) { reply(sum ? wire::encode(*sum) : ""); });
}

}  // namespace quorate::repair
