// Replicator sends the changes that a shard makes to the other replicas of their slots
// (docs/internals/cluster.md, "A request"). Its ChangeReceiver applies those of other nodes.
//
// A turn is one pass of the event loop, and plays the part of a Raft log entry. Once the local
// journal has its changes, they go to each replica in one message (change_message.h). A replica
// acknowledges when its own journal has them, as durably as appendfsync demands. WriteQuorumTracker
// counts the acknowledgements and decides whether the turn is committed.
//
// An unacknowledged message is sent again when the connection is back; applying a change is
// idempotent. A replica with more than `unacknowledged_bytes_max` in its queue falls behind: it is
// sent nothing until it responds to a probe, and is then told to catch up (catch_up.h).
// replica_progress.h describes these states.
//
// Thread: the shard's. Units: bytes, microseconds.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/election/in_sync_list.h"
#include "quorate/coordinator/locks/shard_scheduler.h"
#include "quorate/coordinator/rebalancing/linked_regions.h"
#include "quorate/coordinator/replication/catch_up.h"
#include "quorate/coordinator/replication/cluster_stats.h"
#include "quorate/coordinator/replication/commit_latency.h"
#include "quorate/coordinator/replication/read_lease_observer.h"
#include "quorate/coordinator/replication/replica_lag.h"
#include "quorate/coordinator/replication/replica_map.h"
#include "quorate/coordinator/replication/replica_progress.h"
#include "quorate/coordinator/replication/turn_terms.h"
#include "quorate/coordinator/replication/write_quorum_tracker.h"
#include "quorate/object/change.h"
#include "quorate/object/slot_set.h"
#include "quorate/repair/recent_dots.h"
#include "quorate/repair/replica_access.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::coordinator {

struct ReplicatorSettings {
  // A write that has no quorum after this long times out.
  uint64_t write_timeout_us = 2'000'000;
  uint64_t response_timeout_us = 30'000'000;  // after this, a message is sent again
  uint64_t retry_us = 200'000;  // the delay before resending to an unreachable replica
  // The limit of each replica's queue. A message counts as at most 32 MiB, however large its values
  // are. The limit is lower if the shard has little memory (Replicator::memory_share).
  size_t unacknowledged_bytes_max = size_t{64} << 20;
  // Writes are not throttled for a replica that has acknowledged nothing for this long.
  uint64_t stalled_us = 1'500'000;
  uint64_t catch_up_us = 1'000'000;  // the interval between catch-up requests to a replica
  size_t recent_dots = repair::RecentDots::kCapacity;
};

// Translates the actors that peers name into handles of the local ActorTable.
class ActorDirectory {
 public:
  virtual ~ActorDirectory() = default;
  // Calls `done` with one handle per actor, in the same order. It does so at once if all are known,
  // and otherwise when the new ones are persisted. An error means that persisting failed.
  using Done = repair::ReplicaAccess::Interned;
  virtual void intern(std::vector<object::Actor> actors, Done done) = 0;
};

class ChangeIntake;
class ChangeReceiver;
class Elections;
class MessageMemory;
class QuorumPeers;

class Replicator final : public storage::StoreSubscriber, public WriteBarrier {
 public:
  // The one-byte response to a message of changes.
  //   applied     The replica's journal has the changes.
  //   malformed   The replica cannot decode them.
  //   later       It could not apply them now; the sender retries.
  //   superseded  It has promised a higher ballot than that of the turn, and applied nothing.
  //   lacks_base  Like `later`, but a change of a TTL omits a value that the replica may lack.
  // The values 3 and 4 are retired.
  enum class Verdict : uint8_t { applied, malformed, later, superseded = 5, lacks_base };
  // How elections treat this node's changes. A `strict` change needs a majority, and an election
  // may discard it. A `loose` one needs none, and is always kept. With `by_quorum`, a change is
  // strict if its W is a majority.
  enum class Treatment : uint8_t { by_quorum, loose, strict };

  struct Parts {
    runtime::Loop& loop;
    cluster::PeerCalls& calls;
    ShardScheduler& scheduler;
    const object::ActorTable& actors;
    ActorDirectory& directory;
  };
  struct Statistics {
    uint64_t changes_sent = 0, changes_applied = 0;  // a change counts once for all replicas
    uint64_t fell_behind = 0;
  };

  // Receives changes from now on. REQUIRES: the objects in `parts` outlive this one.
  Replicator(Parts parts, ReplicatorSettings settings);
  const ReplicatorSettings& settings() const { return settings_; }
  ~Replicator() override;

