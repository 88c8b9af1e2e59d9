#include "quorate/session/wait_request.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "quorate/coordinator/replication/copy_waits.h"
#include "quorate/dispatch/routing/copy_count.h"
#include "quorate/engine/shard_env.h"
#include "quorate/session/session_table.h"

namespace quorate::redis {
namespace {

using coordinator::CopyWaits;

constexpr uint64_t kUsPerMs = 1000;
constexpr uint64_t kTimeoutMsMax = uint64_t{1} << 40;  // 34 years
constexpr uint64_t kUnreachableUs = 50'000;            // the delay before a retry

}  // namespace

unsigned WaitRequest::healthy_replicas(ShardEnv& env) {
  if (!env.clustered()) return 0;
  const cluster::ClusterView& view = *env.shard_cluster()->view();
  const auto healthy = static_cast<unsigned>(view.healthy_members());
  return std::max(1U, std::min(healthy, view.quorum().replicas)) - 1;
}

void WaitRequest::start(ShardEnv& env, const SessionTable& sessions, ClientState& client,
                        int64_t wanted, uint64_t timeout_ms, Ended ended) {
  env.coroutines().start(
      std::make_unique<WaitRequest>(env, sessions, client, wanted, timeout_ms, std::move(ended)));
}

WaitRequest::WaitRequest(ShardEnv& env, const SessionTable& sessions, ClientState& client,
                         int64_t wanted, uint64_t timeout_ms, Ended ended)
    : env_(env),
      sessions_(sessions),
      client_id_(client.id),
      wanted_(wanted),
      ended_(std::move(ended)),
      written_(client.written),
      ending_(env.loop()) {
  client.unblock = unblocks_.sender();
  if (timeout_ms == 0) return;
  const uint64_t timeout_us = std::min(timeout_ms, kTimeoutMsMax) * kUsPerMs;
  deadline_us_ = env_.loop().clock().monotonic_us() + timeout_us;
  ending_.set_after(timeout_us, Ending::with_count);
}

runtime::Async<void> WaitRequest::run() {
  runtime::AsyncSet concurrent;
  concurrent.start(serve_client_unblock());
  concurrent.start(count_all());
  const Ending ending = co_await ending_;
  if (!is_connected()) co_return;
  Session& session = *sessions_.find(client_id_);
  session.client().unblock = nullptr;
  if (!are_enough(copies())) session.waited_in_vain();
  ended_(ending == Ending::with_count ? std::optional(copies()) : std::nullopt);
}

// Decides which nodes WAIT asks about which slots: normally their present leaders. For a write that
// needed no majority it asks the node that made the write, unless that node has failed and the
// connection's latest write went elsewhere. So one failure does not make every later WAIT time out.
void WaitRequest::collect() {
  const coordinator::ShardCluster& cluster = *env_.shard_cluster();
  const cluster::ClusterView& view = *cluster.view();
  object::SlotSet led_slots = written_.everywhere() ? object::SlotSet::all() : object::SlotSet();
  for (WrittenSlots::Place& place : written_.places()) {
    const std::optional<object::NodeId>& node = place.node();
    const bool has_failed = node && !cluster.seems_reachable(*node);
    if (node == WrittenSlots::kLeader || (has_failed && !written_.has_last_write(place))) {
      led_slots.add(place.slots());
    } else {
      add_parts({node, 0, place.slots()});
    }
  }
  for (cluster::ClusterView::Place place = 0; place < view.led_slots().size(); ++place) {
    Part whole{{}, 0, view.led_slots()[place], view.may_discard_writes()};
    if (place != view.self()) whole.node = view.member(place).id;
    whole.slots.keep(led_slots);
    add_parts(whole);
  }
}

void WaitRequest::add_parts(const Part& whole) {
  for (unsigned shard = 0; shard < env_.shards(); ++shard) {
    Part part{whole.node, shard, {}, whole.in_term};
    whole.slots.for_each([&](uint16_t slot) {
      if (env_.scheduler().shard_of(slot) == shard) part.slots.add(slot);
    });
    if (!part.slots.empty()) parts_.push_back(part);
  }
}

runtime::Async<void> WaitRequest::count_all() {
  for (;;) {
    parts_.clear();
    if (env_.clustered()) collect();
    const runtime::Future<bool> has_new_view(env_.loop());
    runtime::AsyncSet concurrent;
    if (parts_.empty()) concurrent.start(poll_healthy_replicas());
    for (Part& part : parts_) concurrent.start(count_copies(part, has_new_view));
    co_await has_new_view;
  }
}

// Polls one shard of one node (`part`) for the number of replicas that have the writes, and ends
// the WAIT once all of parts_ report enough. It returns without ending the WAIT if only this shard
// reports enough, or if the cluster view has changed.
runtime::Async<void> WaitRequest::count_copies(Part& part,
                                               const runtime::Future<bool>& has_new_view) {
  const Counts counts;
  for (const uint64_t version = env_.cluster().view().version();;) {
    send_request(part, counts.sender());
    const std::optional<unsigned> count = co_await counts;
    const bool has_advanced = count && (!part.responded || *count > part.copies);
    part.responded = true;
    part.copies = std::max(part.copies, count.value_or(0));
    if (!is_connected() || (all_responded() && (are_enough(copies()) || is_unblocked_))) break;
    if (are_enough(part.copies)) co_return;
    if (has_advanced) continue;
    co_await runtime::delay(env_.loop(), kUnreachableUs);
    if (is_unblocked_) break;
    if (version == env_.cluster().view().version()) continue;
    has_new_view.setter()(true);
    co_return;
  }
  end(Ending::with_count);
}

void WaitRequest::send_request(const Part& part, Counts::Sender respond) {
  CopyWaits::CountRequest request{part.slots, 0, 0, part.in_term};
  if (part.responded) {
    const uint64_t now_us = std::min(env_.loop().clock().monotonic_us(), deadline_us_);
    request.wanted = part.copies + 1;
    request.timeout_us = std::min(CopyWaits::kRequestTimeoutUs, deadline_us_ - now_us);
  }
  count_copies_at(env_, {part.node, part.shard}, request, std::move(respond));
}

// If nothing was written, WAIT waits until enough replicas are healthy.
runtime::Async<void> WaitRequest::poll_healthy_replicas() {
  while (is_connected() && !are_enough(copies())) {
    co_await runtime::delay(env_.loop(), CopyWaits::kRequestTimeoutUs / 10);
  }
  end(Ending::with_count);
}

runtime::Async<void> WaitRequest::serve_client_unblock() {
  for (;;) {
    const bool as_error = co_await unblocks_;
    is_unblocked_ = true;
    if (!as_error && !all_responded()) continue;
    end(as_error ? Ending::with_error : Ending::with_count);
    co_return;
  }
}

// The client stops counting as blocked here, although run() replies only in a later task. Otherwise
// a CLIENT UNBLOCK in between would report that it has unblocked the client.
void WaitRequest::end(Ending ending) {
  if (is_connected()) sessions_.find(client_id_)->client().unblock = nullptr;
  ending_.setter()(ending);
}

bool WaitRequest::is_connected() const { return sessions_.contains(client_id_); }

unsigned WaitRequest::copies() const {
  if (parts_.empty()) return healthy_replicas(env_);
  return std::ranges::min(parts_, {}, &Part::copies).copies;
}

}  // namespace quorate::redis
