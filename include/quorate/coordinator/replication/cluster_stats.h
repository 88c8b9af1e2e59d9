// ClusterStats holds the statistics about replication and quorum reads that one shard, or all
// shards of a node, report to operators. Thread: any one. Units: in the names.
#pragma once

#include <cstdint>
#include <vector>

#include "quorate/coordinator/election/terms.h"
#include "quorate/coordinator/replication/latency_histogram.h"
#include "quorate/object/dot.h"
#include "quorate/repair/slot_comparison.h"
#include "quorate/runtime/progress.h"

namespace quorate::coordinator {

struct ClusterStats : ElectionStats {
  // The state of replication to another member. `lag_us` is the age of the oldest change that it
  // has not acknowledged.
  struct Peer {
    object::NodeId id{};
    uint64_t unacknowledged_bytes = 0, lag_us = 0;
    bool healthy = true;
    bool behind = false;  // it missed changes, and has not caught up
    uint64_t hints = 0;   // keys that this node stores as a stand-in for it
  };

  uint64_t reads = 0, reads_failed = 0;            // keys for which a quorum read was requested
  uint64_t reads_hedged = 0;                       // keys for which a hedged request was sent
  uint64_t repaired_here = 0, repaired_there = 0;  // keys that read repair updated
  LatencyHistogram read_latency, write_latency;    // until R or W replicas responded
  uint64_t uncertain_writes = 0;                   // batches of writes that timed out
  uint64_t led_slots = 0, settled_slots = 0;       // as leader; those of them that are caught up
  uint64_t read_lease_slots = 0;                // slots that this node may read under a read lease
  uint64_t read_lease_revocations = 0;          // counts granted leases that were revoked
  uint64_t slots_to_take = 0, slots_taken = 0;  // while the node joins
  uint64_t changes_sent = 0, changes_applied = 0;  // to and from other nodes
  repair::SlotComparison::Report compared;         // the results of comparisons with other replicas
  runtime::ProgressStats moving, catching_up, repair;
  std::vector<Peer> peers;

  void add(const ClusterStats& other);
};

}  // namespace quorate::coordinator
