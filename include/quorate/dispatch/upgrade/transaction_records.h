// TransactionRecords keeps the commit records of release 0.13.0, which holds no elections with one
// replica or with W <= N/2 (docs/internals/distributed-transactions.md, "Beside data format 11").
// Any node that has a record can complete its transaction. Once all members have data format 12, a
// cluster only completes the records that it finds on its disks.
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
#include <functional>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/values/prepared_changes.h"
#include "quorate/runtime/loop.h"

namespace quorate::redis {

class ShardEngine;

class TransactionRecords {
 public:
  using Changes = std::vector<coordinator::SlotChanges>;
  // Has the coordinators of the slots apply the changes, as ChangeDelivery does.
  using Deliver = std::function<void(uint64_t transaction_id, Changes changes,
                                     std::move_only_function<void(bool uncertain)> applied)>;

  TransactionRecords(ShardEngine& engine, Deliver deliver)
      : engine_(engine), deliver_(std::move(deliver)) {}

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
  // have a copy, once W nodes have journaled the changes or no other node is left to try. The
  // coordinators of the changed slots are tried first.
  using Recorded = std::move_only_function<void(std::vector<object::NodeId>)>;
  void record(uint64_t transaction_id, Changes changes, Recorded recorded);
  // Drops the record, here and on the nodes in `recorded`, after all changes have been applied.
  void forget(uint64_t transaction_id, const std::vector<object::NodeId>& recorded);

 private:
  struct Record {
    object::NodeId from{};  // the transaction coordinator
    uint64_t since_us = 0;
    Changes changes;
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
  Record& keep_record(uint64_t transaction_id, const object::NodeId& from, Changes changes);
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
  const Deliver deliver_;
  boost::unordered_flat_map<uint64_t, Record> records_;  // by transaction id
  std::unique_ptr<runtime::Timer> timer_;                // runs while there are records
  bool restored_ = false;
};

}  // namespace quorate::redis
