// Replicator: sends every change of a shard's own to the other replicas of its slot, and applies
// theirs (docs/internals/cluster.md, "A request").
//
// What a turn has changed goes to each other replica in one message (change_message.h), once the
// journal has it. A replica answers when its own journal has all of the message, as durably as
// appendfsync says. decided() is the position of the own journal up to which W copies are known,
// the own one included, or were given up; answers may not leave before.
//
// A message that is not acknowledged is sent again when the connection is back: applying a change
// twice is applying it once. A replica that leaves more than `unacknowledged_bytes_max` waiting
// falls behind: it is told nothing more until it is there again, then asked to catch up
// (catch_up.h). It is behind() until it says that it has.
//
// Thread: the shard's. Units: bytes, microseconds.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/locks/shard_coordinator.h"
#include "quorate/coordinator/replication/cluster_stats.h"
#include "quorate/coordinator/replication/latency_histogram.h"
#include "quorate/coordinator/replication/read_lease_observer.h"
#include "quorate/coordinator/replication/replica_lag.h"
#include "quorate/coordinator/replication/replica_map.h"
#include "quorate/coordinator/replication/replica_progress.h"
#include "quorate/coordinator/replication/write_quorum_tracker.h"
#include "quorate/object/change.h"
#include "quorate/object/slot_set.h"
#include "quorate/repair/recent_dots.h"
#include "quorate/repair/replica_access.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::coordinator {

struct ReplicatorSettings {
  uint64_t write_timeout_us = 2'000'000;
  uint64_t response_timeout_us = 30'000'000;  // then a message is sent again
  uint64_t retry_us = 200'000;                // when a replica cannot be reached
  // For each replica. A message counts as 32 MiB at most, however large its values. Less where the
  // shard has little memory (Replicator::memory_share).
  size_t unacknowledged_bytes_max = size_t{64} << 20;
  uint64_t stalled_us = 1'500'000;
  uint64_t catch_up_us = 1'000'000;  // between questions to a replica that fell behind
  size_t recent_dots = repair::RecentDots::kCapacity;
};

// Turns actors that peers name into handles of the own table.
class ActorDirectory {
 public:
  virtual ~ActorDirectory() = default;
  // Calls `done` with a handle for each actor, in their order, at once if all are known; else when
  // the new ones have been persisted. An error says that they could not be.
  using Done = repair::ReplicaAccess::Interned;
  virtual void intern(std::vector<object::Actor> actors, Done done) = 0;
};

// The promises between this node and other replicas (slot_promises.h, settled_slots.h), as
// Replicator needs them.
class Promises {
 public:
  virtual ~Promises() = default;
  // Of the last promise that the replica gave to this node; 0: none that counts.
  virtual uint64_t number_of(const object::NodeId& replica) const = 0;
  // The replica says that the promise of that number does not hold.
  virtual void broken_by(const object::NodeId& replica, uint64_t number) = 0;
  // Whether what this node promised to the other one holds.
  virtual bool kept(const object::NodeId& to, uint64_t number,
                    std::span<const uint16_t> slots) const = 0;
  // Whether a change may not be applied yet.
  virtual bool must_wait(const object::Change& change, const ChangeSender& from) = 0;
  // This node has changed something of the slot.
  virtual void changed_here(uint16_t slot) = 0;
  // A change of another node was applied.
  virtual void applied(const object::Change& change, const ChangeSender& from) = 0;
};

class ChangeIntake;
class MessageMemory;

