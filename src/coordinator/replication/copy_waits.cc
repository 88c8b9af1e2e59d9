#include "quorate/coordinator/replication/copy_waits.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace quorate::coordinator {
namespace {

constexpr uint64_t kResponseTimeoutUs = 2'000'000;  // added to the request's own timeout

}  // namespace

CopyWaits::CopyWaits(runtime::Loop& loop, cluster::PeerCalls& calls, Replicator& replicator)
    : loop_(loop), calls_(calls), replicator_(replicator) {
  calls_.serve<CountRequest>(
      [this](const object::NodeId&, const CountRequest& request, auto reply) {
        count(request, [reply](unsigned copies) { reply(static_cast<uint8_t>(copies)); });
      });
  replicator_.on_acknowledged([this](uint64_t first, uint64_t end) { wake_waiters(first, end); });
}

CopyWaits::~CopyWaits() { replicator_.on_acknowledged(nullptr); }

bool CopyWaits::reached(const Needs& needs, uint64_t turn) const {
  return replicator_.write_quorum().is_committed({needs.data(), needs.size()}, turn);
}

void CopyWaits::wait(Needs needs, uint64_t turn, uint64_t timeout_us, Done done) {
  if (reached(needs, turn)) return done(true);
  replicator_.hurry_copies();
  const auto at = waiters_.emplace(turn, Waiter{std::move(needs), std::move(done), nullptr});
  at->second.timer = loop_.start_timer(timeout_us, 0, [this, at] {
    Waiter waiter = std::move(at->second);  // keeps the running timer alive
    waiters_.erase(at);
    waiter.done(false);
  });
}

// Completes the waits for the log entries in [first, end) that now have enough copies.
void CopyWaits::wake_waiters(uint64_t first, uint64_t end) {
  std::vector<Done> reached_now;
  const auto last = waiters_.lower_bound(end);
  for (auto at = waiters_.lower_bound(first); at != last;) {
    if (reached(at->second.needs, at->first)) {
      reached_now.push_back(std::move(at->second.done));
      at = waiters_.erase(at);
    } else {
      ++at;
    }
  }
  for (Done& done : reached_now) done(true);
}

// ---- WAIT

// Waits for copies of the last log entry only, because replicas acknowledge entries in order.
void CopyWaits::count(const CountRequest& request, Counted done) {
  const uint64_t turn = replicator_.write_quorum().last_turn();
  Needs needs;
  for (const uint16_t slot : replicator_.one_of_each_group(request.slots)) {
    needs.push_back({slot, request.wanted});
  }
  wait(needs, turn, request.timeout_us,
       [this, needs, turn, in_term = request.in_term, done = std::move(done)](bool) mutable {
         unsigned least = UINT8_MAX;
         for (const Need& need : needs)
           least = std::min(least, replicator_.live_copies(need.slot, turn, in_term));
         done(least);
       });
}

void CopyWaits::count_at(const object::NodeId& node, const CountRequest& request, Responded done) {
  calls_.call(node, request,
              cluster::CallTimeout::while_healthy(request.timeout_us + kResponseTimeoutUs),
              [done = std::move(done)](cluster::CallResult<uint8_t> copies) mutable {
                done(copies ? std::optional(*copies) : std::nullopt);
              });
}

}  // namespace quorate::coordinator
