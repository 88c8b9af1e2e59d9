// InterruptedCommit runs a transfer between two groups again and again, and lets the transaction
// coordinator or a participant fail a little later each time. So each message of the commit is the
// last one in some round. Thread: the simulator's one.
#pragma once

#include <cstdint>
#include <string>

#include "simulator/sim_cluster.h"

namespace quorate::sim {

class InterruptedCommit {
 public:
  enum class Victim : uint8_t { origin, decider, other_participant };
  enum class Fault : uint8_t {
    crash,    // The node is down until the others have taken over.
    restart,  // It is back before they notice.
  };

  InterruptedCommit(uint64_t seed, Victim victim, Fault fault);

  // Returns the first violation, or an empty string.
  std::string run();

 private:
  std::string key_at(unsigned node, const std::string& prefix);
  std::string run_round(uint64_t delay_us);
  // Reads the accounts one by one. Returns a violation if a later read lacks a transfer.
  std::string read_accounts(unsigned node, int64_t& transfers);
  size_t records();

  const Victim victim_;
  const Fault fault_;
  SimCluster cluster_;
  std::string debited_, credited_;
  int64_t transfers_ = 0;  // those that have taken effect
};

}  // namespace quorate::sim