  // Sets the replicas for changes made from now on. Uncommitted earlier ones keep their quorums.
  void set_map(std::shared_ptr<const ReplicaMap> map);

  // Makes the next log entry go to the slot's replicas even if it has no changes, and need a
  // majority as well as W copies. `bytes` estimates what its headers grow by, and is not 0.
  void send_turn(uint16_t slot, size_t bytes);
  // Whether a local change in the slot may still lack its quorum.
  bool has_pending_changes(uint16_t slot) const {
    return turn_of_slot_[slot] >= tracker_.first_pending_turn() &&
           turn_of_slot_[slot] >= first_pending_turn(slot);
  }
  // Returns the first uncommitted log entry for which a reply about the slot must wait.
  uint64_t first_pending_turn(uint16_t slot) const {
    return tracker_.first_pending_turn_in(tracker_.set_of_slot(slot));
  }
  // Whether the slot's last local change was made with a lowered W (lower_write_quorum), so that it
  // may not have the cluster's W copies any time soon.
  bool has_too_few_copies(uint16_t slot) const { return turn_of_slot_[slot] == kTooFewCopies; }
  uint64_t changes_made() const { return statistics_.changes_sent; }

  InSyncList& in_sync() { return in_sync_; }
  // REQUIRES: `elections` outlives all messages.
  void set_elections(Elections& elections) { elections_ = &elections; }
  // Sets whether later changes need a majority (`strict`). REQUIRES: if the cluster's W is no
  // majority, the caller also calls send_turn() for strict changes, so that they wait for one.
  void set_treatment(Treatment treatment) { treatment_ = treatment; }
  // Keeps elections from discarding a change that the caller has merged into the store itself,
  // without ChangeReceiver (Tail::protect()).
  void protect(const object::Change& change);
  // REQUIRES: the observer outlives all messages.
  void set_lease_observer(ReadLeaseObserver& observer) { leases_ = &observer; }
  // `regions` is null while no other region is linked.
  void set_regions(LinkedRegions* regions) { regions_ = regions; }
  // Sets whether the node holds a read lease. While it does, no log entry that is sent to it
  // commits without its acknowledgement. REQUIRES: a lease observer is set.
  void set_lease_holder(const object::NodeId& node, bool holds);
  // Runs `task` once every holder of a read lease has all local changes of the slots. REQUIRES:
  // those changes have been sent.
  void after_holders(std::span<const uint16_t> slots, runtime::Task task);
  // Whether the node has missed no log entry, and acknowledges about as quickly as the others.
  bool keeps_up(const object::NodeId& node) const;

  // storage::StoreSubscriber
  void changed(const object::Change& change) override;
  bool has_base(const object::Change& change) const override;
  // WriteBarrier
  void end_turn(uint64_t position) override;
  uint64_t pending_from() const override { return tracker_.pending_from(); }
  uint64_t pending_in(ReplicaSets set) const override { return tracker_.pending_in(set); }

  // Returns the interface through which anti-entropy and read repair apply changes here.
  repair::ReplicaAccess& access() const;
  ChangeIntake& intake() const;
  // Whether this replica's copy of the key may count in a quorum read by `reader`.
  bool may_vouch(const object::NodeId& reader, const object::Key& key) const;

  ActorDirectory& directory() const { return parts_.directory; }
  const WriteQuorumTracker& write_quorum() const { return tracker_; }
  // The dots of the shard's latest changes, both local and received.
  const repair::RecentDots& recent() const { return recent_; }
  // Sends a batch of changes as a repair, without retries. `applied` is true if the node confirmed
  // that it has them.
  void push(const object::NodeId& to, std::string_view batch,
            std::move_only_function<void(bool applied)> done);

  // Resends the node's unacknowledged messages. Call it when the connection is usable again.
  void on_up(const object::NodeId& node) { resend(peer_index(node)); }
  // Flow control: whether every replica of the slot has less than half its limit in its queue. A
  // replica that is down, is being probed, or has acknowledged nothing for stalled_us is ignored:
  // it should fall behind rather than delay the writes.
  bool send_window_open(uint16_t slot) const;
  // Sets the callback for the first acknowledgement after send_window_open() has returned false. It
  // is not called if set_map() opens the window.
  void on_send_window_open(std::function<void()> callback) {
    on_send_window_open_ = std::move(callback);
  }
  void offer(const object::NodeId& node);
  // Whether the node missed changes that will not be sent again, and has not caught up since.
  bool behind(const object::NodeId& node) const { return stats_of(node).behind; }
  // Whether every change so far was sent, and the node has acknowledged all that were sent to it.
  bool has_acknowledged_all(const object::NodeId& node) const {
    return turn_of_last_change() == tracker_.last_turn() &&
           stats_of(node).unacknowledged_bytes == 0;
  }

