// ShardCluster is one shard's part of the cluster. It owns and connects the classes of this module:
// peer calls, replication, quorum reads, elections, leases, anti-entropy and rebalancing
// (docs/internals/cluster.md, "A request").
//
// To run a request, call route() to find the node that runs it, and on that node use admission() to
// find out when it may run. A lone node pays only for alone(), which is a single load.
//
// Thread: the shard's. Each shard talks only to the shard with the same number on other nodes, so
// the handshake refuses a node with a different number of shards.
#pragma once

#include <atomic>
#include <boost/unordered/unordered_flat_set.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/admission.h"
#include "quorate/coordinator/leadership/quorum_choice.h"
#include "quorate/coordinator/leadership/settled_slots.h"
#include "quorate/coordinator/locks/shard_scheduler.h"
#include "quorate/coordinator/reads/quorum_reads.h"
#include "quorate/coordinator/reads/replica_reads.h"
#include "quorate/coordinator/reads/use_reports.h"
#include "quorate/coordinator/rebalancing/slot_sweep.h"
#include "quorate/coordinator/rebalancing/slot_transfer.h"
#include "quorate/coordinator/replication/catch_up.h"
#include "quorate/coordinator/replication/copy_waits.h"
#include "quorate/coordinator/replication/replicator.h"
#include "quorate/object/slot_set.h"
#include "quorate/repair/range_source.h"
#include "quorate/repair/slot_comparison.h"
#include "quorate/repair/slot_puller.h"
#include "quorate/repair/slot_source.h"

namespace quorate::coordinator {

class Elections;
class EvictionRequests;

class ShardCluster final : private cluster::PeerDirectory {
 public:
  struct Parts {
    runtime::Loop& loop;
    runtime::Connector& connector;
    runtime::Random& random;
    ShardScheduler& scheduler;
    const object::ActorTable& actors;
    ActorDirectory& directory;
  };
  struct Settings {
    cluster::PeerLinksSettings links;  // ShardCluster fills in the lane and its index
    unsigned shard = 0, shards = 1;
    ReplicatorSettings replicator = {};
    QuorumReadSettings reads = {};
    repair::SlotSource::Settings source = {};
    repair::RangeSource::Settings ranges = {};
    // Whether a new leader catches up with its replicas, so that its writes need no quorum read.
    bool settles = true;
    // The heartbeat of the gossip thread, which tells a long command from a pause of the process.
    // If it is null, every long pass of the event loop counts as a pause (check_for_pause()).
    const runtime::Heartbeat* heartbeat = nullptr;
    // Called when this shard has done its part of a stage of rebalancing (slot_transfer.h).
    std::function<void(uint64_t ring_digest)> on_transferred = {};
    // Called when the connection to a node has ended, or when the node has open requests and sends
    // nothing. It is called repeatedly while that lasts.
    std::function<void(const object::NodeId& node)> on_silent = {};
    // Called when the shard's liveness changes: to `alive` once it has caught up after its start,
    // to `impaired` when it cannot store changes, and back when it can again.
    std::function<void(cluster::Liveness)> on_liveness = {};
    // Called when the shard has won the election of that round.
    std::function<void(uint64_t round)> on_elected = {};
    // Counts the shards of this node that have not joined yet (has_joined()).
    std::shared_ptr<std::atomic<unsigned>> joining_shards =
        std::make_shared<std::atomic<unsigned>>();
  };

  // REQUIRES: everything that `parts` refers to outlives this object.
  ShardCluster(Parts parts, Settings settings);
  ~ShardCluster() override;

