// A *predecessor* is a group that had this group's slots before a change of the ring, and that a
// last election has *closed*. Its *final* replicas have exactly what it has committed.
#include "coordinator/election/inheritance.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "quorate/runtime/mutants.h"

namespace quorate::coordinator {
namespace {

using object::NodeId;
using runtime::Async;
using runtime::Status;
using storage::Memory;

constexpr uint64_t kClosureTimeoutUs = 1'000'000;

// Sends the request to the voters. Returns only the first granted vote, which comes from a replica
// with exactly the group's committed state, or all responses if none is granted.
Async<std::vector<Vote>> ask_for_closure(const ShardElectionParts& shard, uint64_t group,
                                         ClosureRequest request, std::vector<NodeId> voters) {
  if (voters.empty()) co_return std::vector<Vote>();
  runtime::Future<std::vector<Vote>> responded(shard.loop());
  const auto votes = std::make_shared<std::vector<Vote>>();
  const auto open = std::make_shared<size_t>(voters.size());
  for (const NodeId& voter : voters) {
    shard.call(voter, group, request, kClosureTimeoutUs,
               [=, set = responded.setter()](cluster::CallResult<Vote> vote) {
                 if (vote) vote->voter = voter;
                 if (vote && vote->is_granted) set({*vote});
                 if (vote) votes->push_back(*vote);
                 if (--*open == 0) set(*votes);
               });
  }
  co_return co_await responded;
}

}  // namespace

// The term is the group's first if no voter of a majority has installed one. Damaged voters do not
// count towards that majority, because they may have forgotten a term.
bool Inheritance::is_due(const std::vector<Vote>& votes) const {
  if (!parts_.is_current() || parts_.view().closing_groups() == nullptr) return false;
  size_t witnesses = 0;
  for (const Vote& vote : votes) {
    if (vote.memory == Memory::damaged) continue;
    if (vote.hard_state.installed != Ballot()) return false;
    ++witnesses;
  }
  return witnesses >= parts_.majority() || votes.size() >= parts_.count_remaining(parts_.voters());
}

Async<runtime::Result<Inheritance::Predecessors>> Inheritance::find() {
  const cluster::SlotGroups& groups = *parts_.view().closing_groups();
  Predecessors predecessors;
  parts_.slots().for_each([&](uint16_t slot) {
    const uint64_t group = groups.of(slot).id;
    auto at = std::ranges::find(predecessors, group, &Predecessor::group);
    if (at == predecessors.end())
      at = predecessors.insert(at, {group, {}, parts_.shard.voters_of(group)});
    at->slots.add(slot);
  });
  std::vector<Async<Status>> searches;
  for (Predecessor& predecessor : predecessors) searches.push_back(find_source(predecessor));
  const Status status = co_await runtime::when_all(std::move(searches));
  if (!status) co_return std::unexpected(status.error());
  co_return predecessors;
}

// Looks for a voter of the old group that has exactly its committed state. The request names the
// group's last term, if known, because a replica needs that term to tell whether it qualifies.
Async<Status> Inheritance::find_source(Predecessor& predecessor) {
  std::vector<NodeId> voters = predecessor.voters;
  std::erase_if(voters, [this](const NodeId& voter) { return !parts_.responds(voter); });
  const ClosureRequest request{closed_[predecessor.group], predecessor.slots};
  std::vector<Vote> votes =
      co_await ask_for_closure(parts_.shard, predecessor.group, request, std::move(voters));
  size_t closed = 0;
  for (Vote& vote : votes) {
    if (vote.hard_state.closed == Ballot()) continue;
    ++closed;
    closed_[predecessor.group] = vote.hard_state.closed;
    if (vote.is_granted) predecessor.source = std::move(vote);
  }
  if (predecessor.source || closed == parts_.count_remaining(predecessor.voters))
    co_return Status();
  co_return runtime::fail(runtime::ErrorCode::awaits_absent_voter,
                          "no replica of a previous group is known to have its final state");
}

// This replica first discards its uncommitted changes and then fetches, because it refuses fetched
// changes of a key that is still uncommitted (Tail::refuses_repair()).
Async<Status> Inheritance::take(Predecessors predecessors) {
  std::vector<NodeId> sources;
  storage::Rollback rollback = parts_.history().rollback;
  for (const Predecessor& of : predecessors) {
    sources.append_range(of.source ? std::vector{of.source->voter} : of.voters);
    if (of.source) rollback.add(of.source->history.rollback);
  }
  std::optional<ReplicaRecovery::Transfer> exclusive;
  if (recovery_.awaits_term() || !rollback.quarantined.empty())
    exclusive.emplace(recovery_, std::move(sources));
  for (const Predecessor& predecessor : predecessors) {
    Status status = co_await discard(predecessor);
    if (!status) co_return status;
  }
  parts_.tail.resolve({}, {});
  std::vector<Async<Status>> fetches;
  for (const Predecessor& predecessor : predecessors) fetches.push_back(fetch(predecessor));
  co_return co_await runtime::when_all(std::move(fetches));
}

Async<Status> Inheritance::discard(const Predecessor& predecessor) {
  const NodeId& self = parts_.view().self_id();
  if (!predecessor.source || predecessor.source->voter == self) co_return Status();
  const Vote& source = *predecessor.source;
  const storage::Rollback& rollback = source.history.rollback;
  if (rollback.quarantines(self) ||
      parts_.shard.history().memory_of(predecessor.slots) == Memory::damaged) {
    Status status = co_await divergence_.drop(predecessor.slots, source.voter, rollback.end);
    if (!status) co_return status;
  }
  TailKeys own;
  const bool has_tail = own.add(parts_.tail.encoded(predecessor.slots), parts_.shape()) &&
                        !(own.slots.empty() && own.outcomes.empty());
  if (!has_tail || runtime::mutant(runtime::Mutant::closed_tail_kept)) co_return Status();
  reach(runtime::Probe::closed_tail_discarded);
  co_return co_await repair_.replace(std::move(own), source.voter, true);
}

Async<Status> Inheritance::fetch(const Predecessor& predecessor) {
  const NodeId self = parts_.view().self_id();
  if (runtime::mutant(runtime::Mutant::nothing_inherited)) co_return Status();
  if (!predecessor.source) {
    report_possible_loss(predecessor.slots.first());
    for (const NodeId& voter : predecessor.voters) {
      if (voter == self || !parts_.responds(voter)) continue;
      Async<Status> pulling = repair_.pull(predecessor.slots, std::vector(1, voter));
      (void)co_await pulling;  // This is best effort: slots with uncommitted keys fail.
    }
    co_return Status();
  }
  const std::vector source(1, predecessor.source->voter);
  if (source.front() == self) co_return Status();
  Status status = co_await repair_.pull(predecessor.slots, source);
  if (!status) co_return status;
  // Check that the source still has all committed changes: it may have dropped a damaged slot.
  const ClosureRequest request{{}, predecessor.slots};
  const std::vector<Vote> votes =
      co_await ask_for_closure(parts_.shard, predecessor.group, request, source);
  if (votes.empty() || !votes.front().is_granted)
    co_return runtime::fail("the source of a previous group is no longer final");
  parts_.shard.store().update_intents(votes.front().records);
  co_return Status();
}

// Voters that have lost power count as intact, because the new group has no log entries to lose.
void Inheritance::amend(std::vector<Vote>& votes, const Predecessors& predecessors) const {
  for (Vote& vote : votes) {
    if (vote.memory != Memory::damaged) vote.memory = Memory::intact;
  }
  Vote& own = votes.front();
  own.memory = Memory::intact;
  own.has_tail = false;
  own.tail = own.tail_records = {};
  own.records = parts_.shard.store().intents().encoded(
      [this](const storage::RecordId& id) { return parts_.slots().contains(id.slot); });
  // Make this replica a valid source for overwriting the other voters' uncommitted keys. That needs
  // `complete` to exceed the term of those keys. Inherited keys have no term, so any ballot will
  // do.
  own.hard_state.complete = {1, own.voter};
  for (const Predecessor& of : predecessors) {
    if (of.source) own.history.rollback.add(of.source->history.rollback);
  }
}

}  // namespace quorate::coordinator
