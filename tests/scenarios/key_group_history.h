// KeyGroupHistory: clients of a simulated cluster write and read groups of keys, through all nodes.
//
// Every write (MSET, DEL or a transaction) changes a whole group, so a group must behave as a
// single key does. The history therefore has one key for each group, and the checker of histories
// finds every read that has seen a part of a write: an MGET or EXISTS that returns a mix, and a GET
// that returns an old value after a GET of another key has returned the new one.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime/random.h"

#include "history/history.h"
#include "redis/memory_stream.h"
#include "redis/reply_text.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {

struct KeyGroupOptions {
  enum class Faults : uint8_t { none, crashes, partitions };  // of one node at a time
  unsigned nodes = 3;
  unsigned clients = 6;
  unsigned groups = 3;
  size_t operations = 500;
  Faults faults = Faults::none;
  // Otherwise a GET goes to its key's leader, whose locks a quorum read may bypass.
  bool gets_at_any_node = false;
  ClusterSetup setup = {};
  cluster::Quorum quorum = {};
};

class KeyGroupHistory {
 public:
  KeyGroupHistory(uint64_t seed, KeyGroupOptions options);

  // Returns the violations of linearizability; empty if there are none.
  std::string run();
  // Replies that were errors, -UNCERTAIN included.
  unsigned errors() const { return errors_; }

 private:
  enum class Command : uint8_t { mset, transaction, del, mget, exists, get };
  struct Client {
    unsigned node = 0;
    std::shared_ptr<redis::Wire> wire;
    std::optional<history::Operation> operation = std::nullopt;
    Command command = Command::get;
    size_t replies = 0;  // that it waits for
    uint64_t next_at_us = 0;
  };
  static constexpr int kGroupKeys = 4;

  uint64_t below(uint64_t limit) { return random_->below(limit); }
  void step(unsigned number);
  void begin(unsigned number);
  std::vector<redis::Words> requests(Client& client, const history::Operation& operation);
  void end(Client& client, history::Operation operation, std::string_view reply);
  void disturb();

  const KeyGroupOptions options_;
  std::unique_ptr<runtime::Random> random_;
  SimCluster cluster_;
  std::vector<Client> clients_;
  history::History history_;
  size_t begun_ = 0;
  unsigned errors_ = 0;
  std::optional<unsigned> faulty_;  // the node that is down or cut off
  uint64_t next_disturbance_us_ = 0;
};

}  // namespace quorate::sim
