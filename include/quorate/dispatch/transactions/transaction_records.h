// TransactionRecords: the commit records of distributed transactions, from which any node that has
// one can complete the transaction (docs/internals/cluster.md, "Whole operations").
//
// The transaction coordinator has W - 1 other nodes journal a copy of all changes, journals its own
// record, and then has the changes applied. A node with a copy takes over if the coordinator fails
// or is late. Applying a change twice has the effect of applying it once.
//
// Invariant: a node journals its record as committed before it applies or sends any of the changes.
// So after a restart a committed record must be completed, and a mere copy is needed only while the
// transaction coordinator, which has the deciding record or none, cannot be reached.
//
//   request = keep u8, operation fixed64, changes (coordinator/values/prepared_changes.h)
//           | forget u8, operation fixed64
//           | probe u8, operation fixed64
//   body of a storage::CommitRecord = id of the transaction coordinator, changes
//
// Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/values/prepared_changes.h"
#include "quorate/runtime/loop.h"

namespace quorate::redis {

class ShardEngine;

using TransactionChanges = std::vector<coordinator::SlotChanges>;

class TransactionRecords {
 public:
  explicit TransactionRecords(ShardEngine& engine) : engine_(engine) {}

  // REQUIRES: outlived by both.
  void serve(cluster::PeerCalls& calls);
  bool has(uint64_t operation) const { return records_.contains(operation); }
  // Completes the transactions whose coordinator has failed or is late, and those that recovery
  // has found. REQUIRES: the shard's cluster has a view.
  void look();
  // Another node, or this one, may come to coordinate a slot: it is to find there what was decided.
  void apply_here();

  // Commits a transaction that this node coordinates. Calls `recorded` with the other nodes that
  // have a copy, once W nodes have journaled the changes or no other node can be asked. The nodes
  // in `first` are asked first.
  using Recorded = std::move_only_function<void(std::vector<object::NodeId>)>;
  void record(uint64_t operation, const TransactionChanges& changes,
              std::vector<object::NodeId> first, Recorded recorded);
  // The changes were made.
  void forget(uint64_t operation, const std::vector<object::NodeId>& recorded);

 private:
  struct Record {
    object::NodeId from{};  // the transaction coordinator
    uint64_t since_us = 0;
    TransactionChanges changes;
    bool committed = false;   // in this node's journal
    bool applied = false;     // here
    bool delivering = false;  // by this node
    bool recovering = false;  // it was found at the start, and the keys here may lack its changes
    bool probing = false;     // a request to its transaction coordinator is in flight
  };
  enum Kind : uint8_t { keep = 1, forgotten = 2, probe = 3 };

  bool take(const object::NodeId& from, std::string_view request);
  Record& keep_record(uint64_t operation, const object::NodeId& from, TransactionChanges changes);
  void journal(uint64_t operation, const Record& record);
  void commit(uint64_t operation);
  void when_journaled(runtime::Task task);
  void erase(uint64_t operation);
  void apply(const Record& record, runtime::Task applied);
  void take_over(uint64_t operation);
  void delivered(uint64_t operation, bool uncertain);
  void look_later();

  void restore();
  void probe_coordinator(uint64_t operation);
  void end_recovery_if_done();

  ShardEngine& engine_;
  boost::unordered_flat_map<uint64_t, Record> records_;  // by operation
  std::unique_ptr<runtime::Timer> timer_;                // while there are any
  bool restored_ = false;
};

}  // namespace quorate::redis