  // Changes from now on commit with `write` copies, the local one included, if that is less than
  // the cluster's W. Passing kWriteQuorumOfCluster restores the cluster's W.
  static constexpr unsigned kWriteQuorumOfCluster = UINT8_MAX;
  void lower_write_quorum(unsigned write) { needed_max_ = write - 1; }
  // The index of the log entry that carries the latest change. That entry may still be unsent.
  uint64_t turn_of_last_change() const {
    const bool has_unsent = !turn_groups_.empty() || !quorums_before_.empty();
    return tracker_.last_turn() + (has_unsent ? 1 : 0);
  }
  // Whether the log entries up to `turn` have committed or timed out, and no healthy replica has
  // one queued. A replica whose oldest queued message is older than `timeout_us` is ignored.
  bool has_delivered(uint64_t turn, uint64_t timeout_us = UINT64_MAX) const;
  // Whether every healthy replica has the changes that timed out.
  bool has_delivered_timed_out() const;
  // Whether every healthy replica has the changes that this node stored before its last restart.
  bool has_delivered_earlier_incarnations() const;
  // Sends changes to all replicas without the usual batching delay (quorum_peers.h) for a while,
  // because a client waits for more copies than the cluster's W.
  void hurry_copies();
  // Counts the other healthy replicas of the slot that have stored the log entry `turn`. With
  // `in_term`, a replica counts only if it also has the writes of earlier leaders.
  unsigned live_copies(uint16_t slot, uint64_t turn, bool in_term) const;
  // Picks one of the slots for each distinct set of replicas.
  std::vector<uint16_t> one_of_each_group(const object::SlotSet& slots) const;
  // Receives the range [first, end) of log entries that may have gained a copy.
  using AcknowledgementListener = std::function<void(uint64_t first, uint64_t end)>;
  void on_acknowledged(AcknowledgementListener listener) { on_acknowledged_ = std::move(listener); }
  const Statistics& statistics() const { return statistics_; }
  // The time from sending a log entry until it committed or timed out.
  const LatencyHistogram& latency() const { return latency_.histogram(); }
  // Returns the size and the age of the node's queue.
  ClusterStats::Peer stats_of(const object::NodeId& node) const;

 private:
  friend class ChangeReceiver;
  using PeerIndex = WriteQuorumTracker::Peer;
  static constexpr uint64_t kTooFewCopies = UINT64_MAX;

  // The message that carries one log entry (turn) to one replica.
  struct Message {
    enum class State : uint8_t {
      queued,        // it must be sent, or sent again
      in_flight,     // exactly one call with it is open
      acknowledged,  // it waits for earlier messages to be acknowledged, too
    };
    uint64_t turn = 0;
    uint64_t since_us = 0;  // when it was queued
    std::string body = {};
    State state = State::queued;
    bool lacked_base = false;   // The replica has responded to it with Verdict::lacks_base.
    uint64_t overtaken_us = 0;  // when another replica acknowledged this entry, or 0
    TurnTerms terms = {};
    std::vector<object::Splice> splices = {};  // large values that are sent with the body, uncopied

    object::SplicedBytes bytes() const { return {body, splices}; }
  };
  // The sending side of replication to one other node.
  struct Peer {
    Peer(const object::NodeId& node, const object::ActorTable& actors, ReplicaProgress& tracked)
        : id(node), progress(tracked), changes(actors) {}
    object::NodeId id{};
    ReplicaProgress& progress;     // its state; owned by the tracker
    object::ChangeWriter changes;  // the changes for the next log entry
    size_t header_bytes = 0;       // If not 0, the next entry is sent even without changes.
    // The messages in log order, from the first unacknowledged one on.
    std::deque<Message> queue;
    size_t queued_bytes = 0, queued_weight = 0;
    size_t open_calls = 0;         // includes the calls of messages that were dropped
    uint64_t acknowledged_us = 0;  // the time of its last acknowledgement
    ReplicaLag lag;
    // Identifies the current catch-up request, so that responses to earlier ones are ignored.
    uint64_t round = 0;
    unsigned requests = 0;  // sent in this round
    bool offered = false;   // offer() was called, and the node has not caught up since
    std::unique_ptr<runtime::Timer> retry, catch_up;

