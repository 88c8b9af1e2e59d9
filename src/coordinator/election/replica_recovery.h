// ReplicaRecovery catches a replica up with its leader after an election, a missed turn or a power
// loss (docs/internals/consensus.md, "Power loss"). Thread: the shard's.
//
// The replica first pulls all slots from the leader, and is then *complete*: it has every change of
// earlier terms. Next the leader commits a *barrier*, an empty turn which proves that its term is
// the latest. A replica that reaches the barrier without a missed turn or a repair is *whole*: it
// has exactly a prefix of the turns. Otherwise it repeats both steps.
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

  // Whether the replica may have lost writes, and has installed no term since its start. It accepts
  // no changes meanwhile, because the next election may roll the group back to exactly its present
  // state.
  bool awaits_term() const;
  bool accepts_turns() const { return !sources_ && !awaits_term(); }
  bool admits(const object::NodeId& from, uint16_t slot) const;
  // Accepts repairs from these voters until stop(), because a candidate has asked for that.
  void admit(std::vector<object::NodeId> voters) { admitted_ = std::move(voters); }

  // ---- what changes the state
  // The replica has installed a term whose leader has sent the turns up to `last_turn`.
  void begin_following(uint64_t last_turn, const storage::Rollback& rollback, bool is_new_term);
  void begin_leading(const storage::Rollback& rollback);
  // Accepts repairs again from the replicas that the leader's `rollback` no longer quarantines,
  // because they have dropped the changes that it undid.
  void lift_quarantines(const storage::Rollback& rollback);
  // Records that the turn (log entry) has arrived, and notes a gap if the turn before it,
  // `previous`, has not. REQUIRES: the turn is of the installed term.
  void note_turn(uint64_t turn, uint64_t previous);
  void note_repair(uint16_t slot);
  // These slots were dropped, so the replica lacks committed changes.
  void note_incomplete(const object::SlotSet& slots);
  // Notes damage that was found while the process runs. The replica must then install a term again.
  void note_damage() { has_installed_ = false; }

  // ---- catching up
  // Begins to catch up with the leader of the installed term.
  void follow(const Ballot& term);
  // Continues the catch-up that follow() began. Call it periodically, because an attempt may fail.
  void resume();
  void stop();

 private:
  struct Barrier {
    uint64_t turn = 0;
    uint64_t repairs = 0;  // the value of repairs_ when the barrier was requested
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
  // `gaps_` counts how often the replica has missed turns. `closed_gaps_` is its value at the start
  // of the last successful pull, so the two are equal if nothing is missing.
  uint64_t gaps_ = parts_.history().is_whole ? 0 : 1, closed_gaps_ = 0;
  uint64_t repairs_ = 0;
  std::optional<Barrier> barrier_;  // It has committed, but its turn has not arrived here.
  runtime::Async<runtime::Status> catch_up_;
};

}  // namespace quorate::coordinator
