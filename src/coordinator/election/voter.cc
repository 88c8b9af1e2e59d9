#include "coordinator/election/voter.h"

#include <algorithm>
#include <utility>

#include "quorate/coordinator/leadership/slot_promises.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/mutants.h"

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
    : parts_(parts),
      repair_(repair),
      receipts_(receipts),
      on_promise_(std::move(on_promise)),
      leases_end_us_(parts.loop().clock().monotonic_us() + SlotPromises::kLeaseUs) {}

// ---- promises

Vote Voter::vote(const object::NodeId& candidate, const VoteRequest& request) {
  Vote vote;
  const cluster::ClusterView* const view = parts_.voters.empty() ? nullptr : parts_.view.get();
  const bool agrees = view != nullptr && request.ring_digest == view->ring_digest() &&
                      view->member(view->coordinator(0)).id == candidate;
  const bool may_have_leased =
      standing().promised != Ballot() && parts_.loop().clock().monotonic_us() < leases_end_us_;
  const bool binds = request.ballot != Ballot();
  const bool is_higher = request.ballot > standing().promised && request.ballot.node == candidate;
  vote.is_granted = agrees && (!binds || is_higher) &&
                    parts_.repair.store.write_refusal().empty() &&
                    parts_.host.may_promise(candidate) && !may_have_leased;
  if (vote.is_granted && binds) {
    promise(request.ballot);
    vote.tail = parts_.tail.encoded();
    vote.receipts = receipts_.log();
  }
  vote.standing = standing();
  vote.has_tail = !parts_.tail.empty();
  vote.has_keys = parts_.host.has_keys();
  vote.has_caught_up = parts_.host.has_caught_up();
  return vote;
}

void Voter::promise(const Ballot& ballot) {
  QUORATE_ASSERT(ballot > standing().promised);
  stop();
  receipts_.begin();
  storage::Standing next = standing();
  next.promised = ballot;
  parts_.state.save(next);
  position_ = 0;
  committed_.reset();
  parts_.tail.freeze();
  if (ballot.node != object::NodeId()) parts_.host.on_promised(ballot.node);
  on_promise_();
}

// No node has the ID zero, so the next round with that ID is lower than the next ballot of any
// node.
void Voter::renounce_except(const object::NodeId& node) {
  const Ballot& promised = standing().promised;
  if (promised.node != node && promised.node != object::NodeId()) promise({promised.round + 1, {}});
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

Voter::Acceptance Voter::accept(const TurnHeader& header) {
  const Acceptance acceptance = check(header);
  if (acceptance == Acceptance::accepted) receipts_.accept(header);
  return acceptance;
}

// Only the coordinator of an established term sends turns, so a higher ballot needs no vote.
Voter::Acceptance Voter::check(const TurnHeader& header) {
  if (header.ballot > standing().promised && !parts_.voters.empty()) promise(header.ballot);
  const bool is_promised = header.ballot == standing().promised;
  if (is_promised) note_committed(header.committed);
  if (header.turn <= header.committed) {
    const bool has_stale_keys = parts_.tail.is_frozen() && !parts_.tail.empty();
    return has_stale_keys ? Acceptance::not_yet : Acceptance::accepted;
  }
  if (header.ballot < standing().promised) {
    return runtime::mutant(Mutant::old_ballot_accepted) ? Acceptance::accepted
                                                        : Acceptance::superseded;
  }
  const bool has_gap = header.previous > position_ && !runtime::mutant(Mutant::gap_accepted);
  if (!is_promised || has_foreign_tail() || has_gap) return Acceptance::not_yet;
  if (header.keys && header.turn > position_) parts_.tail.add(header.turn, *header.keys);
  position_ = std::max(position_, header.turn);
  return Acceptance::accepted;
}

// ---- terms

void Voter::install(const object::NodeId& from, InstallRequest request,
                    cluster::PeerCalls::Reply reply) {
  const Ballot ballot = request.term.ballot;
  if (ballot < standing().promised) return respond(reply, Installation::superseded);
  if (parts_.voters.empty() || request.term.voters != parts_.voters || ballot.node != from) {
    return respond(reply, Installation::failed);
  }
  if (ballot > standing().promised) promise(ballot);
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
  const bool is_complete = standing().complete == ballot;
  if (request.stage == InstallRequest::Stage::complete && !is_complete && !catch_up_.is_running()) {
    catch_up_ = catch_up(ballot);
    catch_up_.start();
  }
  parts_.coordinator.after_journal([reply, is_complete] {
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
  const bool is_committed = committed_ || request.term.majority() <= 2;
  parts_.tail.resolve(ballot, is_committed ? std::string() : request.tail);
  finish_installation(request);
  co_return status;
}

void Voter::finish_installation(const InstallRequest& request) {
  storage::Standing next = standing();
  next.installed = request.term;
  parts_.state.save(next);
  parts_.tail.follow(request.term.ballot);
  respond_to_installation(Installation::installed);
}

void Voter::respond_to_installation(Installation result) {
  if (waiting_.empty()) return;
  parts_.coordinator.after_journal([replies = std::exchange(waiting_, {}), result] {
    for (const cluster::PeerCalls::Reply& reply : replies) respond(reply, result);
  });
}

Async<Status> Voter::catch_up(Ballot term) {
  std::vector<object::NodeId> coordinator{term.node};
  Async<Status> pulling = repair_.pull(parts_.slots, std::move(coordinator));
  Status status = co_await pulling;
  storage::Standing next = standing();
  if (status) next.complete = term;
  parts_.state.save(next);
  co_return status;
}

}  // namespace quorate::coordinator
