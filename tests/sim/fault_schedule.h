// FaultSchedule injects one random fault after another into a cluster with real gossip, mostly into
// the node that coordinates. Two schedules on one cluster make faults overlap, so that majorities
// are lost and elections are interrupted.
//
// Thread: the simulator's one. The cluster and the random numbers outlive it.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "quorate/runtime/random.h"

#include "sim/sim_cluster.h"

namespace quorate::sim {

class FaultSchedule {
 public:
  // The coordinator of `key` is the usual victim.
  FaultSchedule(SimCluster& cluster, runtime::Random& random, std::string key);

  // Makes some crashes end with an older copy of the node's disk. The node then forgets writes that
  // it has acknowledged, so no other fault may overlap.
  void allow_restores() { restores_ = true; }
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
  void plan_cut(unsigned victim, uint64_t duration_us);
  void add(uint64_t delay_us, std::string what, std::function<void()> run);
  void set_links(unsigned victim, const std::vector<unsigned>& others, bool outgoing,
                 bool incoming);

  SimCluster& cluster_;
  runtime::Random& random_;
  const std::string key_;
  std::vector<Action> actions_;  // of the current fault; the last is due next
  bool restores_ = false;
  std::map<unsigned, SimNode::Snapshot> copies_;  // by node
  uint64_t last_us_ = 0;                          // when the previous action ran
};

}  // namespace quorate::sim
