// ShardCluster: one shard's part in the cluster: where a request for a slot runs, and what it must
// wait for there (docs/internals/cluster.md, "A request").
//
// It joins the view, the calls to other nodes, the replication of changes and the quorum reads of a
// shard. While the node is alone, nothing of it costs anything: alone() is one load. Ask
// route() where a request runs, then, there, admission() when.
//
// Thread: the shard's. Shards of two nodes talk to each other one to one: nodes with different
// numbers of shards do not (their handshake is refused).
#pragma once

#include <boost/unordered/unordered_flat_set.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/admission.h"
#include "quorate/coordinator/leadership/coordinator_lease_grantor.h"
#include "quorate/coordinator/leadership/coordinator_lease_holder.h"
#include "quorate/coordinator/leadership/quorum_choice.h"
#include "quorate/coordinator/leadership/settled_slots.h"
#include "quorate/coordinator/leadership/slot_promises.h"
#include "quorate/coordinator/locks/shard_coordinator.h"
#include "quorate/coordinator/reads/quorum_reads.h"
#include "quorate/coordinator/reads/replica_reads.h"
#include "quorate/coordinator/reads/use_reports.h"
#include "quorate/coordinator/rebalancing/slot_sweep.h"
#include "quorate/coordinator/rebalancing/slot_transfer.h"
#include "quorate/coordinator/replication/catch_up.h"
#include "quorate/coordinator/replication/copy_waits.h"
#include "quorate/coordinator/replication/hinted_handoff.h"
#include "quorate/coordinator/replication/replicator.h"
#include "quorate/object/slot_set.h"
#include "quorate/repair/slot_comparison.h"
#include "quorate/repair/slot_puller.h"
#include "quorate/repair/slot_source.h"

namespace quorate::coordinator {

class ShardCluster final : private cluster::PeerDirectory, private Promises {
 public:
  struct Parts {
    runtime::Loop& loop;
    runtime::Connector& connector;
    runtime::Random& random;
    ShardCoordinator& coordinator;
    const object::ActorTable& actors;
    ActorDirectory& directory;
  };
  struct Settings {
    cluster::PeerLinksSettings links;  // lane and index are set here
    unsigned shard = 0, shards = 1;
    ReplicatorSettings replicator = {};
    QuorumReadSettings reads = {};
    repair::SlotSource::Settings source = {};
    repair::RangeSource::Settings ranges = {};
    // The slots that the node coordinates; else they are only promised, and every change is
    // preceded by a read.
    bool settles = true;
    // While this node joins: the stage under that ring is done, as far as this shard goes.
    std::function<void(uint64_t ring_digest)> on_transferred = {};
    // The node's connection has ended, or it leaves questions waiting and says nothing else. Called
    // again while it is so.
    std::function<void(const object::NodeId& node)> on_silent = {};
    // The shard has caught up after its start (alive), or cannot store (impaired), or can again.
    std::function<void(cluster::Liveness)> on_liveness = {};
  };

  // REQUIRES: the parts outlive it.
  ShardCluster(Parts parts, Settings settings);
  ~ShardCluster() override;

  // A connection of a lane of this shard was accepted.
  void accept(cluster::PeerLane lane, std::unique_ptr<runtime::Stream> stream);
  // The node will stop: it takes nothing on any more. What is under way goes on. `heard` is called
  // when nothing more comes from other nodes (PeerCalls::drain).
  void leave(std::function<void()> heard) {
    admission_.close();
    leases_.give_up();
    replica_reads_.set_enabled(false);
    calls_.drain(std::move(heard));
  }
  // Nothing comes from others any more.
  void part();
  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // With what links that begin now show that this node belongs here.
  void set_proof(const cluster::PeerProof& proof) {
    for (cluster::PeerCalls* calls : {&calls_, &bulk_}) calls->links().set_proof(proof);
  }
  // Null before the first.
  const std::shared_ptr<const cluster::ClusterView>& view() const { return view_; }
  bool alone() const { return alone_; }
  // Whether the shard has fetched what the other members had when this node started or joined.
  bool caught_up() const { return caught_up_; }

