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

void respond(const cluster::PeerCalls::Reply& reply, Installation result) {
  const char byte = static_cast<char>(result);
  reply({&byte, 1});
}

}  // namespace

Voter::Voter(const ElectionParts& parts, TailRepair& repair, Receipts& receipts,
             std::function<void()> on_promise)
    : parts_(parts), repair_(repair), receipts_(receipts), on_promise_(std::move(on_promise)) {}

// ---- promises

Vote Voter::vote(const object::NodeId& candidate, const VoteRequest& request) {
  const cluster::ClusterView& view = parts_.view();
  Vote vote = parts_.shard.groups.vote_for(parts_.slots(), parts_.id(), candidate, request);
  if (request.is_draining) {
    vote.is_retired = !parts_.is_current && !standing().is_active;
    vote.is_granted = vote.is_granted && !parts_.is_current && parts_.takes_part();
  } else {
    vote.is_granted = vote.is_granted && parts_.is_current &&
                      view.member(view.coordinator(parts_.slots().first())).id == candidate;
  }
  vote.is_granted = vote.is_granted && parts_.host().may_promise(candidate, parts_.slots());
  if (vote.is_granted && request.ballot != Ballot()) {
    promise(request.ballot);
    vote.standing = standing();
    vote.tail = parts_.tail.encoded();
    vote.receipts = receipts_.log();
    parts_.shard.groups.add_records(parts_.slots(), vote);
  }
  return vote;
}

// A group that is not active continues the ballots of those that had its slots.
Ballot Voter::promised() const {
  if (standing().is_active) return standing().promised;
  return parts_.shard.groups.inherited_standing(parts_.slots()).promised;
}

void Voter::promise(const Ballot& ballot) {
  stop();
  receipts_.begin();
  QUORATE_ASSERT(ballot > promised());
  if (!standing().is_active) parts_.shard.groups.activate(parts_.id());
  storage::Standing next = standing();
  next.promised = ballot;
  parts_.state.save(next);
  position_ = 0;
  committed_.reset();
  parts_.tail.freeze();
  ++parts_.shard.promises;
  if (ballot.node != object::NodeId()) parts_.host().on_promised(ballot.node, parts_.slots());
  on_promise_();
}

// No node has the ID zero, so the next round with that ID is lower than the next ballot of any
// node.
void Voter::renounce_except(const object::NodeId& node) {
  const Ballot& promised = standing().promised;
  if (standing().is_active && promised.node != node && promised.node != object::NodeId()) {
    promise({promised.round + 1, {}});
  }
}

void Voter::stop() {
  installation_ = {};
  catch_up_ = {};
  respond_to_installation(Installation::failed);
}

// ---- turns

bool Voter::has_foreign_tail() const {
  if (installation_.is_running()) return true;
  return !parts_.tail.empty() && (standing().torn || standing().tail_term != standing().promised);
}

void Voter::note_committed(uint64_t turn) {
  committed_ = std::max(committed_.value_or(0), turn);
  position_ = std::max(position_, turn);
  if (has_foreign_tail()) return;
  parts_.tail.follow(standing().promised);
  parts_.tail.commit(standing().promised, turn);
}

// Only the coordinator of an established term sends turns, so a higher ballot needs no vote.
Voter::Acceptance Voter::check(const TurnHeader& header) {
  if (parts_.takes_part() && header.ballot > promised()) promise(header.ballot);
  const bool is_promised = standing().is_active && header.ballot == standing().promised;
  if (is_promised) note_committed(header.committed);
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
  if (standing().is_active && header.ballot == standing().promised && header.turn > position_) {
    if (header.keys) parts_.tail.add(header.turn, *header.keys);
    position_ = header.turn;
  }
  receipts_.accept(header);
}

// ---- terms

void Voter::install(const object::NodeId& from, InstallRequest request,
                    cluster::PeerCalls::Reply reply) {
  const Ballot ballot = request.term.ballot;
  if (!parts_.takes_part() || ballot.node != from) return respond(reply, Installation::failed);
  if (ballot > promised()) promise(ballot);
  if (!standing().is_active || ballot != standing().promised) {
    return respond(reply, Installation::superseded);
  }
  receipts_.note_last_turn(ballot, request.last_turn);
  if (request.stage != InstallRequest::Stage::proposed) note_committed(request.committed);
  if (committed_) request.tail.clear();  // It has committed, and arrives like any other change.
  if (standing().installed.ballot != ballot || has_foreign_tail()) {
    waiting_.push_back(reply);
    if (installation_.is_running()) return;
    const bool discards = has_foreign_tail();
    if (!discards && request.tail.empty()) return finish_installation(request);
    installation_ = run_installation(std::move(request), discards);
    return installation_.start();
  }
  catch_up_if_possible(request);
  const bool is_complete = standing().complete == ballot;
  parts_.shard.coordinator.after_journal([reply, is_complete] {
    respond(reply, is_complete ? Installation::complete : Installation::installed);
  });
}

Async<Status> Voter::run_installation(InstallRequest request, bool discards) {
  const Ballot ballot = request.term.ballot;
  TailRepair::Task task{ballot, request.tail, {ballot.node}, std::nullopt};
  if (discards) task.discards_from = ballot.node;
  parts_.tail.freeze();
  Async<Status> repairing = repair_.run(std::move(task));
  Status status = co_await repairing;
  if (!status) {
    spdlog::debug("Term {} cannot be installed yet: {}", ballot.round, status.error().message);
    respond_to_installation(Installation::failed);
    co_return status;
  }
  // With the coordinator's copy, this one may already make a majority.
  const bool is_committed = committed_ || !followers_have_tails(parts_.state.group());
  parts_.tail.resolve(ballot, is_committed ? std::string() : request.tail);
  finish_installation(request);
  co_return status;
}

void Voter::finish_installation(const InstallRequest& request) {
  parts_.shard.store().update_intents(request.records);
  storage::Standing next = standing();
  next.installed = request.term;
  parts_.state.save(next);
  parts_.tail.follow(request.term.ballot);
  catch_up_if_possible(request);
  respond_to_installation(Installation::installed);
}

void Voter::catch_up_if_possible(const InstallRequest& request) {
  const Ballot& term = request.term.ballot;
  if (!request.is_complete || standing().complete == term || catch_up_.is_running()) return;
  catch_up_ = catch_up(term);
  catch_up_.start();
}

void Voter::respond_to_installation(Installation result) {
  if (waiting_.empty()) return;
  parts_.shard.coordinator.after_journal([replies = std::exchange(waiting_, {}), result] {
    for (const cluster::PeerCalls::Reply& reply : replies) respond(reply, result);
  });
}

Async<Status> Voter::catch_up(Ballot term) {
  std::vector<object::NodeId> coordinator{term.node};
  Async<Status> pulling = repair_.pull(parts_.slots(), std::move(coordinator));
  Status status = co_await pulling;
  storage::Standing next = standing();
  if (status) next.complete = term;
  parts_.state.save(next);
  co_return status;
}

}  // namespace quorate::coordinator
