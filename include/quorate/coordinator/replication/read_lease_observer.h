// ReadLeaseObserver is the interface through which Replicator calls the read lease protocol
// (reads/replica_reads.h). Thread: the shard's.
#pragma once

#include <cstdint>

#include "quorate/object/change.h"
#include "quorate/object/dot.h"
#include "quorate/runtime/executor.h"

namespace quorate::coordinator {

// The leader sends this with each log entry to a replica that holds a read lease.
struct LeaseStamp {
  uint64_t term = 0;       // identifies the lease; 0 if the receiver holds none
  uint64_t sequence = 0;   // the index of the log entry
  uint64_t committed = 0;  // All log entries up to this one have committed or timed out.

  friend bool operator==(const LeaseStamp&, const LeaseStamp&) = default;
};

struct ChangeSender {
  object::NodeId node{};
  // True for anti-entropy, for read repair, and for a leader's log entries (`is_elected`). False
  // for writes that the sender has made without being the elected leader.
  bool repairs = false;
  LeaseStamp stamp = {};
  bool is_elected = false;  // The sender is a leader, and this replica has accepted its ballot.
};

class ReadLeaseObserver {
 public:
  virtual ~ReadLeaseObserver() = default;
  // Returns the stamp to send to `holder` with the log entry `turn`. REQUIRES: `holder` has a
  // lease (Replicator::set_lease_holder()).
  virtual LeaseStamp stamp(const object::NodeId& holder, uint64_t turn) = 0;
  virtual void received(const object::NodeId& from, const LeaseStamp& stamp) = 0;
  // A change of another node was applied. `is_new` is false if the store had it already.
  virtual void applied(const object::Change& change, uint64_t key_hash, const ChangeSender& from,
                       bool is_new) = 0;
  // Runs `task` once all lease holders have the log up to `turn`, and revoked leases have ended.
  virtual void after_holders(uint64_t turn, runtime::Task task) = 0;
};

}  // namespace quorate::coordinator
