// LeaderLoss makes the elected leader fail again and again, one fault at a time, while clients of
// the other nodes send pipelines. Each client has keys of its own, so every reply is known in
// advance. Thread: the simulator's one.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "quorate/runtime/random.h"

#include "simulator/sim_client.h"

namespace quorate::sim {

class LeaderLoss {
 public:
  struct Options {
    unsigned nodes = 3, replicas = 3, shards = 1;
    cluster::Coordinators coordinators = cluster::Coordinators::single;
  };

  LeaderLoss(uint64_t seed, Options options);

  // Returns a description of the first error, wrong reply or long wait, or an empty string.
  std::string run();

 private:
  struct Client {
    SimClient connection;
    std::string tag;
    int64_t count = 0;                 // what its counter and the length of its list must be
    SimClient::Replies expected = {};  // empty while it waits for no reply
    uint64_t sent_us = 0, next_us = 0;
  };

  uint64_t below(uint64_t bound) { return random_->below(bound); }
  uint64_t now_us() { return cluster_.world().now_us(); }
  void run_round();
  void inject_fault(unsigned victim, const std::vector<unsigned>& others);
  void run_clients(uint64_t duration_us, bool may_send = true);
  void send(Client& client, uint64_t first_kind);
  void check_replies(Client& client);

  const std::unique_ptr<runtime::Random> random_;
  SimCluster cluster_;
  std::vector<Client> clients_;
  unsigned tags_ = 0;
  std::string violation_;
};

// An INCR reaches the leader only when that has been elected again, and its response is lost.
// Returns a description unless it counts once.
std::string delay_a_batch_into_the_next_term(uint64_t seed);
// The first write of a node that is no replica of the key loses its connection to the leader.
// Returns the reply to that INCR.
std::string lose_the_first_response_of_a_leader(uint64_t seed);
// The first read of a node that is no replica of the key sees a write whose commit times out.
// Returns its reply, which is the element "first" whether or not that write is kept.
std::string read_behind_a_write_that_times_out(uint64_t seed);
// Commands over all keys run at a leader that is cut off, and has an uncommitted write.
std::string list_keys_at_a_deposed_leader(uint64_t seed);
// A script reads one key before its node is deposed, and another one after both have changed.
std::string read_across_a_failover(uint64_t seed);

}  // namespace quorate::sim