class Replicator final : public storage::ChangeObserver,
                         public WriteBarrier,
                         public repair::ReplicaAccess {
 public:
  // What became of changes that were to be applied; the answer to a message.
  // `unpromised`: applied, but another node may have changed the slot unbeknown to the sender.
  // `unanswered`: applied, but the answers that an older release sent along were not given.
  enum class Verdict : uint8_t { applied, malformed, later, unpromised, unanswered };

  struct Parts {
    runtime::Loop& loop;
    cluster::PeerCalls& calls;
    ShardCoordinator& coordinator;
    const object::ActorTable& actors;
    ActorDirectory& directory;
    Promises* promises = nullptr;  // null: there are none
  };
  struct Statistics {
    uint64_t changes_sent = 0, changes_applied = 0;  // sent: each once, to however many
    uint64_t fell_behind = 0;
  };

  // Serves PeerService::replicate from now on. REQUIRES: the parts outlive it.
  Replicator(Parts parts, ReplicatorSettings settings);
  ~Replicator() override;

  // Takes effect for changes made from now on. What is under way stays so.
  void set_map(std::shared_ptr<const ReplicaMap> map);

  // Only replicas that keep their promise of the slot count as copies of what this turn changes.
  void rely(uint16_t slot);
  // Whether something that was changed here in the slot may not have its copies yet; or will not
  // have them soon, since it was to have fewer than others (lower_write_quorum).
  bool is_under_way(uint16_t slot) const {
    return turn_of_slot_[slot] >= tracker_.first_pending_turn();
  }
  bool has_too_few_copies(uint16_t slot) const { return turn_of_slot_[slot] == kTooFewCopies; }
  uint64_t changes_made() const { return statistics_.changes_sent; }

  // REQUIRES: the observer outlives all messages.
  void set_lease_observer(ReadLeaseObserver& observer) { leases_ = &observer; }
  // No turn is decided before every holder of a read lease has acknowledged it.
  void set_lease_holder(const object::NodeId& node, bool holds);
  // Runs `task` once no holder lacks anything that is here of the slots. REQUIRES: their changes
  // have been sent.
  void after_holders(std::span<const uint16_t> slots, runtime::Task task);
  // Whether the node has missed no turn, and acknowledges about as quickly as the others.
  bool keeps_up(const object::NodeId& node) const;

  // storage::ChangeObserver
  void changed(const object::Change& change) override;
  // WriteBarrier
  void end_turn(uint64_t position) override;
  uint64_t pending_from() const override { return tracker_.pending_from(); }

  // repair::ReplicaAccess
  void apply(const object::NodeId& from, std::string_view batch,
             std::move_only_function<void(Applied)> done) override;
  void intern(std::vector<object::Actor> actors, Interned done) override {
    parts_.directory.intern(std::move(actors), std::move(done));
  }
  void when_ready(const object::Key& key, Ready run) override {
    parts_.coordinator.when_ready(key, std::move(run));
  }
  void after_journal(runtime::Task task) override {
    parts_.coordinator.after_journal(std::move(task));
  }

  const WriteQuorumTracker& write_quorum() const { return tracker_; }
  // Former names of write_quorum() and pending_from().
  const WriteQuorumTracker& window() const { return tracker_; }
  uint64_t decided() const { return pending_from(); }
  // Of the shard's latest changes, own and applied.
  const repair::RecentDots& recent() const { return recent_; }
  // Sends a batch of changes once; `applied` says whether the node is known to have them.
  void push(const object::NodeId& to, std::string_view batch,
            std::move_only_function<void(bool applied)> done);

  // The node's connection can be used again: what it has not acknowledged is sent once more.
  void on_up(const object::NodeId& node) { ask_again(peer_index(node)); }
  // Whether the replicas of the slot keep up with what is changed here: less than half of what they
  // may leave unacknowledged waits for each. Not asked of a replica that is down, has fallen
  // behind, or has acknowledged nothing for stalled_us: it must fall behind rather than hold up the
  // others.
  bool has_room(uint16_t slot) const;
  // Is told, once, when something was acknowledged after has_room() has been false. Another map may
  // make room, too.
  void on_send_window_open(std::function<void()> told) { room_told_ = std::move(told); }
  // Asks the node, until it has done so, to catch up with what is here.
  void offer(const object::NodeId& node);
  // Whether the node missed changes that will not be sent again, and has not caught up since.
  bool behind(const object::NodeId& node) const;

  // What is changed from now on needs no more than W copies, the own one included, until this is
  // called with kWriteQuorumOfCluster.
  static constexpr unsigned kWriteQuorumOfCluster = UINT8_MAX;
  void lower_write_quorum(unsigned write) { needed_max_ = write - 1; }
  // Number of the turn in which what has been changed so far leaves, or left.
  uint64_t turn_of_last_change() const {
    const bool under_way = !turn_groups_.empty() || !quorums_before_.empty();
    return tracker_.last_turn() + (under_way ? 1 : 0);
  }
  // Whether all that was changed here up to the turn has its copies, and is at every healthy
  // replica. One that has acknowledged nothing for longer than the patience is not waited for.
  bool has_delivered(uint64_t turn, uint64_t patience_us = UINT64_MAX) const;
  // The same of changes that were given up, and of what only this node's disk had at its start.
  bool has_delivered_timed_out() const;
  bool has_delivered_earlier_incarnations() const;
  // Of the slots, one for each set of other replicas.
  std::vector<uint16_t> one_of_each_group(const object::SlotSet& slots) const;
  // Is told of turns [first, end) that a replica has now, too.
  using Heard = std::function<void(uint64_t first, uint64_t end)>;
  void on_acknowledged(Heard heard) { heard_ = std::move(heard); }
  const Statistics& statistics() const { return statistics_; }
  // Until turns of changes had their copies, or were given up.
  const LatencyHistogram& latency() const { return latency_; }
  // What the node has not acknowledged yet.
  ClusterStats::Peer stats_of(const object::NodeId& node) const;

 private:
  using PeerIndex = WriteQuorumTracker::Peer;
  static constexpr uint64_t kTooFewCopies = UINT64_MAX;

  // The message that carries one turn to one replica.
  struct Message {
    enum class State : uint8_t {
      queued,        // it must be sent, or sent again
      in_flight,     // exactly one call with it is open
      acknowledged,  // it waits for earlier messages to be acknowledged, too
    };
    uint64_t turn = 0;
    uint64_t since_us = 0;  // when it was queued
    uint64_t promise = 0;   // the replica's promise that it relies on, or 0
    std::string body;
    State state = State::queued;
    uint64_t overtaken_us = 0;  // when another replica acknowledged the turn, or 0
  };
  // The sending side of replication to one other node.
  struct Peer {
    Peer(const object::NodeId& node, const object::ActorTable& actors, ReplicaProgress& tracked)
        : id(node), progress(tracked), changes(actors) {}
    object::NodeId id{};
    ReplicaProgress& progress;     // its state; owned by the tracker
    object::ChangeWriter changes;  // the changes of the current turn
    std::vector<uint16_t> relied;  // the slots passed to rely() in this turn, with duplicates
    // Ordered by turn. The first message is unacknowledged, and progress knows its turn.
    std::deque<Message> queue;
    size_t queued_bytes = 0, queued_weight = 0;
    uint64_t acknowledged_us = 0;  // the time of its last acknowledgement
    ReplicaLag lag;
    // Catch-up rounds run in every state. Responses that belong to another round are ignored.
    uint64_t round = 0;
    unsigned requests = 0;  // sent in this round
    bool offered = false;   // offer() was called, and the node has not caught up since
    std::unique_ptr<runtime::Timer> retry, catch_up;

    // Whether it shares slots with this node now, or has been offered hints.
    bool is_replica() const { return round != 0; }
    bool is_probing() const { return progress.state() == ReplicaProgress::State::probing; }
  };

  uint16_t widest_group(uint16_t slot) const {
    return map_ == nullptr ? ReplicaMap::kNoGroup : map_->widest_group(slot);
  }
  PeerIndex peer_index(const object::NodeId& node);
  void serve(const object::NodeId& from, std::string_view body, cluster::PeerCalls::Reply reply);
  std::string begin_message(PeerIndex index, uint64_t turn, uint64_t promise, bool counts);
  void update_holder_limit();
  void add_quorums(uint16_t number, std::vector<ReplicaMap::Requirement>& quorums) const;
  uint64_t write_timeout_us() const;
  void send(PeerIndex index, uint64_t turn);
  void ask(PeerIndex index, Message& message);
  void ask_again(PeerIndex index);
  void answered(PeerIndex index, uint64_t turn, cluster::PeerCalls::Response answer);
  void acknowledged(PeerIndex index, Message& message);
  void retry_later(PeerIndex index);
  void fall_behind(PeerIndex index, const char* why);
  void resume_sending(PeerIndex index);
  void begin_round(PeerIndex index);
  void catch_up_later(PeerIndex index);
  void bring_up(PeerIndex index);
  void told(PeerIndex index, uint64_t round, cluster::PeerCalls::Response answer);
  bool has_room_for(PeerIndex index) const;
  // Whether nothing waits for the peer: it is down, or has acknowledged nothing for long.
  bool is_away(PeerIndex index) const;
  size_t memory_share() const;
  void watch_deadline();
  void release_replies();
  void record_latencies();

  const Parts parts_;
  const ReplicatorSettings settings_;
  std::unique_ptr<ChangeIntake> intake_;
  std::unique_ptr<MessageMemory> memory_;  // of messages that were acknowledged
  repair::RecentDots recent_{settings_.recent_dots};
  uint64_t rounds_ = 0;
  std::shared_ptr<const ReplicaMap> map_;
  WriteQuorumTracker tracker_;
  std::vector<std::unique_ptr<Peer>> peers_;  // by PeerIndex; never removed
  std::vector<uint64_t> turn_of_slot_ = std::vector<uint64_t>(object::kSlots);  // last changed in
  uint64_t turn_deadline_us_ = 0;                                               // of the last one
  std::vector<uint16_t> turn_groups_;                    // changed in this turn
  std::vector<uint8_t> in_turn_;                         // by group: copies needed, own too
  std::vector<ReplicaMap::Requirement> quorums_before_;  // … under maps before
  mutable uint64_t timed_out_delivered_ = 0;             // the last such turn
  mutable bool earlier_lives_delivered_ = false;         // to all replicas
  unsigned needed_max_ = kWriteQuorumOfCluster - 1;
  ReadLeaseObserver* leases_ = nullptr;
  Heard heard_;
  std::function<void()> room_told_;
  mutable bool room_asked_for_ = false;  // has_room() was false
  std::unique_ptr<runtime::Timer> deadline_;
  Statistics statistics_;
  LatencyHistogram latency_;
  std::deque<uint64_t> opened_us_;  // of turns that are not decided
  uint64_t first_opened_ = 1;       // number of the first of them
};

}  // namespace quorate::coordinator
