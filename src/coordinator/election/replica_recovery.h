// ReplicaRecovery tracks how this replica's state relates to the turns of its group, and brings it
// back to the full state of the installed term (docs/internals/consensus.md, "Power loss").
//
// A replica that has installed a term pulls all slots from the coordinator, and is then *complete*.
// A barrier follows, which is an empty turn that commits after the request. It proves that the term
// is still the latest one, which ends a recovery. A replica that reaches the barrier without a
// further gap or repair is *whole*. A gap or a repair makes it repeat those steps.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "quorate/runtime/async.h"

#include "coordinator/election/election_messages.h"
#include "coordinator/election/election_parts.h"
#include "coordinator/election/tail_repair.h"

namespace quorate::coordinator {

class ReplicaRecovery {
 public:
  // Receives the number of the barrier's turn, or nothing if it has not committed.
  using BarrierDone = std::move_only_function<void(std::optional<uint64_t>)>;
  using RequestBarrier = std::function<void(const Ballot& term, BarrierDone)>;

  // While this exists, the replica merges repairs only from these nodes, and accepts no turns.
  class Transfer {
   public:
    Transfer(ReplicaRecovery& of, std::vector<object::NodeId> sources) : of_(of) {
      QUORATE_ASSERT(!of_.sources_);
      of_.sources_ = std::move(sources);
    }
    ~Transfer() { of_.sources_.reset(); }
    Transfer(const Transfer&) = delete;
    Transfer& operator=(const Transfer&) = delete;

   private:
    ReplicaRecovery& of_;
  };

  // REQUIRES: the parts and the repair outlive it.
  ReplicaRecovery(const ElectionParts& parts, TailRepair& repair, RequestBarrier request_barrier)
      : parts_(parts), repair_(repair), request_barrier_(std::move(request_barrier)) {}

  // Whether the replica may have forgotten something, and has installed no term since its start. It
  // keeps its state unchanged meanwhile, because a rollback may need it.
  bool awaits_term() const;
  bool accepts_turns() const { return !sources_ && !awaits_term(); }
  bool admits(const object::NodeId& from, uint16_t slot) const;
  // A candidate asks this replica to catch up with these voters. That holds until stop().
  void admit(std::vector<object::NodeId> voters) { admitted_ = std::move(voters); }

  // ---- what changes the state
  // The replica has installed a term, whose coordinator has had the turns up to `last_turn`.
  void begin_following(uint64_t last_turn, const storage::Rollback& rollback, bool is_new_term);
  // The replica has installed the term that it has won.
  void begin_leading(const storage::Rollback& rollback);
  // Ends the quarantine of the replicas that `rollback` no longer names.
  void lift_quarantines(const storage::Rollback& rollback);
  // REQUIRES: the turn is of the installed term.
  void note_turn(uint64_t turn, uint64_t previous);
  void note_repair(uint16_t slot);
  // These slots were dropped, so the replica lacks committed changes.
  void note_incomplete(const object::SlotSet& slots);
  // The replica has turned out to be damaged while it runs, so it needs a term again.
  void note_damage() { has_installed_ = false; }

  // ---- catching up
  // Begins to catch up with the winner of the installed term.
  void follow(const Ballot& term);
  // Starts whatever step is missing. Call it from time to time, because a step may fail.
  void resume();
  void stop();

 private:
  struct Barrier {
    uint64_t turn = 0;
    uint64_t repairs = 0;  // repairs_ at the request
  };

  void save(bool is_whole);
  bool must_pull() const;
  runtime::Async<runtime::Status> catch_up(Ballot term);
  void pass_barrier();

  const ElectionParts& parts_;
  TailRepair& repair_;
  const RequestBarrier request_barrier_;
  bool has_installed_ = false;  // since the process started
  std::optional<std::vector<object::NodeId>> sources_;
  std::vector<object::NodeId> admitted_;
  std::optional<Ballot> followed_;
  // A replica that is not whole at its start may have a gap, too.
  uint64_t gaps_ = parts_.history().is_whole ? 0 : 1, closed_gaps_ = 0;
  uint64_t repairs_ = 0;
  std::optional<Barrier> barrier_;  // It has committed, but its turn has not arrived here.
  runtime::Async<runtime::Status> catch_up_;
};

}  // namespace quorate::coordinator