  // Takes over an accepted peer connection. `lane` says whether it is for bulk transfers.
  void accept(cluster::PeerLane lane, std::unique_ptr<runtime::Stream> stream);
  // Drains the shard for a shutdown: it refuses new commands and gives up its leases, while work in
  // flight continues. `drained` is called when no more requests will arrive from other nodes
  // (PeerCalls::drain).
  void leave(std::function<void()> drained);
  // Sends what is buffered, and closes all peer connections.
  void part();
  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // Sets the credentials for new peer connections.
  void set_proof(const cluster::PeerProof& proof) {
    for (cluster::PeerCalls* calls : {&calls_, &bulk_}) calls->links().set_proof(proof);
  }
  // Returns null before the first call of set_view().
  const std::shared_ptr<const cluster::ClusterView>& view() const { return view_; }
  bool alone() const { return alone_; }
  // Whether a write to these keys can be acknowledged without a majority of their replicas, as
  // every write of a linked region is.
  bool may_conflict(std::span<const object::Key> keys, QuorumChoice quorums) const;
  // Whether every shard of this node has caught up since it started or joined, and is a full voter.
  // From then on the cluster survives the loss of any one other node.
  bool has_joined() const { return joining_shards_->load(std::memory_order_relaxed) == 0; }
  // Says whether the node is building its search indexes. After a start, its liveness stays
  // `returning` until they are built, so that other replicas keep answering for its slots.
  void set_builds_indexes(bool builds) { builds_indexes_ = builds; }

  // Returns the node that should run a request for the slot, or nothing if that is this node.
  std::optional<object::NodeId> route(uint16_t slot, Access access, QuorumChoice own = {}) const;
  // Does the same for a request on one key, which may have stand-ins (ClusterView::stand_ins).
  std::optional<object::NodeId> route(const object::Key& key, Access access,
                                      QuorumChoice own) const;
  // Whether a read of the key should be tried at this node, if it is a replica, instead of going
  // straight to the leader. Without a read lease that is worthwhile only for strings, whose quorum
  // read is cheap.
  bool prefers_replica(const object::Key& key, bool reads_string, QuorumChoice own) const;
  bool seems_healthy(const object::NodeId& node) const { return view_->is_healthy(node); }
  // Whether the node responds to requests, even if it cannot store changes.
  bool seems_reachable(const object::NodeId& node) const {
    const cluster::ClusterView::Place place = view_->find(node);
    return place != cluster::ClusterView::kNobody && view_->member(place).responds();
  }
  // Sets a hook that returns the slots whose leadership this node must not hand over yet.
  using Withheld = std::function<object::SlotSet()>;
  void before_handover(Withheld hook) { before_handover_ = std::move(hook); }
  // Sets the links to other regions. REQUIRES: no view is set yet, and `regions` lives until the
  // event loop has stopped.
  void set_regions(LinkedRegions& regions);
  // Whether all members, and the linked regions as far as is known, can read that data format.
  bool all_can_read(uint64_t format) const;
  // Counts the key accesses that another region has reported, for LRU and LFU eviction.
  void receive_uses(std::span<const UseReport> reports) { uses_.receive(reports); }
  // Whether this node stores keys as a stand-in for other nodes (hinted_handoff.h).
  bool keeps_hints() const;
  // Confirms a finished read of these slots. `done` is called, perhaps at once, with true if all
  // that the read saw is committed and this node is still the leader. `promises` is the value of
  // Terms::promises() before the read.
  void confirm_read(const object::SlotSet& slots, uint64_t promises,
                    std::move_only_function<void(bool)> done);
  // Records that this node has started from an older copy of its data directory. `synced` is called
  // once that record is on disk.
  void note_restore(runtime::Task synced);
  // Sends the peer requests of this event loop pass. Call it after ShardScheduler::end_turn().
  void end_turn();

  Admission& admission() { return admission_; }
  cluster::PeerCalls& calls() { return calls_; }
  const repair::RepairParts& repair_parts() const { return repair_; }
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
  Terms& terms() { return terms_; }
  const SettledSlots& settled() const { return settled_; }
  const SlotTransfer& transfer() const { return transfer_; }
  // Returns this shard's replication statistics. REQUIRES: a view is set.
  ClusterStats stats() const;

 private:
  class ElectionEvents;

  // The PeerDirectory of `bulk_`. It ignores silence and lost connections, which for bulk transfers
  // say nothing about a node's health.
  class BulkDirectory final : public cluster::PeerDirectory {
   public:
    explicit BulkDirectory(ShardCluster& of) : of_(of) {}
    std::optional<cluster::NodeAddress> address_of(const object::NodeId& node) override {
      return of_.address_of(node);
    }
    runtime::Status judge(const cluster::PeerHello& peer) override { return of_.judge(peer); }
    uint64_t last_seen_watermark(const object::NodeId& node) override {
      return of_.last_seen_watermark(node);
    }
    std::vector<object::NodeId> relays_for(const object::NodeId& node) override {
      return of_.relays_for(node);
    }

