// ReadLeaseObserver is the interface through which Replicator calls the read lease protocol
// (reads/replica_reads.h). Thread: the shard's.
#pragma once

#include <cstdint>

#include "quorate/object/change.h"
#include "quorate/object/dot.h"
#include "quorate/runtime/executor.h"

namespace quorate::coordinator {

// Accompanies the changes of a turn to a replica that holds a read lease.
struct LeaseStamp {
  uint64_t term = 0;       // identifies the lease; 0 if the receiver holds none
  uint64_t sequence = 0;   // the number of the turn
  uint64_t committed = 0;  // everything up to this number has committed or timed out

  friend bool operator==(const LeaseStamp&, const LeaseStamp&) = default;
};

struct ChangeSender {
  object::NodeId node{};
  // True for anti-entropy and read repair, false for a new change of the sender.
  bool repairs = false;
  LeaseStamp stamp = {};
  bool is_elected = false;  // The changes are a turn of a term, which this replica has accepted.
};

class ReadLeaseObserver {
 public:
  virtual ~ReadLeaseObserver() = default;
  // REQUIRES: the node was named to Replicator::set_lease_holder().
  virtual LeaseStamp stamp(const object::NodeId& holder, uint64_t turn) = 0;
  virtual void received(const object::NodeId& from, const LeaseStamp& stamp) = 0;
  // A change of another node was applied. `is_new` is false if the store had it already.
  virtual void applied(const object::Change& change, uint64_t key_hash, const ChangeSender& from,
                       bool is_new) = 0;
  // Runs `task` once no lease holder lacks a merged change, or an own change up to the turn.
  virtual void after_holders(uint64_t turn, runtime::Task task) = 0;
};

}  // namespace quorate::coordinator