  // Nothing if a request for the slot runs on this node.
  std::optional<object::NodeId> route(uint16_t slot, Access access, QuorumChoice own = {}) const;
  // The same for a request about one key, which may have stand-ins (ClusterView::stand_ins).
  std::optional<object::NodeId> route(const object::Key& key, Access access,
                                      QuorumChoice own) const;
  // Whether a read of the key should be tried at this node, if it is a replica, before the
  // coordinator. Without a read lease only strings are worth comparing with a quorum.
  bool prefers_replica(const object::Key& key, bool reads_string, QuorumChoice own) const;
  bool seems_healthy(const object::NodeId& node) const {
    const cluster::ClusterView::Place place = view_->find(node);
    return place != cluster::ClusterView::kNobody && view_->member(place).healthy();
  }
  // Whether it answers, though it may be able to store nothing.
  bool seems_there(const object::NodeId& node) const {
    const cluster::ClusterView::Place place = view_->find(node);
    return place != cluster::ClusterView::kNobody && view_->member(place).answers();
  }
  // Called before a slot may come to have another coordinator. Returns the slots that this node
  // does not promise yet.
  void before_promises(SlotPromises::Withheld called) { before_promises_ = std::move(called); }
  // Whether this node stores keys as a stand-in for other nodes (hinted_handoff.h).
  bool keeps_hints() const;
  // Sends what the turn has asked; after ShardCoordinator::end_turn().
  void end_turn();

  // Brings the slot up to all other replicas that are healthy, and to R - 1 in any case: then every
  // write that W of N had is here. Says nothing of what they accept afterwards. REQUIRES: a view
  // has come, in which this node holds the slot.
  void settle(uint16_t slot, repair::SlotPuller::Done done);

  Admission& admission() { return admission_; }
  cluster::PeerCalls& calls() { return calls_; }
  const repair::SlotSource& source() const { return source_; }
  const repair::RangeSource& range_source() const { return range_source_; }
  repair::SlotPuller& puller() { return puller_; }
  repair::SlotComparison& comparison() { return comparison_; }
  const CatchUp& catch_up() const { return catch_up_; }
  Replicator& replicator() { return replicator_; }
  const Replicator& replicator() const { return replicator_; }
  QuorumReads& reads() { return reads_; }
  ReplicaReads& replica_reads() { return replica_reads_; }
  CopyWaits& copy_waits() { return copy_waits_; }
  const SettledSlots& settled() const { return settled_; }
  const SlotTransfer& transfer() const { return transfer_; }
  // REQUIRES: a view has come.
  ClusterStats stats() const;

 private:
  // What the links of bulk go by. That they are silent or end says nothing of a node.
  class BulkDirectory final : public cluster::PeerDirectory {
   public:
    explicit BulkDirectory(ShardCluster& of) : of_(of) {}
    std::optional<cluster::NodeAddress> address_of(const object::NodeId& node) override {
      return of_.address_of(node);
    }
    runtime::Status judge(const cluster::PeerHello& peer) override { return of_.judge(peer); }
    std::vector<object::NodeId> ways_around(const object::NodeId& node) override {
      return of_.ways_around(node);
    }

   private:
    ShardCluster& of_;
  };

  // cluster::PeerDirectory
  std::optional<cluster::NodeAddress> address_of(const object::NodeId& node) override;
  runtime::Status judge(const cluster::PeerHello& peer) override;
  std::vector<object::NodeId> ways_around(const object::NodeId& node) override {
    return view_ == nullptr ? std::vector<object::NodeId>() : view_->ways_around(node);
  }
  void on_up(const object::NodeId& node) override {
    replicator_.on_up(node);
    settled_.doubt(node);
    replica_reads_.grants().on_connected(node);
    range_source_.on_connected(node);
  }
  void on_down(const object::NodeId& node, const std::string& reason) override {
    // Nothing else shows that it has begun another life: nothing goes over a link of bulk
    // for hours.
    bulk_.links().drop(node, reason);
    on_silent(node);
  }
  void on_silent(const object::NodeId& node) override {
    if (on_silent_) on_silent_(node);
  }

