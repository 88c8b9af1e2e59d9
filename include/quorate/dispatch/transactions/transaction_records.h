// TransactionRecords keeps the commit records of transactions without elections. A record is
// replicated, so any node that has it can complete the transaction, and two-phase commit does not
// block when the transaction coordinator fails (docs/internals/distributed-transactions.md,
// "Without elections").
//
// The transaction coordinator has W - 1 other nodes journal a copy of all changes, journals its own
// record, and then has the changes applied. A node with a copy takes over if the coordinator fails
// or is late. Applying a change twice has the effect of applying it once.
//
// Invariant: a node journals its record as committed before it applies or sends any of the changes.
// So after a restart a committed record must be completed, and a mere copy is needed only while the
// transaction coordinator, which has the deciding record or none, cannot be reached. The
// restarted node then becomes the transaction coordinator, and sends `recover` instead of `keep`.
//
//   request = (keep | recover) u8, transaction id fixed64, changes (values/prepared_changes.h)
//           | drop u8, transaction id fixed64
//           | probe u8, transaction id fixed64
//   response to a probe = 1 u8 if the node has the record, otherwise nothing
//   body of a storage::CommitRecord = node id of the transaction coordinator, changes
//
// Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/dispatch/transactions/commit_plan.h"
#include "quorate/runtime/loop.h"

namespace quorate::redis {

class ShardEngine;

class TransactionRecords {
 public:
  explicit TransactionRecords(ShardEngine& engine) : engine_(engine) {}

  // Serves the requests of other nodes. REQUIRES: the engine and `calls` outlive this object.
  void serve(cluster::PeerCalls& calls);
  bool has(uint64_t transaction_id) const { return records_.contains(transaction_id); }
  bool empty() const { return records_.empty(); }
  // Whether a transaction is being completed after a failure, which may take long.
  bool has_recovering() const;
  // Completes the transactions whose coordinator has failed or is late, and those that recovery
  // has found. REQUIRES: the shard's cluster has a view.
  void complete_late_transactions();
  // Commits the records and applies their changes to this shard's replicas. Call it before any
  // node, including this one, becomes a slot's coordinator, so that it finds the committed changes.
  void apply_to_replicas();

  // Commits a transaction that this node coordinates. Calls `recorded` with the other nodes that
  // have a copy, once W nodes have journaled the changes or no other node is left to try. The nodes
  // in `first` are tried first.
  using Recorded = std::move_only_function<void(std::vector<object::NodeId>)>;
  void record(uint64_t transaction_id, const TransactionChanges& changes,
              std::vector<object::NodeId> first, Recorded recorded);
  // Drops the record, here and on the nodes in `recorded`, after all changes have been applied.
  void forget(uint64_t transaction_id, const std::vector<object::NodeId>& recorded);

 private:
  struct Record {
    object::NodeId from{};  // the transaction coordinator
    uint64_t since_us = 0;
    TransactionChanges changes;
    bool committed = false;   // this node has journaled it as committed
    bool applied = false;     // its changes are applied to this shard's replicas
    bool delivering = false;  // this node is running a ChangeDelivery for it
    bool recovering = false;  // recovery found it, and the keys here may lack its changes
    bool resolving = false;   // it is in doubt, and a probe or copies of it are in flight
    std::vector<object::NodeId> copies = {};  // the nodes to which recovery has copied it
  };
  enum Kind : uint8_t { keep = 1, drop = 2, probe = 3, recover = 4 };

  void replicate(Kind kind, uint64_t transaction_id, std::vector<object::NodeId> first,
                 Recorded recorded);
  void handle_request(const object::NodeId& from, std::string_view request,
                      const cluster::PeerCalls::Reply& reply);
  Record& keep_record(uint64_t transaction_id, const object::NodeId& from,
                      TransactionChanges changes);
  void journal(uint64_t transaction_id, const Record& record);
  void commit(uint64_t transaction_id);
  void when_journaled(runtime::Task task);
  void erase(uint64_t transaction_id);
  void apply(const Record& record, runtime::Task applied);
  void take_over(uint64_t transaction_id);
  void delivered(uint64_t transaction_id, bool uncertain);
  void schedule_check();

  void restore();
  void resolve(uint64_t transaction_id);
  void probe_coordinator(uint64_t transaction_id);
  Record* end_resolving(uint64_t transaction_id);
  void end_recovery_if_done();

  ShardEngine& engine_;
  boost::unordered_flat_map<uint64_t, Record> records_;  // by transaction id
  std::unique_ptr<runtime::Timer> timer_;                // runs while there are records
  bool restored_ = false;
};

}  // namespace quorate::redis
