// FailoverHistory runs applications whose writes depend on their reads, under the faults of
// FaultSchedule, and checks that no client could tell the cluster from one Redis:
//
// - Scripts read two keys of any types and append to them. These and plain reads must be strictly
//   serializable (history/serializability.h).
// - Guarded transfers keep the sum of all accounts, and overdraw none.
// - Jobs move between lists, a set, a sorted set and a hash, and each is always in one place.
// - Locks and sliding sessions must be linearizable (history/linearizability.h).
//
// The seed decides everything. SPDLOG_LEVEL=info shows the faults.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "history/history.h"
#include "history/serializability.h"
#include "scenarios/mixed_workload.h"
#include "scenarios/rule_churn.h"
#include "simulator/fault_schedule.h"
#include "simulator/sim_client.h"
#include "simulator/sim_regions.h"

namespace quorate::sim {

struct FailoverOptions {
  unsigned nodes = 3;
  cluster::Quorum quorum = {};
  unsigned shards = 1;
  // Whether the keys of each request share a hash tag, so that it needs no distributed transaction.
  bool has_tags = false;
  uint64_t duration_us = 15 * kSecond;
  cluster::Coordinators coordinators = cluster::Coordinators::single;
  // What an operator does during the faults.
  enum class Operation : uint8_t {
    none,
    switch_coordinators,  // `coordinators` changes every few seconds.
    join_and_leave,       // A node joins, and then another one leaves.
    replace_disk,         // A node fails for good, and an empty one replaces it.
    change_replicas,      // `replicas` goes from three to five and back.
    reconfigure,          // Joins, leaves, removals and changes of `replicas` overlap.
    linked_region,        // A client of another region writes, too.
  };
  Operation operation = Operation::none;
  unsigned io_threads = 0;
  // See FaultSchedule. Without `always`, a blackout may undo a suffix of each group's history.
  enum class Disks : uint8_t { sound, failing_in_a_minority, blackouts, full };
  Disks disks = Disks::sound;
  std::optional<storage::SyncPolicy> policy = {};  // By default the seed decides.
  bool is_mixed = false;                           // with a MixedWorkload
  bool changes_rules = false;                      // with a RuleChurn
  bool restores_disks = false;                     // Nodes restart from old copies of their disks.
  bool reads_keyspace = false;                     // Transfers call KEYS between their two writes.
  bool has_large_values = false;  // Some rename the large hash `bank` and back instead.
};

class FailoverHistory {
 public:
  FailoverHistory(uint64_t seed, FailoverOptions options);

  // Returns the first violation, or an empty string.
  std::string run();
  size_t acknowledged() const { return acknowledged_; }
  // The number of keys whose uncommitted changes were discarded by nodes that still run.
  uint64_t discarded_keys();
  size_t evictions() const { return mixed_ ? mixed_->evictions() : 0; }

 private:
  using Outcome = history::Transaction::Outcome;
  // Receives the last reply of a request, which is empty unless it was acknowledged.
  using Ended = std::function<void(Outcome outcome, const std::string& reply)>;
  struct Client {
    unsigned node = 0;
    uint32_t epoch = 0;  // of that node when the client connected
    std::optional<SimClient> connection = {};
    Ended ended = nullptr;  // null between requests
    uint64_t next_us = 0;
    bool was_served = false;  // An empty node replies -LOADING until it has met the others.
  };

  uint64_t below(uint64_t bound) { return random_->below(bound); }
  uint64_t now_us() { return cluster_.world().now_us(); }
  void fail(const std::string& violation);
  std::vector<FaultSchedule> schedule_faults();
  void fill(const std::string& tag);
  void operate();
  void replace_lost_node(unsigned member);
  void change_replicas(unsigned member);
  void reconfigure(unsigned member);
  bool are_all_alive();
  bool is_moving();
  void step(Client& client);
  void end(Client& client, const std::string& reply);
  void begin(Client& client);
  void append(Client& client, const std::string& tag);
  void read_logs(Client& client, const std::string& tag);
  void use_string(Client& client, const std::string& tag);
  void move_job(Client& client, const std::string& tag);
  void note_syncs();
  void excuse_unsynced_writes();
  void check_suffixes(const history::Logs& logs);
  void check_audit(const std::string& reply);
  void collect_log(const std::string& key, const std::string& reply, history::Logs& logs);
  void check_final_state();
  void check_other_region();

  const FailoverOptions options_;
  std::unique_ptr<runtime::Random> random_;
  const std::unique_ptr<SimRegions> regions_;       // null without a linked region
  const std::unique_ptr<SimCluster> only_cluster_;  // null with one
  SimCluster& cluster_;
  std::optional<MixedWorkload> mixed_;
  uint64_t next_operation_us_ = 0;
  unsigned operator_requests_ = 0;
  std::vector<std::string> tags_;
  std::vector<Client> clients_;
  std::vector<history::Transaction> transactions_;
  history::History operations_;
  size_t acknowledged_ = 0, values_ = 0;
  // For each node, the last time at which it had nothing that a power cut would take.
  std::vector<uint64_t> synced_us_;
  // For each blackout, the acknowledged transactions that it may have undone.
  std::vector<std::vector<size_t>> excused_;
  std::string violation_;
};

}  // namespace quorate::sim
