#include "quorate/dispatch/session/wait_request.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "quorate/coordinator/replication/copy_waits.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/session/session_table.h"

namespace quorate::redis {
namespace {

using coordinator::CopyWaits;

constexpr uint64_t kUsPerMs = 1000;
constexpr uint64_t kTimeoutMsMax = uint64_t{1} << 40;  // 34 years
constexpr uint64_t kUnreachableUs = 200'000;           // the delay before a retry

}  // namespace

unsigned WaitRequest::healthy_replicas(ShardEngine& engine) {
  if (!engine.clustered()) return 0;
  const cluster::ClusterView& view = *engine.shard_cluster()->view();
  const auto healthy = static_cast<unsigned>(view.healthy_members());
  return std::max(1U, std::min(healthy, view.quorum().replicas)) - 1;
}

void WaitRequest::start(ShardEngine& engine, ClientState& client, int64_t wanted,
                        uint64_t timeout_ms, Ended ended) {
  engine.coroutines().start(
      std::make_unique<WaitRequest>(engine, client, wanted, timeout_ms, std::move(ended)));
}

WaitRequest::WaitRequest(ShardEngine& engine, ClientState& client, int64_t wanted,
                         uint64_t timeout_ms, Ended ended)
    : engine_(engine),
      client_id_(client.id),
      wanted_(wanted),
      ended_(std::move(ended)),
      ending_(engine.loop()) {
  client.unblock = unblocks_.sender();
  if (engine.clustered()) collect(client.written);
  if (timeout_ms == 0) return;
  const uint64_t timeout_us = std::min(timeout_ms, kTimeoutMsMax) * kUsPerMs;
  deadline_us_ = engine_.loop().clock().monotonic_us() + timeout_us;
  ending_.set_after(timeout_us, Ending::with_count);
}

runtime::Async<bool> WaitRequest::run() {
  runtime::AsyncSet concurrent;
  concurrent.start(serve_client_unblock());
  if (parts_.empty()) concurrent.start(poll_healthy_replicas());
  for (Part& part : parts_) concurrent.start(count_copies(part));
  const Ending ending = co_await ending_;
  if (!is_connected()) co_return false;
  Session& session = *engine_.sessions().find(client_id_);
  session.client().unblock = nullptr;
  if (!are_enough(copies())) session.waited_in_vain();
  ended_(ending == Ending::with_count ? std::optional(copies()) : std::nullopt);
  co_return true;
}

void WaitRequest::collect(const WrittenSlots& written) {
  WrittenSlots all = written;
  const cluster::ClusterView& view = *engine_.shard_cluster()->view();
  for (unsigned number = 0; written.everywhere() && number < object::kSlots; ++number) {
    const auto slot = static_cast<uint16_t>(number);
    const auto place = view.coordinator(slot);
    if (place == cluster::ClusterView::kNobody) continue;
    const bool own = place == view.self();
    all.note(own ? std::nullopt : std::optional(view.member(place).id), slot);
  }
  const auto shards = static_cast<unsigned>(engine_.shards());
  for (WrittenSlots::Place& place : all.places()) {
    const object::SlotSet& slots = place.slots();
    for (unsigned shard = 0; shard < shards; ++shard) {
      Part part{place.node(), shard, {}};
      for (unsigned slot = shard; slot < object::kSlots; slot += shards) {
        const auto number = static_cast<uint16_t>(slot);
        if (slots.contains(number)) part.slots.add(number);
      }
      if (!part.slots.empty()) parts_.push_back(part);
    }
  }
}

// Ends the request, unless this part has enough copies before the others.
runtime::Async<bool> WaitRequest::count_copies(Part& part) {
  const Counts counts;
  for (;;) {
    send_request(part, counts.sender());
    const std::optional<unsigned> count = co_await counts;
    part.responded = true;
    part.copies = std::max(part.copies, count.value_or(0));
    if (!is_connected() || (all_responded() && (are_enough(copies()) || is_unblocked_))) break;
    if (are_enough(part.copies)) co_return true;
    if (count) continue;
    runtime::Async<bool> pause = runtime::delay(engine_.loop(), kUnreachableUs);
    co_await pause;
    if (is_unblocked_) break;
  }
  end(Ending::with_count);
  co_return true;
}

void WaitRequest::send_request(const Part& part, Counts::Sender respond) {
  CopyWaits::CountRequest request{part.slots, 0, 0};
  if (part.responded) {
    const uint64_t now_us = std::min(engine_.loop().clock().monotonic_us(), deadline_us_);
    request.wanted = part.copies + 1;
    request.timeout_us = std::min(CopyWaits::kRequestTimeoutUs, deadline_us_ - now_us);
  }
  const auto post_back = [&origin = engine_.loop(),
                          respond = std::move(respond)](std::optional<unsigned> copies) {
    origin.post(std::bind_front(respond, copies));
  };
  const auto work = [request, node = part.node, post_back](ShardEngine& engine) {
    CopyWaits& waits = engine.shard_cluster()->copy_waits();
    if (node) {
      waits.count_at(*node, request, post_back);
    } else {
      waits.count(request, post_back);
    }
  };
  if (part.shard == engine_.shard()) return work(engine_);
  engine_.engine(part.shard).post(work);
}

// If nothing was written, WAIT waits until enough replicas are healthy.
runtime::Async<bool> WaitRequest::poll_healthy_replicas() {
  while (is_connected() && !are_enough(copies())) {
    runtime::Async<bool> pause = runtime::delay(engine_.loop(), CopyWaits::kRequestTimeoutUs / 10);
    co_await pause;
  }
  end(Ending::with_count);
  co_return true;
}

runtime::Async<bool> WaitRequest::serve_client_unblock() {
  for (;;) {
    const bool as_error = co_await unblocks_;
    is_unblocked_ = true;
    if (!as_error && !all_responded()) continue;
    end(as_error ? Ending::with_error : Ending::with_count);
    co_return true;
  }
}

// run() replies in a later task, but CLIENT UNBLOCK must see at once that the client does not wait.
void WaitRequest::end(Ending ending) {
  if (is_connected()) engine_.sessions().find(client_id_)->client().unblock = nullptr;
  ending_.setter()(ending);
}

bool WaitRequest::is_connected() const { return engine_.sessions().contains(client_id_); }

unsigned WaitRequest::copies() const {
  if (parts_.empty()) return healthy_replicas(engine_);
  return std::ranges::min(parts_, {}, &Part::copies).copies;
}

}  // namespace quorate::redis
