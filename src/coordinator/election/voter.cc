// A replica's *tail* is its keys with uncommitted changes (tail.h). A term is *proposed* until a
// majority has installed its initial state, and then *established*.
#include "coordinator/election/voter.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/mutants.h"

#include "coordinator/election/group_table.h"
#include "coordinator/election/term_log.h"

namespace quorate::coordinator {
namespace {

using runtime::Async;
using runtime::Mutant;
using runtime::Status;
using storage::Memory;

constexpr uint64_t kPollTimeoutUs = 1'000'000;

}  // namespace

Voter::Voter(const ElectionParts& parts, TailRepair& repair, ReplicaRecovery& recovery,
             Divergence& divergence, Receipts& receipts, std::function<void()> on_promise)
    : parts_(parts),
      repair_(repair),
      recovery_(recovery),
      divergence_(divergence),
      receipts_(receipts),
      on_promise_(std::move(on_promise)) {}

// ---- promises

Vote Voter::vote(const object::NodeId& candidate, const VoteRequest& request) {
  Vote vote = parts_.shard.groups.vote_for(parts_.slots(), parts_.id(), candidate, request);
  vote.is_granted = vote.is_granted && request.is_closing == !parts_.is_current() &&
                    parts_.takes_part() && parts_.is_chosen(candidate) &&
                    !may_have_forgotten_promises() && parts_.host().may_hand_over(parts_.slots());
  if (vote.is_granted && request.ballot != Ballot()) {
    promise(request.ballot);
    vote.hard_state = hard_state();
    vote.tail = parts_.tail.encoded();
    vote.receipts = receipts_.log();
    parts_.shard.groups.add_records(parts_.slots(), vote);
  }
  return vote;
}

// Until its first promise, a new group uses the highest ballot that this replica has promised in
// the groups that it replaces.
Ballot Voter::promised() const {
  if (hard_state().is_active) return hard_state().promised;
  return parts_.shard.groups.promised_in(parts_.slots());
}

void Voter::promise(const Ballot& ballot) {
  stop();
  receipts_.begin();
  QUORATE_ASSERT(ballot > promised());
  if (!hard_state().is_active) parts_.shard.groups.activate(parts_.id());
  storage::HardState next = hard_state();
  next.promised = ballot;
  parts_.state.save(next);
  position_ = 0;
  is_source_ = false;
  committed_.reset();
  parts_.tail.freeze();
  ++parts_.shard.promises;
  on_promise_();
}

void Voter::stop() {
  installation_ = {};
  repair_.remove_replaced();
  recovery_.stop();
  respond_to_installation(Installation::failed);
}

bool Voter::may_have_forgotten_promises() const {
  return !has_polled_ && parts_.memory() == Memory::damaged;
}

void Voter::relearn_promises() {
  if (!may_have_forgotten_promises() || !parts_.takes_part() || poll_.is_running()) return;
  poll_ = poll_voters();
  poll_.start();
}

Async<Status> Voter::poll_voters() {
  Ballot highest;
  const std::vector<object::NodeId> voters = parts_.voters();
  for (const object::NodeId& voter : voters) {
    if (voter == parts_.view().self_id() || !parts_.remains(voter)) continue;
    const std::optional<Vote> vote = co_await ask_for_hard_state(parts_, voter, kPollTimeoutUs);
    if (!vote) co_return runtime::fail("a voter does not respond");
    highest = std::max(highest, vote->hard_state.promised);
  }
  if (!parts_.takes_part()) co_return runtime::fail("the group has been replaced");
  if (highest > promised()) promise(highest);
  has_polled_ = true;
  reach(runtime::Probe::promises_relearned);
  co_return Status();
}

// ---- turns

bool Voter::has_foreign_tail() const {
  if (installation_.is_running()) return true;
  return !parts_.tail.empty() &&
         (hard_state().torn || hard_state().tail_term != hard_state().promised);
}

void Voter::note_committed(uint64_t turn) {
  committed_ = std::max(committed_.value_or(0), turn);
  position_ = std::max(position_, turn);
  if (end_catch_up_) std::exchange(end_catch_up_, nullptr)({});
  if (has_foreign_tail()) return;
  parts_.tail.follow(hard_state().promised);
  parts_.tail.commit(hard_state().promised, turn);
}

// Decides whether this replica accepts the turn. If the turn's ballot is higher than the promised
// one, the replica promises it without a vote, because only an elected leader sends turns.
Voter::Acceptance Voter::check(const TurnHeader& header) {
  if (parts_.takes_part() && header.ballot > promised()) promise(header.ballot);
  const bool is_promised = hard_state().is_active && header.ballot == hard_state().promised;
  if (is_promised) note_committed(header.committed);
  if (header.ballot < parts_.history().rollback.ballot) return Acceptance::superseded;
  const bool follows = hard_state().installed == header.ballot && !installation_.is_running();
  if (!recovery_.accepts_turns() ||
      (is_promised && parts_.shard.may_discard_writes() && !follows)) {
    return Acceptance::not_yet;
  }
  if (header.turn <= header.committed) {
    const bool has_stale_keys = parts_.shard.groups.has_frozen_tail(parts_.slots());
    return has_stale_keys ? Acceptance::not_yet : Acceptance::accepted;
  }
  if (!is_promised && header.ballot <= promised()) {
    return runtime::mutant(Mutant::old_ballot_accepted) ? Acceptance::accepted
                                                        : Acceptance::superseded;
  }
  const bool has_gap = header.previous > position_ && !runtime::mutant(Mutant::gap_accepted);
  return !is_promised || has_foreign_tail() || has_gap ? Acceptance::not_yet : Acceptance::accepted;
}

void Voter::accept(const TurnHeader& header) {
  QUORATE_ASSERT(recovery_.accepts_turns());
  if (hard_state().is_active && header.ballot == hard_state().promised && header.turn > position_) {
    // With W <= N/2, a log entry without keys is not tracked as uncommitted. Change feeds wait for
    // all tracked entries, so it would block them while the cluster has no majority.
    const bool has_keys =
        header.keys && (!header.keys->empty() || parts_.view().has_strict_writes());
    if (has_keys) parts_.tail.add(header.turn, *header.keys);
    position_ = header.turn;
    last_turn_us_ = parts_.shard.now_us();
  }
  if (header.ballot == hard_state().installed) recovery_.note_turn(header.turn, header.previous);
  receipts_.accept(header);
}

// Whether to accept a change that needs no majority. It is refused if its key has an uncommitted
// change that needs one, or while this replica awaits the term of a healthy candidate other than
// itself and `from`. A new leader could then overwrite the key without having fetched the change.
bool Voter::accepts_loose_change(const object::Change& change, const object::NodeId& from) const {
  const Ballot& ballot = hard_state().promised;
  const bool is_electing = ballot != hard_state().installed && ballot.node != from &&
                           ballot.node != parts_.view().self_id() && parts_.is_healthy(ballot.node);
  return !is_electing && !parts_.tail.has_strict_change({change.key, 0, change.slot, change.db});
}

// ---- terms

void Voter::install(const object::NodeId& from, InstallRequest request,
                    cluster::Responder<Installation> reply) {
  const Ballot ballot = request.term;
  if (!parts_.takes_part() || ballot.node != from || may_have_forgotten_promises() ||
      (recovery_.awaits_term() && !std::exchange(has_requested_records_, true))) {
    return reply(Installation::failed);
  }
  if (ballot > promised()) promise(ballot);
  if (!hard_state().is_active || ballot != hard_state().promised) {
    return reply(Installation::superseded);
  }
  receipts_.note_last_turn(ballot, request.last_turn);
  if (request.stage != InstallRequest::Stage::proposed) note_committed(request.committed);
  // Once a majority has installed the term, the keys in `request.tail` are committed. The ordinary
  // catch-up brings those keys, so they are not copied here.
  if (committed_) request.tail.clear();
  if (hard_state().installed != ballot || has_foreign_tail() || recovery_.awaits_term()) {
    waiting_.push_back(reply);
    if (installation_.is_running()) return;
    installation_ = run_installation(std::move(request));
    return installation_.start();
  }
  recovery_.lift_quarantines(request.rollback);
  recovery_.follow(ballot);
  const bool is_complete = hard_state().complete == ballot;
  parts_.shard.scheduler.after_journal([reply, is_complete] {
    reply(is_complete ? Installation::complete : Installation::installed);
  });
}

bool Voter::must_drop_slots(const InstallRequest& request) const {
  return parts_.memory() == Memory::damaged ||
         (request.rollback.quarantines(parts_.view().self_id()) &&
          request.rollback.ballot != parts_.history().rollback.ballot);
}

// Installs the term. If no majority has installed it yet, the voter first catches up with the
// leader, so that a majority has every committed change. Even if the leader then loses its disk,
// some replica can still overwrite the uncommitted keys of a voter that missed the election.
Async<Status> Voter::run_installation(InstallRequest request) {
  const Ballot ballot = request.term;
  const bool catches_up = !committed_ && hard_state().installed != ballot;
  Status status = co_await transfer(request, catches_up);
  if (!status) {
    spdlog::debug("Term {} cannot be installed yet: {}", ballot.round, status.error().message);
    respond_to_installation(Installation::failed);
    co_return status;
  }
  finish_installation(request, catches_up && !committed_);
  runtime::Future<bool> is_synced(parts_.loop());
  parts_.shard.scheduler.when_synced([set = is_synced.setter()] { set(true); });
  co_await is_synced;
  respond_to_installation(Installation::installed);
  co_return Status();
}

// Discards, copies and pulls what is needed for this replica to have the new term's initial state.
Async<Status> Voter::transfer(const InstallRequest& request, bool catches_up) {
  const Ballot ballot = request.term;
  const bool drops_slots = must_drop_slots(request);
  const bool has_old_tail =
      !parts_.tail.empty() && (hard_state().torn || hard_state().tail_term != ballot);
  if (!has_old_tail && !drops_slots && !catches_up && request.tail.empty()) co_return Status();
  TailRepair::Task task{ballot, {}, {ballot.node}, std::nullopt};
  task.is_established = committed_.has_value();
  std::optional<ReplicaRecovery::Transfer> exclusive;
  if (drops_slots || recovery_.awaits_term() ||
      parts_.history().rollback.quarantines(ballot.node)) {
    exclusive.emplace(recovery_, task.sources);
  }
  parts_.tail.freeze();
  Status status;
  if (drops_slots) {
    status = co_await divergence_.drop(parts_.slots(), ballot.node, request.rollback.end);
    if (!status) co_return status;
  }
  const bool is_adopted = !drops_slots && !hard_state().torn && (is_source_ || !has_old_tail);
  if (!is_adopted && !parts_.tail.empty()) task.discards_from = ballot.node;
  if (!request.tail.empty()) task.adopted.push_back({ballot.node, request.tail, request.records});
  status = co_await repair_.run(task);
  if (status && catches_up && !committed_) {
    status = co_await catch_up(ballot.node);
  }
  if (!status) co_return status;
  // Treat the keys as committed if a majority has installed the term, or if this replica and the
  // leader are a majority. If neither holds, they stay marked as uncommitted, because a rival
  // candidate may still adopt the discarded changes.
  const bool is_committed = committed_ || !followers_have_tails(parts_.state.group());
  parts_.tail.resolve(ballot, is_committed ? std::string() : parts_.tail.encoded());
  co_return status;
}

// Pulls all slots from the new leader. It returns early if a majority installs the term meanwhile.
Async<Status> Voter::catch_up(object::NodeId leader) {
  runtime::Future<Status> pulled(parts_.loop());
  end_catch_up_ = pulled.setter();
  parts_.shard.puller.pull_urgently(parts_.slots(), {leader}, pulled.setter());
  co_return co_await pulled;
}

void Voter::finish_installation(const InstallRequest& request, bool is_complete) {
  const Ballot& term = request.term;
  QUORATE_ASSERT(hard_state().is_active && hard_state().promised == term);
  QUORATE_ASSERT(hard_state().installed <= term);
  spdlog::log(parts_.log_level(), "This node follows node {} in term {} of the group of slot {}",
              object::node_id_text(term.node).substr(0, 12), term.round, parts_.slots().first());
  parts_.shard.store().update_intents(request.records);
  storage::HardState next = hard_state();
  const bool is_new_term = std::exchange(next.installed, term) != term;
  if (is_complete) next.complete = term;
  parts_.state.save(next);
  parts_.tail.follow(term);
  recovery_.begin_following(request.last_turn, request.rollback, is_new_term);
  recovery_.follow(term);
}

void Voter::respond_to_installation(Installation result) {
  if (waiting_.empty()) return;
  parts_.shard.scheduler.after_journal([replies = std::exchange(waiting_, {}), result] {
    for (const cluster::Responder<Installation>& reply : replies) reply(result);
  });
}

Async<std::optional<Vote>> ask_for_hard_state(const ElectionParts& parts, object::NodeId voter,
                                              uint64_t timeout_us) {
  runtime::Future<std::optional<Vote>> vote(parts.loop());
  parts.call(voter, VoteRequest{{}, !parts.is_current()}, timeout_us,
             [voter, set = vote.setter()](cluster::CallResult<Vote> given) {
               if (given) given->voter = voter;
               set(given ? std::optional(*std::move(given)) : std::nullopt);
             });
  co_return co_await vote;
}

}  // namespace quorate::coordinator
