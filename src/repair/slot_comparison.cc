#include "quorate/repair/slot_comparison.h"

#include <algorithm>
#include <spdlog/spdlog.h>
#include <string>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/repair/slot_messages.h"
#include "quorate/storage/store/digest_scan.h"

namespace quorate::repair {
namespace {

using cluster::ClusterView;

constexpr unsigned kAtATime = 8;
constexpr unsigned kAttemptsMax = 10;
constexpr uint64_t kLookAgainUs = 50'000;
constexpr uint64_t kResponseTimeoutUs = 600'000'000;
// In the background: so much of the time is spent, and no more slots than that a second.
constexpr uint64_t kRestPerWork = 50;
constexpr uint64_t kRestMinUs = 100'000;

enum class Message : uint8_t { sum = 1, pull = 2 };

}  // namespace

struct SlotComparison::Run {
  std::deque<uint16_t> left;
  unsigned under_way = 0;
  bool is_long = false;
  Report report;
  Done done;
};

// What a slot shows, added up a stretch a turn.
struct SlotComparison::Adding : std::enable_shared_from_this<Adding> {
  Adding(SlotComparison& its_comparison, uint16_t its_slot, const object::CausalContext& its_clock,
         Summed its_done)
      : comparison(its_comparison), slot(its_slot), clock(its_clock), done(std::move(its_done)) {}

