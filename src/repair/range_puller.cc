#include "quorate/repair/range_puller.h"

#include <functional>

#include "repair/range_transfer.h"

namespace quorate::repair {
namespace {

constexpr unsigned kStepsAtOnce = 4;
constexpr uint64_t kPushTimeoutUs = 600'000'000;
constexpr std::string_view kPulled = "\1";

}  // namespace

RangePuller::RangePuller(const RepairParts& parts, bool enabled) : parts_(parts) {
  if (!enabled) return;
  parts.calls.serve(cluster::PeerService::ranges, std::bind_front(&RangePuller::serve, this));
}

RangePuller::~RangePuller() { parts_.store.unsubscribe(storage::StoreEvent::merge, *this); }

void RangePuller::pull(const KeyName& key, const object::NodeId& from, Done done) {
  if (pulls_.empty()) parts_.store.subscribe(storage::StoreEvent::merge, *this);
  const auto [at, is_first] = pulls_.try_emplace(key);
  at->second.queued.push_back({from, std::move(done)});
  if (is_first) begin_transfer(at->first);
}

void RangePuller::push(const KeyName& key, const object::NodeId& to,
                       std::move_only_function<void(bool)> done) {
  parts_.calls.call(to, cluster::PeerService::ranges, wire::encode(RangeRequest{key}),
                    cluster::CallTimeout::while_healthy(kPushTimeoutUs),
                    [done = std::move(done)](cluster::PeerCalls::Response response) mutable {
                      done(response && *response == kPulled);
                    });
}

void RangePuller::serve(const object::NodeId& from, std::string_view body,
                        cluster::PeerCalls::Reply reply) {
  const auto request = wire::decode<RangeRequest>(body);
  const storage::StoreShape& shape = parts_.store.shape();
  const bool is_here =
      request && request->key.db < shape.databases && shape.owns(request->key.slot);
  if (!is_here) return reply({});
  pull(request->key, from,
       [reply](const auto& seen) { reply(seen ? kPulled : std::string_view()); });
}

// One transfer serves all queued pulls that have the same source as the first.
void RangePuller::begin_transfer(const KeyName& id) {
  Pulls& pulls = pulls_.at(id);
  const object::NodeId from = pulls.queued.front().from;
  for (Waiter& waiter : std::exchange(pulls.queued, {})) {
    (waiter.from == from ? pulls.served : pulls.queued).push_back(std::move(waiter));
  }
  pulls.transfer = std::make_shared<RangeTransfer>(parts_, id, from);
  ready_.push_back(id);
  parts_.loop.post([this] { take_steps(); });
}

void RangePuller::take_steps() {
  while (steps_ < kStepsAtOnce * parts_.window_factor() && !ready_.empty()) {
    const KeyName id = std::move(ready_.front());
    ready_.pop_front();
    ++steps_;
    pulls_.at(id).transfer->step([this, id](const runtime::Result<bool>& complete) {
      --steps_;
      parts_.loop.post([this] { take_steps(); });
      if (!complete) return end_transfer(id, std::unexpected(complete.error()));
      if (*complete) {
        end_transfer(id, {});
      } else {
        ready_.push_back(id);
      }
    });
  }
}

void RangePuller::end_transfer(const KeyName& id, const runtime::Status& status) {
  Pulls& pulls = pulls_.at(id);
  std::vector<Waiter> served = std::exchange(pulls.served, {});
  const auto seen = status
                        ? runtime::Result<object::CausalContext>(pulls.transfer->source_context())
                        : std::unexpected(status.error());
  if (!pulls.queued.empty()) {
    begin_transfer(id);
  } else if (pulls_.erase(id); pulls_.empty()) {
    parts_.store.unsubscribe(storage::StoreEvent::merge, *this);
  }
  for (Waiter& waiter : served) waiter.done(seen);
}

void RangePuller::will_apply(const object::Change& change) {
  if (object::is_flush(change.kind)) return;
  const auto at = pulls_.find(KeyName::of(change));
  if (at != pulls_.end()) at->second.transfer->will_apply(change);
}

void RangePuller::will_drop(const object::Key& key) {
  for (const auto& [id, pulls] : pulls_) pulls.transfer->will_drop(key);
}

}  // namespace quorate::repair