    size_t unsent_bytes() const { return header_bytes + changes.bytes(); }
    bool has_unsent_turn() const { return header_bytes != 0 || !changes.empty(); }
    // Whether it shares slots with this node now, or has been offered hints.
    bool is_replica() const { return round != 0; }
    bool is_probing() const { return progress.state() == ReplicaProgress::State::probing; }
  };

  uint16_t widest_group(uint16_t slot) const {
    return map_ == nullptr ? ReplicaMap::kNoGroup : map_->widest_group(slot);
  }
  PeerIndex peer_index(const object::NodeId& node);
  void update_holder_limit();
  void add_quorums(uint16_t number, std::vector<ReplicaMap::Requirement>& quorums) const;
  void allow_for_long_turn();
  uint64_t write_timeout_us() const;
  void require_copies(uint16_t number, unsigned copies);
  void send_when_journaled(uint64_t turn);
  void queue_turn(PeerIndex index, Message message);
  void send_message(PeerIndex index, Message& message);
  void resend(PeerIndex index);
  void on_response(PeerIndex index, uint64_t turn, cluster::PeerCalls::Response response);
  void give_up(PeerIndex index, Message& message, TurnTerms::Refusal why);
  void acknowledged(PeerIndex index, Message& message);
  void fall_behind(PeerIndex index, const char* why);
  void resume_sending(PeerIndex index);
  void begin_round(PeerIndex index);
  void catch_up_later(PeerIndex index);
  void request_catch_up(PeerIndex index);
  void on_catch_up_response(PeerIndex index, uint64_t round,
                            cluster::CallResult<CatchUp::State> result);
  bool peer_window_open(PeerIndex index) const;
  // Whether writes should not be throttled for the peer: it is down, being probed, or stalled.
  bool is_unresponsive(PeerIndex index) const;
  size_t memory_share() const;
  void arm_deadline_timer();
  void release_replies();

  const Parts parts_;
  const ReplicatorSettings settings_;
  std::unique_ptr<ChangeReceiver> receiver_;
  std::unique_ptr<MessageMemory> memory_;  // reuses the buffers of acknowledged messages
  repair::RecentDots recent_{settings_.recent_dots};
  uint64_t rounds_ = 0;
  std::shared_ptr<const ReplicaMap> map_;
  WriteQuorumTracker tracker_;
  std::unique_ptr<QuorumPeers> quorum_peers_;
  std::vector<std::unique_ptr<Peer>> peers_;  // by PeerIndex; never removed
  // For each slot, the last log entry that changed it, or kTooFewCopies if that had a lowered W.
  std::vector<uint64_t> turn_of_slot_ = std::vector<uint64_t>(object::kSlots);
  uint64_t journaled_turn_ = 0;        // Later log entries wait for the local journal.
  uint64_t turn_deadline_us_ = 0;      // the deadline of the newest log entry
  uint64_t grace_ends_us_ = 0;         // After a long command, no write times out before this.
  std::vector<uint16_t> turn_groups_;  // the replica groups that the next log entry goes to
  // By replica group: the copies that the next log entry needs, the local one included.
  std::vector<uint8_t> in_turn_;
  // The quorums that the unsent changes needed before set_map() replaced the map.
  std::vector<ReplicaMap::Requirement> quorums_before_;
  mutable uint64_t timed_out_delivered_ = 0;             // caches has_delivered_timed_out()
  mutable bool earlier_incarnations_delivered_ = false;  // caches true once no replica lacks them
  unsigned needed_max_ = kWriteQuorumOfCluster - 1;
  ReadLeaseObserver* leases_ = nullptr;
  LinkedRegions* regions_ = nullptr;
  Elections* elections_ = nullptr;
  Treatment treatment_ = Treatment::by_quorum;
  AcknowledgementListener on_acknowledged_;
  std::function<void()> on_send_window_open_;
  mutable bool send_window_was_full_ = false;  // send_window_open() returned false
  std::unique_ptr<runtime::Timer> deadline_;
  InSyncList in_sync_{parts_.scheduler};
  Statistics statistics_;
  CommitLatency latency_;
};

}  // namespace quorate::coordinator
