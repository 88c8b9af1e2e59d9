#include "coordinator/election/replica_recovery.h"

#include <algorithm>

#include "quorate/runtime/assert.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/log.h"

#include "coordinator/election/group_table.h"

namespace quorate::coordinator {

using runtime::Async;
using runtime::Status;
using storage::Memory;

bool ReplicaRecovery::awaits_term() const {
  return !has_installed_ && parts_.memory() != Memory::intact;
}

bool ReplicaRecovery::admits(const object::NodeId& from, uint16_t slot) const {
  if (sources_) return std::ranges::find(*sources_, from) != sources_->end();
  if (std::ranges::contains(admitted_, from)) return true;
  if (!has_installed_ && parts_.shard.history().memory_of(slot) != Memory::intact) return false;
  return !parts_.history().rollback.quarantines(from);
}

// ---- what changes the state

void ReplicaRecovery::save(bool is_whole) {
  if (parts_.history().is_whole == is_whole) return;
  storage::GroupHistory next = parts_.history();
  next.is_whole = is_whole;
  parts_.shard.history().save(parts_.id(), next);
}

void ReplicaRecovery::begin_following(uint64_t last_turn, const storage::Rollback& rollback,
                                      bool is_new_term) {
  storage::TurnHistory& history = parts_.shard.history();
  if (is_new_term) history.reset_marks(parts_.slots());
  storage::GroupHistory next{last_turn, false, rollback};
  if (!is_new_term) next.turn = std::max(last_turn, parts_.history().turn);
  std::erase(next.rollback.quarantined, parts_.view().self_id());
  history.save(parts_.id(), next);
  has_installed_ = true;
  ++gaps_;
  const storage::HardState& hard_state = parts_.hard_state();
  if (is_new_term && hard_state.complete == hard_state.installed) closed_gaps_ = gaps_;
}

// The new leader needs no catch-up, because its state is by definition the term's initial state.
void ReplicaRecovery::begin_leading(const storage::Rollback& rollback) {
  const storage::HardState& hard_state = parts_.hard_state();
  QUORATE_ASSERT(hard_state.installed.node == parts_.view().self_id());
  parts_.shard.history().resolve_repairs(parts_.slots(), 0);
  begin_following(0, rollback, true);
  closed_gaps_ = gaps_;
  save(true);
}

void ReplicaRecovery::lift_quarantines(const storage::Rollback& rollback) {
  storage::GroupHistory next = parts_.history();
  if (next.rollback.ballot != rollback.ballot) return;
  std::erase_if(next.rollback.quarantined,
                [&](const object::NodeId& node) { return !rollback.quarantines(node); });
  parts_.shard.history().save(parts_.id(), next);
}

void ReplicaRecovery::note_turn(uint64_t turn, uint64_t previous) {
  if (previous > parts_.history().turn) {
    ++gaps_;
    save(false);
  }
  parts_.shard.history().advance(parts_.id(), turn);
}

// Notes a change from anti-entropy or read repair. It may come from a log entry that has not
// arrived here, so a follower clears is_whole (it has exactly a prefix of the log). The leader
// keeps the flag: no replica has an entry that it lacks, and after a power loss it accepts no
// repair in its old term.
void ReplicaRecovery::note_repair(uint16_t slot) {
  ++repairs_;
  parts_.shard.history().mark_repaired(slot);
  const Ballot& term = parts_.hard_state().installed;
  if (term.node != parts_.view().self_id() || term != parts_.hard_state().promised) save(false);
}

void ReplicaRecovery::note_incomplete(const object::SlotSet& slots) {
  if (parts_.hard_state().installed.node != parts_.view().self_id()) ++gaps_;
  save(false);
  parts_.shard.groups.note_incomplete(slots);
}

// ---- catching up

void ReplicaRecovery::follow(const Ballot& term) {
  QUORATE_ASSERT(term == parts_.hard_state().installed);
  followed_ = term;
  resume();
}

void ReplicaRecovery::stop() {
  catch_up_ = {};
  admitted_.clear();
  followed_.reset();
  barrier_.reset();
}

bool ReplicaRecovery::must_pull() const {
  const storage::HardState& hard_state = parts_.hard_state();
  if (hard_state.installed.node == parts_.view().self_id()) return false;
  return hard_state.complete != hard_state.installed ||
         (parts_.shard.may_discard_writes() && closed_gaps_ != gaps_);
}

void ReplicaRecovery::resume() {
  if (!followed_ || catch_up_.is_running()) return;
  pass_barrier();
  const bool lacks_barrier = parts_.shard.may_discard_writes() && parts_.is_current() &&
                             (!parts_.history().is_whole || parts_.memory() != Memory::intact);
  if (!must_pull() && !lacks_barrier) return;
  catch_up_ = catch_up(*followed_);
  catch_up_.start();
}

// Pulls all slots from the leader if must_pull(). If elections can discard writes and the group is
// current, it then has the leader commit an empty log entry. The pull also restores entries that
// this replica acknowledged and then lost, because the leader sends a slot only after its commit.
Async<Status> ReplicaRecovery::catch_up(Ballot term) {
  QUORATE_ASSERT(parts_.hard_state().installed == term && parts_.hard_state().promised == term);
  if (must_pull()) {
    const uint64_t gaps = gaps_;
    std::vector<object::NodeId> leader{term.node};
    Status status = co_await repair_.pull(parts_.slots(), std::move(leader));
    if (!status) co_return status;
    storage::HardState next = parts_.hard_state();
    next.complete = term;
    parts_.state.save(next);
    closed_gaps_ = gaps;
  }
  if (!parts_.shard.may_discard_writes() || !parts_.is_current()) co_return Status();

  const uint64_t repairs = repairs_;
  runtime::Future<std::optional<uint64_t>> committed(parts_.loop());
  request_barrier_(term, committed.setter());
  const std::optional<uint64_t> turn = co_await committed;
  if (!turn) co_return runtime::fail("the term commits no turn");
  if (parts_.memory() != Memory::intact) {
    parts_.shard.history().set_memory(parts_.slots(), Memory::intact);
    reach(runtime::Probe::recovered_by_catch_up);
    spdlog::log(parts_.log_level(), "The group of slot {} has recovered here in term {}",
                parts_.slots().first(), term.round);
    runtime::report_event({.kind = runtime::EventKind::damage,
                           .text = "This node has fetched the writes that it may have lost"});
  }
  barrier_ = Barrier{*turn, repairs};
  pass_barrier();
  co_return Status();
}

void ReplicaRecovery::pass_barrier() {
  const uint64_t turn = parts_.history().turn;
  if (!barrier_ || turn < barrier_->turn) return;
  const bool is_whole = barrier_->repairs == repairs_ && closed_gaps_ == gaps_ &&
                        parts_.hard_state().complete == followed_;
  barrier_.reset();
  if (!is_whole) return;
  parts_.shard.history().resolve_repairs(parts_.slots(), turn);
  save(true);
}

}  // namespace quorate::coordinator
