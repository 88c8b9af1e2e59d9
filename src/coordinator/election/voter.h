// Voter is a replica's side of elections (docs/internals/elections.md). It promises ballots,
// installs terms, and decides which turns the replica accepts. It corresponds to an acceptor in
// Paxos, or to a follower in Raft. A *turn* is Raft's log entry, and the *tail* is the replica's
// uncommitted keys (tail.h). To *install* a term is to take over its initial state.
//
// Invariants:
// - The promised ballot only grows, and a promise is synced before the candidate learns of it.
// - An installed term is synced before its leader learns of it or gets an acknowledgement.
// - A turn is accepted only under the promised ballot, after all uncommitted turns before it, and
//   while the tail has nothing of another term. A turn that has committed needs no ballot.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/election/receipts.h"
#include "quorate/runtime/async.h"

#include "coordinator/election/divergence.h"
#include "coordinator/election/election_messages.h"
#include "coordinator/election/election_parts.h"
#include "coordinator/election/replica_recovery.h"
#include "coordinator/election/tail_repair.h"

namespace quorate::coordinator {

class Voter {
 public:
  enum class Acceptance : uint8_t { accepted, not_yet, superseded };

  // `on_promise` is called after the promised ballot has grown. REQUIRES: the other arguments
  // outlive it.
  Voter(const ElectionParts& parts, TailRepair& repair, ReplicaRecovery& recovery,
        Divergence& divergence, Receipts& receipts, std::function<void()> on_promise);

  // The last turn of the promised term that this replica has accepted or knows to be committed.
  uint64_t position() const { return position_; }
  uint64_t last_turn_us() const { return last_turn_us_; }
  Receipts& receipts() { return receipts_; }

  // Returns this replica's vote for the candidate, which may be this node. If the vote is granted
  // and is no pre-vote, the caller must fsync the journal before anyone relies on it.
  Vote vote(const object::NodeId& candidate, const VoteRequest& request);
  void install(const object::NodeId& from, InstallRequest request,
               cluster::Responder<Installation> reply);
  Acceptance check(const TurnHeader& header);
  // Records the turn (log entry): its number, its uncommitted keys and its recorded replies.
  // REQUIRES: check() has just accepted it, and the caller applies its changes at once.
  void accept(const TurnHeader& header);
  bool accepts_loose_change(const object::Change& change, const object::NodeId& from) const;
  // Notes that the candidate with this replica's promise fetches keys from here. That candidate has
  // adopted this replica's uncommitted changes, so installing its term must not discard them.
  void note_source() { is_source_ = true; }
  bool is_source() const { return is_source_; }
  // Cancels the installation of a term and the catch-up that follows it.
  void stop();
  // Whether this replica is damaged, and relearn_promises() has not succeeded yet. Until then it
  // neither votes nor installs a term. relearn_promises() asks all other voters for their promised
  // ballots and promises the highest, because no higher ballot can have won an election.
  bool may_have_forgotten_promises() const;
  void relearn_promises();
  // The replica has turned out to be damaged while it runs.
  void note_damage() { has_polled_ = has_requested_records_ = false; }

 private:
  const storage::HardState& hard_state() const { return parts_.state.hard_state(); }
  Ballot promised() const;
  void promise(const Ballot& ballot);
  bool has_foreign_tail() const;
  void note_committed(uint64_t turn);
  bool must_drop_slots(const InstallRequest& request) const;
  runtime::Async<runtime::Status> run_installation(InstallRequest request);
  runtime::Async<runtime::Status> transfer(const InstallRequest& request, bool catches_up);
  runtime::Async<runtime::Status> catch_up(object::NodeId leader);
  runtime::Async<runtime::Status> poll_voters();
  void finish_installation(const InstallRequest& request, bool is_complete);
  void respond_to_installation(Installation result);

  const ElectionParts& parts_;
  TailRepair& repair_;
  ReplicaRecovery& recovery_;
  Divergence& divergence_;
  Receipts& receipts_;
  const std::function<void()> on_promise_;
  uint64_t position_ = 0, last_turn_us_ = 0;
  std::optional<uint64_t> committed_;  // the commit index of the promised term, if known
  runtime::Async<runtime::Status> installation_, poll_;
  std::function<void(runtime::Status)> end_catch_up_;  // It ends the wait of catch_up().
  bool is_source_ = false, has_polled_ = false;
  // Whether this replica has deliberately failed an InstallRequest. A replica that may have lost
  // writes fails the first one, because the leader includes its transaction records only after a
  // failure.
  bool has_requested_records_ = false;
  std::vector<cluster::Responder<Installation>> waiting_;  // for the end of the installation
};

// Asks another voter for its hard state by a pre-vote, which binds it to nothing. REQUIRES: the
// parts outlive the coroutine.
runtime::Async<std::optional<Vote>> ask_for_hard_state(const ElectionParts& parts,
                                                       object::NodeId voter, uint64_t timeout_us);

}  // namespace quorate::coordinator
