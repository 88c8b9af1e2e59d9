#include "coordinator/reads/eviction_requests.h"

#include <algorithm>
#include <utility>

#include "quorate/cluster/data_format.h"
#include "quorate/runtime/join.h"
#include "quorate/storage/store/removal/key_pools.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::coordinator {
namespace {

using storage::EvictionOutcome;

constexpr uint64_t kEvictionTimeoutUs = 3'000'000;
// A failed request counts as pending for this long. Otherwise the replica would repeat it at once.
constexpr uint64_t kEvictionRetryUs = 10'000;

}  // namespace

struct EvictionRequests::Victim {
  wire::KeyName key;
  storage::EvictionReason reason = {};
  storage::KeyUse use;
  void fields(this auto& self, auto& io) {
    io(self.key, self.reason, self.use.count, self.use.idle_s);
  }
};

struct EvictionRequests::Outcome : storage::EvictionResponse {
  void fields(this auto& self, auto& io) { io(self.outcome, self.use.count, self.use.idle_s); }
};

struct EvictionRequests::Victims : wire::List<Victim> {
  static constexpr auto kService = cluster::PeerService::eviction_request;
  using Response = wire::List<Outcome>;  // in the order of the victims
};

EvictionRequests::EvictionRequests(cluster::PeerCalls& calls, ShardScheduler& scheduler,
                                   const CatchUp& catch_up)
    : calls_(calls), scheduler_(scheduler), store_(scheduler.store()), catch_up_(catch_up) {
  calls_.serve<Victims>(
      [this](const object::NodeId&, const Victims& victims, auto reply) { serve(victims, reply); });
}

EvictionRequests::~EvictionRequests() { store_.removals().set_requester(nullptr); }

void EvictionRequests::set_view(std::shared_ptr<const cluster::ClusterView> view) {
  view_ = std::move(view);
  const bool can_ask = !view_->alone() && view_->data_format() >= cluster::kSharedCacheFormat;
  store_.removals().set_requester(can_ask ? this : nullptr);
}

// ---- the replica

// Whether this follower may ask the slot's leader to evict a key. Both must be healthy, and this
// node must have caught up, because the removals that it still lacks will free memory.
bool EvictionRequests::may_request(uint16_t slot) const {
  const cluster::ClusterView::Place place = view_->leader(slot);
  if (place == view_->self() || place == cluster::ClusterView::kNobody) return false;
  return view_->member(place).healthy() && view_->self_is_alive() && !catch_up_.behind() &&
         std::ranges::contains(view_->preference_list(slot), view_->self());
}

void EvictionRequests::request(storage::EvictionRequest request) {
  const object::NodeId& to = view_->member(view_->leader(request.slot)).id;
  const storage::Entry* const entry = store_.find(request.key());
  unsent_[to].push_back({std::move(request), entry == nullptr ? 0 : entry->hlc()});
}

void EvictionRequests::end_turn() {
  if (!evicted_.empty()) end_removed();
  if (unsent_.empty()) return;
  for (auto& [to, batch] : std::exchange(unsent_, {})) send(to, std::move(batch));
}

void EvictionRequests::send(const object::NodeId& to, Batch batch) {
  Victims victims;
  for (const auto& [request, written, deadline_us] : batch) {
    victims.elements.push_back({wire::KeyName::of(request.key()), request.reason, request.use});
  }
  calls_.call(to, victims, cluster::CallTimeout::while_healthy(kEvictionTimeoutUs),
              [this, batch = std::move(batch)](const auto& response) mutable {
                receive(batch, response.value_or(Victims::Response()).elements);
              });
}

// Handles the leader's outcomes. A key for which the response has no outcome counts as failed.
void EvictionRequests::receive(Batch& batch, std::span<const Outcome> outcomes) {
  const uint64_t now_us = scheduler_.loop().clock().monotonic_us();
  for (size_t i = 0; i < batch.size(); ++i) {
    Open& open = batch[i];
    const Outcome response = i < outcomes.size() ? outcomes[i] : Outcome();
    if (response.outcome == EvictionOutcome::vetoed) {
      store_.pools().end_request(open.request, response);
    } else if (response.outcome == EvictionOutcome::evicted) {
      open.deadline_us = now_us + kEvictionTimeoutUs;
      evicted_.push_back(std::move(open));
    } else {
      failed_.push_back(std::move(open));
    }
  }
  end_removed();
  if (failed_.empty()) return;
  scheduler_.loop().start_once(retry_, kEvictionRetryUs, [this] {
    for (const Open& open : std::exchange(failed_, {}))
      store_.pools().end_request(open.request, {});
  });
}

// Completes, in order, the requests whose keys are gone or rewritten here, or whose deadline has
// passed. A removal can be applied long after the response, if it waits for memory or a disk read.
void EvictionRequests::end_removed() {
  const uint64_t now_us = scheduler_.loop().clock().monotonic_us();
  for (; !evicted_.empty(); evicted_.pop_front()) {
    const Open& open = evicted_.front();
    const storage::Entry* const entry = store_.find(open.request.key());
    const bool remains = storage::is_visible(entry) && entry->hlc() == open.written;
    if (remains && now_us < open.deadline_us) return;
    store_.pools().end_request(open.request, {EvictionOutcome::evicted});
  }
}

// ---- the leader

void EvictionRequests::serve(const Victims& victims, cluster::Responder<Victims::Response> reply) {
  const storage::StoreShape& shape = store_.shape();
  const auto outcomes = std::make_shared<std::vector<Outcome>>();
  const runtime::Join<> loads;
  for (const auto& [name, reason, use] : victims.elements) {
    const object::Key key = name.key(shape.hash_seed);
    if (key.db >= shape.databases || !shape.owns(key.slot)) break;
    const size_t index = outcomes->size();
    if (!store_.needs_load(key)) {
      outcomes->push_back({store_.pools().serve_request(key, reason, use)});
      continue;
    }
    outcomes->emplace_back();
    storage::EvictionRequest cold{std::string(key.name), key.hash, key.slot, key.db, reason, use};
    store_.load(key, [this, outcomes, index, cold = std::move(cold),
                      loaded = loads.expect()](const runtime::Status&) {
      (*outcomes)[index] = {store_.pools().serve_request(cold.key(), cold.reason, cold.use)};
      loaded();
    });
  }
  loads.then([this, outcomes, reply] {
    scheduler_.after_turn(scheduler_.loop(), [outcomes, reply] { reply({std::move(*outcomes)}); });
  });
}

}  // namespace quorate::coordinator
