// ReplicaReads connects both sides of read leases to replication. A node grants leases on the slots
// that it leads, and holds leases on the others. Thread: the shard's.
#pragma once

#include <memory>
#include <utility>

#include "quorate/coordinator/reads/read_lease_grantor.h"
#include "quorate/coordinator/reads/read_lease_holder.h"
#include "quorate/coordinator/replication/read_lease_observer.h"

namespace quorate::coordinator {

class ReplicaReads final : public ReadLeaseObserver {
 public:
  // Registers with the replicator. REQUIRES: no message arrives after this object is destroyed.
  explicit ReplicaReads(const ReadLeaseParts& parts) : grants_(parts), leases_(parts) {
    parts.replicator.set_lease_observer(*this);
  }

  ReadLeaseGrantor& grants() { return grants_; }
  const ReadLeaseGrantor& grants() const { return grants_; }
  ReadLeaseHolder& leases() { return leases_; }
  const ReadLeaseHolder& leases() const { return leases_; }

  void set_view(const std::shared_ptr<const cluster::ClusterView>& view) {
    grants_.set_view(view);
    leases_.set_view(view);
  }
  // While this is disabled, the node neither grants nor holds read leases.
  void set_enabled(bool enabled) {
    grants_.set_enabled(enabled);
    leases_.set_enabled(enabled);
  }
  void end_turn() {
    grants_.end_turn();
    leases_.end_turn();
  }
  // Call it whenever a slot changes other than by its leader's replication, as by a repair.
  void merged(uint16_t slot) {
    grants_.merged(slot);
    leases_.merged(slot);
  }

  // ReadLeaseObserver
  LeaseStamp stamp(const object::NodeId& holder, uint64_t turn) override {
    return grants_.stamp(holder, turn);
  }
  void received(const object::NodeId& from, const LeaseStamp& stamp) override {
    leases_.received(from, stamp);
  }
  void applied(const object::Change& change, uint64_t key_hash, const ChangeSender& from,
               bool is_new) override {
    if (!leases_.note_change(change, key_hash, from) && is_new) leases_.merged(change.slot);
    if (is_new) grants_.merged(change.slot);
  }
  void after_holders(uint64_t turn, runtime::Task task) override {
    grants_.after_holders(turn, std::move(task));
  }

 private:
  ReadLeaseGrantor grants_;
  ReadLeaseHolder leases_;
};

}  // namespace quorate::coordinator
