// FaultSchedule injects one random fault after another into a cluster with real gossip, mostly into
// the node that leads. Two schedules on one cluster make faults overlap, so that majorities are
// lost and elections are interrupted.
//
// Thread: the simulator's one. The cluster and the random numbers outlive it.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "quorate/runtime/random.h"

#include "simulator/sim_cluster.h"

namespace quorate::sim {

class FaultSchedule {
 public:
  // The leader of `key` is the usual victim.
  FaultSchedule(SimCluster& cluster, runtime::Random& random, std::string key);

  // Makes some crashes end with an older copy of the node's disk. The node then forgets writes that
  // it has acknowledged, so no other fault may overlap.
  void allow_restores() { restores_ = true; }
  // Adds disks that hang, fail a sync, lose what was not synced, and flip bits. At most `minority`
  // nodes at a time have lost something and not recovered.
  void allow_disk_faults(unsigned minority) { forgetful_max_ = minority; }
  // Adds disks that are full for a while.
  void allow_full_disks() { fills_disks_ = true; }
  // Adds power cuts of all nodes. `on_blackout` runs when the last node has stopped.
  void allow_blackouts(std::function<void()> on_blackout) { on_blackout_ = std::move(on_blackout); }
  // Does what is due.
  void step();
  // Ends the current fault, at once unless restores are allowed.
  void finish();

 private:
  struct Action {
    uint64_t delay_us = 0;  // after the previous action
    std::function<void()> run;
  };

  uint64_t below(uint64_t bound) { return random_.below(bound); }
  bool is_member(unsigned node);
  unsigned choose_victim();
  void plan_fault();
  void plan_crash(unsigned victim, uint64_t duration_us, bool loses_packets);
  void plan_restore(unsigned victim, uint64_t duration_us);
  void plan_disk_fault(unsigned victim, uint64_t duration_us);
  void plan_blackout();
  void plan_start(unsigned victim, uint64_t delay_us);
  bool may_forget(unsigned victim);
  void flip_journal_bit(unsigned victim);
  void flip_row_bit(unsigned victim);
  void plan_cut(unsigned victim, uint64_t duration_us);
  void add(uint64_t delay_us, std::string what, std::function<void()> run);
  void set_links(unsigned victim, const std::vector<unsigned>& others, bool outgoing,
                 bool incoming);

  SimCluster& cluster_;
  runtime::Random& random_;
  const std::string key_;
  std::vector<Action> actions_;  // of the current fault; the last is due next
  bool restores_ = false, fills_disks_ = false;
  unsigned forgetful_max_ = 0;
  std::set<unsigned> forgetful_;  // These nodes may not have recovered.
  std::function<void()> on_blackout_;
  std::map<unsigned, SimNode::Snapshot> copies_;  // by node
  uint64_t last_us_ = 0;                          // when the previous action ran
};

}  // namespace quorate::sim