  // Promises
  uint64_t number_of(const object::NodeId& replica) const override {
    return settled_.number_of(replica);
  }
  void broken_by(const object::NodeId& replica, uint64_t number) override {
    settled_.broken(replica, number);
  }
  bool kept(const object::NodeId& to, uint64_t number,
            std::span<const uint16_t> slots) const override {
    return promises_.kept(to, number, slots);
  }
  bool must_wait(const object::Change& change, const ChangeSender& from) override {
    return promises_.must_wait(change, from.node, from.repairs);
  }
  void changed_here(uint16_t slot) override { promises_.changed_here(slot); }
  void applied(const object::Change& change, const ChangeSender& from) override {
    promises_.applied(change, from.node, from.repairs);
  }

  using Removal = storage::ShardStore::Removal;
  bool may_remove(uint16_t slot, Removal why);
  void serve_promises();
  void tell_liveness();
  bool recovers_transactions();
  // Other nodes.
  std::vector<object::NodeId> healthy_among(
      std::span<const cluster::ClusterView::Place> holders) const;
  // Drops a slot with damaged rows and brings it from another replica.
  void renew(uint16_t slot);
  bool loses_slots(const cluster::ClusterView& before) const;
  void tell(const object::NodeId& node);
  void ask_for_leases(const object::NodeId& replica, const CoordinatorLeaseRequest& question,
                      CoordinatorLeaseHolder::Refused done);
  SettledSlots::Parts settling(runtime::Loop& loop);
  // Of those whose health has changed since the view before this one.
  void follow_health(const cluster::ClusterView& before);

  ShardCoordinator& coordinator_;
  const unsigned shards_;
  std::shared_ptr<const cluster::ClusterView> view_;
  const std::function<void(const object::NodeId& node)> on_silent_;
  SlotPromises::Withheld before_promises_ = [] { return std::vector<uint16_t>(); };
  const std::function<void(cluster::Liveness)> on_liveness_;
  cluster::Liveness liveness_ = cluster::Liveness::returning;
  bool reports_catching_up_ = false;  // when it ends, even if the liveness is the same
  bool caught_up_ = false;
  std::optional<uint64_t>
      pages_at_join_;  // SlotPuller::pages() when this empty shard joined others
  bool alone_ = true;
  // The last one changed in under another ring, and before other nodes coordinated slots of this.
  uint64_t turn_of_ring_ = 0, turn_of_loss_ = 0;
  BulkDirectory bulk_directory_{*this};
  cluster::PeerCalls calls_;
  cluster::PeerCalls bulk_;  // pages of slots
  SlotPromises promises_;
  CoordinatorLeaseGrantor lease_grantor_;
  Replicator replicator_;
  CopyWaits copy_waits_;
  HintedHandoff handoff_;
  const repair::RepairParts repair_;
  repair::RangeSource range_source_;
  repair::RangePuller range_puller_;
  repair::SlotSource source_;
  repair::SlotPuller puller_;
  repair::SlotComparison comparison_;
  CatchUp catch_up_;
  QuorumReads reads_;
  UseReports uses_;
  const bool settles_;
  SettledSlots settled_;
  CoordinatorLeaseHolder leases_;
  ReplicaReads replica_reads_;
  Admission admission_;
  SlotTransfer transfer_;
  SlotSweep removals_;
  boost::unordered_flat_set<uint16_t> renewing_;  // slots, while they are brought
  size_t renewals_ = 0;
};

}  // namespace quorate::coordinator