  void go_on() {
    storage::ShardStore& store = comparison.parts_.store;
    if (store.is_damaged(slot) || store.clocks().clock(slot) != clock) return done(std::nullopt);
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
                                self->comparison.parts_.loop.post([self] { self->go_on(); });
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
  std::string question(Message what, const object::ActorTable& actors) const {
    return static_cast<char>(what) + encode_compare({{number, clock}}, actors);
  }

  std::shared_ptr<Run> of;
  uint16_t number = 0;
  unsigned attempts = 0;
  object::CausalContext clock;
  std::vector<object::NodeId> replicas;  // as preferred
  std::vector<std::optional<Sum>> sums;  // theirs
  size_t missing = 0;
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
  go_on(run);
}

void SlotComparison::go_on(const std::shared_ptr<Run>& run) {
  while (run->under_way < kAtATime && !run->left.empty()) {
    const uint16_t number = run->left.front();
    run->left.pop_front();
    if (run->is_long) progress_.advance(1);
    const bool here = view_ != nullptr && view_->self_coordinates(number);
    if (!here || view_->preference_list(number).size() < 2) continue;
    ++run->under_way;
    const auto slot = std::make_shared<Slot>();
    slot->of = run;
    slot->number = number;
    // Never at once, or the loop would begin within itself.
    parts_.loop.post([this, slot] { look(slot); });
  }
  if (run->under_way != 0) return;
  total_.add(run->report);
  run->done(run->report);
}

void SlotComparison::look(const SlotRef& slot) {
  slot->clock = parts_.store.clocks().clock(slot->number);
  slot->replicas.clear();
  for (const ClusterView::Place place : view_->preference_list(slot->number)) {
    const ClusterView::Node& node = view_->member(place);
    if (!node.healthy()) return leave_out(slot);
    slot->replicas.push_back(node.id);
  }
  slot->sums.assign(slot->replicas.size(), std::nullopt);
  slot->missing = slot->replicas.size();
  const std::string question = slot->question(Message::sum, parts_.actors);
  for (size_t i = 0; i < slot->replicas.size(); ++i) {
    auto summed = [this, slot, i](const std::optional<Sum>& sum) {
      slot->sums[i] = sum;
      if (--slot->missing == 0) judge(slot);
    };
    if (slot->replicas[i] == view_->self_id()) {
      add_up(slot->number, slot->clock, std::move(summed));
      continue;
    }
    parts_.calls.call(slot->replicas[i], cluster::PeerService::compare_slot, question,
                      cluster::CallTimeout::while_healthy(kResponseTimeoutUs),
                      [summed = std::move(summed)](const cluster::PeerCalls::Response& answer) {
                        object::ByteReader in(answer ? *answer : std::string_view());
                        const Sum sum{in.fixed64(), in.varint()};
                        summed(in.finished() ? std::optional(sum) : std::nullopt);
                      });
  }
}

void SlotComparison::add_up(uint16_t slot, const object::CausalContext& clock, Summed done) {
  std::make_shared<Adding>(*this, slot, clock, std::move(done))->go_on();
}

void SlotComparison::judge(const SlotRef& slot) {
  const auto& sums = slot->sums;
  if (!std::ranges::all_of(sums, &std::optional<Sum>::has_value)) return look_again(slot);
  const auto other = std::ranges::find_if(sums, [&](const auto& sum) { return sum != sums[0]; });
  if (other != sums.end()) {
    spdlog::warn("Slot {} is not the same on all replicas: it has {} keys and {}", slot->number,
                 sums[0]->keys, (*other)->keys);
    slot->report.differing = 1;
    return bring_together(slot, 0);
  }
  slot->report.slots = 1;
  slot->report.keys = sums[0]->keys;
  end(slot);
}

// First all that others have comes here, then what is here goes to them.
void SlotComparison::bring_together(const SlotRef& slot, size_t next) {
  const size_t replicas = slot->replicas.size();
  if (next == 2 * replicas) return look_again(slot);
  const object::NodeId& replica = slot->replicas[next % replicas];
  const auto go_on = [this, slot, next](const auto&) { bring_together(slot, next + 1); };
  if (replica == view_->self_id()) return go_on(0);
  if (next < replicas) return puller_.pull_all(slot->number, replica, go_on);
  parts_.calls.call(replica, cluster::PeerService::compare_slot,
                    slot->question(Message::pull, parts_.actors),
                    cluster::CallTimeout::while_healthy(kResponseTimeoutUs), go_on);
}

// It has changed meanwhile, here or there, or somebody did not answer.
void SlotComparison::look_again(const SlotRef& slot) {
  if (++slot->attempts == kAttemptsMax) return leave_out(slot);
  later_.push_back(slot);
  if (look_again_ != nullptr) return;
  look_again_ = parts_.loop.start_timer(kLookAgainUs, 0, [this] {
    const auto timer = std::move(look_again_);
    for (const SlotRef& due : std::exchange(later_, {})) look(due);
  });
}

void SlotComparison::leave_out(const SlotRef& slot) {
  slot->report.left_out = 1;
  end(slot);
}

void SlotComparison::end(const SlotRef& slot) {
  const std::shared_ptr<Run> run = slot->of;
  run->report.add(slot->report);
  --run->under_way;
  go_on(run);
}

// What is malformed, or cannot be told at this clock, gets an empty answer.
void SlotComparison::serve(const object::NodeId& from, std::string_view body,
                           cluster::PeerCalls::Reply reply) {
  const Message what = body.empty() ? Message{} : static_cast<Message>(body.front());
  const auto question = decode_compare(body.substr(std::min<size_t>(1, body.size())));
  if (!question || question->slots.size() != 1) return reply({});
  const uint16_t slot = question->slots.front().slot;
  if (!parts_.store.shape().owns(slot)) return reply({});
  const auto handles = handles_of(question->actors, parts_.actors);
  const object::CausalContext clock = translated(question->slots.front().clock, handles);
  if (what == Message::pull) {
    return puller_.pull_all(slot, from, [reply](const auto&) { reply({}); });
  }
  if (!std::ranges::all_of(handles, &std::optional<object::ActorId>::has_value)) return reply({});
  add_up(slot, clock, [reply](const std::optional<Sum>& sum) {
    std::string answer;
    object::ByteWriter out(answer);
    if (sum) out.fixed64(sum->digest);
    if (sum) out.varint(sum->keys);
    reply(answer);
  });
}

}  // namespace quorate::repair
