#include "simulator/fault_schedule.h"

#include <algorithm>
#include <cerrno>
#include <numeric>
#include <utility>

#include "quorate/runtime/log.h"

namespace quorate::sim {

FaultSchedule::FaultSchedule(SimCluster& cluster, runtime::Random& random, std::string key)
    : cluster_(cluster), random_(random), key_(std::move(key)) {
  add(below(2 * kSecond), "the faults begin", [] {});
  last_us_ = cluster_.world().now_us();
}

void FaultSchedule::step() {
  if (actions_.empty()) plan_fault();
  const uint64_t now_us = cluster_.world().now_us();
  if (now_us < last_us_ + actions_.back().delay_us) return;
  last_us_ = now_us;
  const Action action = std::move(actions_.back());
  actions_.pop_back();
  action.run();
}

void FaultSchedule::finish() {
  for (; !actions_.empty(); actions_.pop_back()) {
    if (restores_) cluster_.world().run_for(actions_.back().delay_us);
    actions_.back().run();
  }
}

void FaultSchedule::add(uint64_t delay_us, std::string what, std::function<void()> run) {
  auto logged = [this, what = std::move(what), run = std::move(run)] {
    spdlog::info("At {} us: {}", cluster_.world().now_us(), what);
    run();
  };
  actions_.insert(actions_.begin(), {delay_us, std::move(logged)});
}

bool FaultSchedule::is_member(unsigned node) {
  return cluster_.has_started(node) && !cluster_.left(node);
}

unsigned FaultSchedule::choose_victim() {
  for (;;) {
    const auto any = static_cast<unsigned>(below(cluster_.size()));
    if (!is_member(any)) continue;
    const bool knows_leader = cluster_.node(any).view() != nullptr && cluster_.joined(any);
    const unsigned victim = below(4) == 0 || !knows_leader ? any : cluster_.leader_of(any, key_);
    if (is_member(victim)) return victim;
  }
}

void FaultSchedule::plan_fault() {
  const unsigned victim = choose_victim();
  // Many faults end just when the others notice them.
  const uint64_t duration_us = below(3) == 0 ? 600 * kMs + below(600 * kMs) : below(4 * kSecond);
  const uint64_t kind = below(6);
  if (restores_ && !copies_.contains(victim)) {
    copies_[victim] = cluster_.node(victim).snapshot();
  } else if (restores_ && below(2) == 0) {
    return plan_restore(victim, duration_us);
  }
  if (forgetful_max_ != 0 && below(3) != 0) {
    plan_disk_fault(victim, duration_us);
  } else if (fills_disks_ && below(4) != 0) {
    SimFileSystem& disk = cluster_.node(victim).disk();
    add(0, fmt::format("the disk of node {} is full", victim),
        [&disk] { disk.fail_next(FileOperation::write, ENOSPC, UINT32_MAX, 0, "journal"); });
    add(duration_us, "the disk has room", [&disk] { disk.heal(); });
  } else if (on_blackout_ && below(2) == 0) {
    plan_blackout();
  } else if (kind == 0) {
    add(0, fmt::format("node {} pauses for {} us", victim, duration_us),
        [=, this] { cluster_.pause(victim, duration_us); });
    add(duration_us, "the pause ends", [] {});
  } else if (kind <= 2) {
    plan_crash(victim, duration_us, kind == 2);
  } else {
    plan_cut(victim, duration_us);
  }
  add(below(below(3) == 0 ? 300 * kMs : 3 * kSecond), "the next fault is due", [] {});
}

void FaultSchedule::set_links(unsigned victim, const std::vector<unsigned>& others, bool outgoing,
                              bool incoming) {
  for (const unsigned other : others) {
    outgoing ? cluster_.unblock(victim, other) : cluster_.block(victim, other);
    incoming ? cluster_.unblock(other, victim) : cluster_.block(other, victim);
  }
}

void FaultSchedule::plan_crash(unsigned victim, uint64_t duration_us, bool loses_packets) {
  std::vector<unsigned> others;
  for (unsigned node = 0; node < cluster_.size() && loses_packets; ++node) {
    if (node != victim && below(4) != 0) others.push_back(node);
  }
  const bool loses_power =
      cluster_.options().policy == storage::SyncPolicy::always && below(2) == 0;
  add(0, fmt::format("what node {} sends to [{}] is lost", victim, fmt::join(others, " ")),
      [=, this] { set_links(victim, others, false, true); });
  add(below(50 * kMs), fmt::format("node {} crashes", victim), [=, this] {
    if (cluster_.node(victim).running()) {
      loses_power ? cluster_.node(victim).lose_power() : cluster_.crash(victim);
    }
    for (const unsigned other : others) cluster_.cut(victim, other);
    set_links(victim, others, true, true);
  });
  plan_start(victim, duration_us);
}

void FaultSchedule::plan_start(unsigned victim, uint64_t delay_us) {
  add(delay_us, fmt::format("node {} starts", victim), [=, this] {
    if (cluster_.node(victim).running() || !is_member(victim)) return;
    cluster_.node(victim).disk().heal();
    cluster_.start(victim);
  });
}

// A disk that hangs or fails leaves more unsynced writes, so a power cut often follows.
void FaultSchedule::plan_disk_fault(unsigned victim, uint64_t duration_us) {
  SimNode& node = cluster_.node(victim);
  const uint64_t trouble = below(6);
  if (trouble < 3) {
    add(0,
        fmt::format("the disk of node {} has trouble {} for {} us", victim, trouble, duration_us),
        [=, &node] {
          if (!node.running()) return;
          if (trouble == 0) node.hang_syncs(duration_us);
          if (trouble == 1) node.hang_writes(duration_us);
          if (trouble == 2) node.disk().fail_next(FileOperation::sync_data, EIO, 1, 0, "journal");
        });
    if (below(2) == 0) return add(duration_us, "the trouble ends", [&node] { node.disk().heal(); });
  }
  const uint64_t loss = below(5);
  add(trouble < 3 ? below(duration_us + 1) : 0,
      fmt::format("node {} stops with loss {}, unless too many would forget", victim, loss),
      [=, this, &node] {
        node.disk().heal();
        if (!may_forget(victim)) return;
        if (node.running()) cluster_.crash(victim);
        if (loss < 3 || below(2) == 0) node.lose_power();
        if (loss == 3 && node.view()->may_discard_writes()) flip_journal_bit(victim);
        if (loss == 4) flip_row_bit(victim);
      });
  plan_start(victim, below(2) == 0 ? duration_us : below(200 * kMs));
}

// Damaged rows count until a scrub has found them, and they have been fetched again.
bool FaultSchedule::may_forget(unsigned victim) {
  std::erase_if(forgetful_, [this](unsigned node) { return cluster_.node(node).has_recovered(); });
  if (!forgetful_.contains(victim) && forgetful_.size() == forgetful_max_) return false;
  forgetful_.insert(victim);
  return true;
}

void FaultSchedule::flip_journal_bit(unsigned victim) {
  SimNode& node = cluster_.node(victim);
  std::vector<std::pair<std::string, size_t>> used;
  for (const auto& [path, bytes] : node.snapshot().files) {
    const size_t last = bytes.find_last_not_of('\0');
    if (path.contains("journal") && last != std::string::npos) used.emplace_back(path, last + 1);
  }
  const auto& [path, size] = used.at(below(used.size()));
  const uint64_t offset = below(size);
  spdlog::info("Byte {} of {} of {} changes", offset, size, path);
  node.disk().flip_bit(path, offset, static_cast<unsigned>(below(8)));
}

// A server that cannot open its rows starts over with an empty directory, which SimNode does not.
void FaultSchedule::flip_row_bit(unsigned victim) {
  SimNode& node = cluster_.node(victim);
  const uint64_t offset = below(node.snapshot().rows.size());
  spdlog::info("Byte {} of the rows changes", offset);
  const auto bit = static_cast<unsigned>(below(8));
  node.flip_row_bit(offset, bit);
  if (!node.can_open_rows()) node.flip_row_bit(offset, bit);
}

// The nodes stop within a few milliseconds. One of them may boot after the others have given up
// waiting for it.
void FaultSchedule::plan_blackout() {
  std::vector<unsigned> nodes(cluster_.size());
  std::iota(nodes.begin(), nodes.end(), 0);
  const auto shuffle = [&] {
    for (size_t left = nodes.size(); left > 1; --left)
      std::swap(nodes[left - 1], nodes[below(left)]);
  };
  shuffle();
  for (const unsigned node : nodes) {
    add(below(20 * kMs), fmt::format("node {} stops", node), [=, this] {
      if (cluster_.node(node).running()) cluster_.crash(node);
    });
  }
  add(0, "no node has power", [=, this] {
    for (const unsigned node : nodes) {
      if (cluster_.node(node).running()) cluster_.crash(node);
      cluster_.node(node).lose_power();
    }
    on_blackout_();
  });
  shuffle();
  for (const unsigned node : nodes) {
    const bool is_late = node == nodes.back() && below(2) == 0;
    plan_start(node, is_late ? 9 * kSecond + below(6 * kSecond) : below(kSecond));
  }
}

// The other nodes have time to catch up with each other before the restore, and the victim after
// it.
void FaultSchedule::plan_restore(unsigned victim, uint64_t duration_us) {
  constexpr uint64_t kCatchUpUs = 4 * kSecond;
  add(kCatchUpUs, fmt::format("node {} crashes", victim), [=, this] { cluster_.crash(victim); });
  add(kCatchUpUs + duration_us, fmt::format("node {} starts from an old disk", victim), [=, this] {
    cluster_.node(victim).restore(copies_.extract(victim).mapped());
    cluster_.start(victim);
  });
  add(kCatchUpUs, "the next fault is due", [] {});
}

// The cut affects one link or all of them, in one direction or in both, and may flap.
void FaultSchedule::plan_cut(unsigned victim, uint64_t duration_us) {
  std::vector<unsigned> others;
  for (unsigned node = 0; node < cluster_.size(); ++node) {
    if (node != victim) others.push_back(node);
  }
  if (below(3) == 0) others.erase(others.begin() + static_cast<ptrdiff_t>(below(others.size())));
  const uint64_t direction = below(4);
  const bool resets = below(2) == 0;
  const uint64_t times = below(4) == 0 ? 2 + below(4) : 1;
  for (uint64_t i = 0; i < times; ++i) {
    add(i == 0 ? 0 : below(300 * kMs),
        fmt::format("node {} is cut off from [{}], direction {}", victim, fmt::join(others, " "),
                    direction),
        [=, this] { set_links(victim, others, direction == 0, direction == 1); });
    add(times == 1 ? duration_us : below(1500 * kMs), "the cut heals", [=, this] {
      for (const unsigned other : resets ? others : std::vector<unsigned>()) {
        cluster_.cut(victim, other);
      }
      set_links(victim, others, true, true);
    });
  }
}

}  // namespace quorate::sim
