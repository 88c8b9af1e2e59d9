#include "membership/stall_watch.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/events.h"
#include "quorate/runtime/mutants.h"
#include "quorate/runtime/probes.h"

namespace quorate::server {
namespace {

constexpr uint64_t kStallSampleUs = 100'000;
constexpr uint64_t kStallSamples = 10;
// A call gets one more sample for so many bytes, which allows for a disk of 20 MB/s.
constexpr uint64_t kBytesPerStallSample = 2'000'000;

// Whether the other replicas of some group have a quorum without this node.
bool can_take_over(const cluster::ClusterView& view) {
  const unsigned needed = std::max(view.quorum().write, view.quorum().read);
  return std::ranges::any_of(view.groups().all(), [&](const cluster::SlotGroups::Group& group) {
    const auto replicas = view.preference_list(group.first_slot);
    const auto healthy = std::ranges::count_if(replicas, [&](cluster::ClusterView::Place place) {
      return place != view.self() && view.member(place).healthy();
    });
    return view.holds(group.first_slot, view.self()) && std::cmp_greater_equal(healthy, needed);
  });
}

}  // namespace

StallWatch::StallWatch(runtime::Loop& loop, const std::vector<const runtime::DiskWaits*>& shards)
    : loop_(loop) {
  for (const runtime::DiskWaits* const shard : shards) {
    waits_.push_back({&shard->write});
    waits_.push_back({&shard->sync});
  }
}

void StallWatch::sample() {
  bool is_overdue = false;
  for (Watched& watched : waits_) {
    const uint64_t call = watched.wait->call();
    if (std::exchange(watched.call, call) != call || call == 0) watched.samples = 0;
    const uint64_t allowed = kStallSamples + watched.wait->bytes() / kBytesPerStallSample;
    is_overdue = ++watched.samples > allowed || is_overdue;
  }
  overdue_samples_ = is_overdue ? overdue_samples_ + 1 : 0;
  if (!is_overdue) postponed_until_ = 0;
}

bool StallWatch::update(const cluster::ClusterView& view) {
  if (view.alone()) {
    timer_.reset();
    overdue_samples_ = 0;
  } else if (timer_ == nullptr) {
    timer_ = loop_.start_timer(kStallSampleUs, kStallSampleUs, [this] { sample(); });
  }
  const bool is_stalled = overdue_samples_ > postponed_until_ && can_take_over(view) &&
                          !runtime::mutant(runtime::Mutant::stall_ignored);
  if (std::exchange(is_stalled_, is_stalled) == is_stalled) return false;
  if (is_stalled) {
    reach(runtime::Probe::stalled_disk_deposed);
    runtime::log_event(runtime::EventKind::damage, runtime::Severity::warning,
                       "The disk does not respond, so other nodes take over until it does");
  } else if (overdue_samples_ == 0) {
    runtime::log_event(runtime::EventKind::damage, runtime::Severity::notice,
                       "The disk responds again");
  } else {
    // Nodes that share a disk would otherwise keep stepping down for each other.
    postponed_until_ = 2 * overdue_samples_ + kStallSamples;
  }
  return true;
}

}  // namespace quorate::server