   private:
    ShardCluster& of_;
  };

  // cluster::PeerDirectory
  std::optional<cluster::NodeAddress> address_of(const object::NodeId& node) override;
  runtime::Status judge(const cluster::PeerHello& peer) override;
  uint64_t last_seen_watermark(const object::NodeId& node) override;
  std::vector<object::NodeId> relays_for(const object::NodeId& node) override {
    return view_ == nullptr ? std::vector<object::NodeId>() : view_->relays_for(node);
  }
  void on_up(const object::NodeId& node) override;
  void on_down(const object::NodeId& node, const std::string& reason) override {
    // Drop the node's bulk connections too. They may idle for hours, and would not notice a
    // restart.
    bulk_.links().drop(node, reason);
    on_silent(node);
  }
  void on_silent(const object::NodeId& node) override {
    if (on_silent_) on_silent_(node);
  }

  using Removal = storage::Removal;
  bool may_remove(uint16_t slot, Removal why);
  void report_liveness();
  void set_joining(bool joining);
  bool recovers_transactions();
  bool has_finished_leading();
  bool claim(uint16_t slot);
  void settle(uint16_t slot, repair::SlotPuller::Done done);
  // Returns the healthy nodes among `holders`, except this node.
  std::vector<object::NodeId> healthy_among(
      std::span<const cluster::ClusterView::Place> holders) const;
  // Drops a slot with damaged rows and pulls it from another replica.
  void renew(uint16_t slot);
  bool loses_slots(const cluster::ClusterView& before) const;
  // Drops or renews the connections to members whose health has changed since the previous view.
  void apply_health_changes(const cluster::ClusterView& before);

  ShardScheduler& scheduler_;
  const unsigned shards_;
  std::shared_ptr<const cluster::ClusterView> view_;
  const std::function<void(const object::NodeId& node)> on_silent_;
  Withheld before_handover_ = [] { return object::SlotSet(); };
  const std::function<void(cluster::Liveness)> on_liveness_;
  const std::shared_ptr<std::atomic<unsigned>> joining_shards_;
  cluster::Liveness liveness_ = cluster::Liveness::returning;
  // If set, on_liveness_ is called when the catch-up ends, even if the liveness is unchanged.
  bool reports_catching_up_ = false;
  // The shard has fetched what the other members had when this node started or joined.
  bool caught_up_ = false;
  bool joining_ = false, builds_indexes_ = false;
  std::optional<uint64_t> pages_at_join_;
  bool alone_ = true;
  bool linked_ = false;  // Another region replicates with this one.
  LinkedRegions* regions_ = nullptr;
  uint64_t reunion_ends_us_ = 0;  // Until then, a member that has returned may still bring changes.
  // `turn_of_ring_` is the last log entry before the latest change of the ring. `turn_of_loss_` is
  // the last log entry before this node last lost the leadership of a slot.
  uint64_t turn_of_ring_ = 0, turn_of_loss_ = 0;
  BulkDirectory bulk_directory_{*this};
  cluster::PeerCalls calls_;
  cluster::PeerCalls bulk_;  // separate connections for the transfer of whole slots
  Replicator replicator_;
  CopyWaits copy_waits_;
  const repair::RepairParts repair_;
  repair::RangeSource range_source_;
  repair::RangePuller range_puller_;
  repair::SlotSource source_;
  repair::SlotPuller puller_;
  repair::SlotComparison comparison_;
  CatchUp catch_up_;
  QuorumReads reads_;
  UseReports uses_;
  const std::unique_ptr<EvictionRequests> evictions_;
  const std::unique_ptr<ElectionEvents> election_events_;
  const std::unique_ptr<Elections> elections_;
  Terms& terms_;
  const bool settles_;
  SettledSlots settled_;
  ReplicaReads replica_reads_;
  Admission admission_;
  SlotTransfer transfer_;
  SlotSweep removals_;
  boost::unordered_flat_set<uint16_t> renewing_;  // damaged slots that are being pulled
  size_t renewals_ = 0;
};

}  // namespace quorate::coordinator
