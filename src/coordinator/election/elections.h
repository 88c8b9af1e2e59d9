// Elections makes sure that one coordinator at a time commits changes of a shard, and that the last
// changes of its predecessor are adopted or discarded for good (docs/internals/elections.md).
//
// The view says which node should coordinate. That node stands for election (Candidate), has the
// replicas (Voter) install its term (Followers), and then serves until the view changes, a voter
// promises a higher ballot, or a turn fails to commit (TermLog).
//
//   follower ──> candidate ──> proposed ──> serving
//       ^────────────┴─────────────┴───────────┘
//
// Elections are held while ClusterView::has_elections() is true. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_set.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "quorate/coordinator/election/receipt_client.h"
#include "quorate/coordinator/election/receipts.h"
#include "quorate/runtime/async.h"

#include "coordinator/election/candidate.h"
#include "coordinator/election/election_parts.h"
#include "coordinator/election/followers.h"
#include "coordinator/election/tail.h"
#include "coordinator/election/tail_repair.h"
#include "coordinator/election/term_log.h"
#include "coordinator/election/voter.h"

namespace quorate::coordinator {

class Elections {
 public:
  // Serves PeerService::election from now on. REQUIRES: all arguments outlive it.
  Elections(ElectionHost& host, const repair::RepairParts& repair, repair::SlotPuller& puller,
            ShardCoordinator& coordinator);
  Elections(const Elections&) = delete;
  Elections& operator=(const Elections&) = delete;

  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // Call it after the turn's changes were sent.
  void end_turn();

  Tail& tail() { return tail_; }
  const Tail& tail() const { return tail_; }
  Voter& voter() { return voter_; }
  Receipts& receipts() { return receipts_; }
  ReceiptClient& receipt_client() { return receipt_client_; }
  bool is_enabled() const { return !parts_.voters.empty(); }
  bool is_serving() const { return role_ == Role::serving; }
  // Whether a change that needs a majority must wait, because this node has no term.
  bool lacks_term() const { return is_enabled() && !is_serving(); }
  // Whether this node may request promises for slots. Without a term they allow only loose changes.
  bool may_claim_slots() const;
  // The round of the installed term, or 0 while there are no elections.
  uint64_t term() const { return is_enabled() ? standing().installed.ballot.round : 0; }
  uint64_t won() const { return won_; }
  uint64_t discarded_keys() const { return repair_.discarded(); }

  // ---- for Replicator
  // Whether a write of the key that needs so many copies, or fewer, is loose.
  bool is_loose(std::string_view key, unsigned copies) const {
    return is_enabled() &&
           (2 * copies <= parts_.voters.size() || parts_.view->conflict_policies().sloppy(key));
  }
  // Whether a repair from the node may be merged. A new loose change exempts its key instead.
  bool admit(const object::Change& change, const object::NodeId& from, bool is_repair);
  // Notes a change that this node has made in the turn, which is not opened yet.
  void add(uint64_t turn, const object::Change& change, uint64_t key_hash, Durability durability);
  struct OpenedTurn {
    std::shared_ptr<TermLog> log;  // null if the turn belongs to no term
    TurnHeader header;
  };
  OpenedTurn open(uint64_t turn);
  void acknowledge(TermLog& log, const object::NodeId& voter, uint64_t turn);
  // The voter has refused a turn of the term. It has promised a higher ballot, or is not ready.
  void on_refused(const TermLog& log, const object::NodeId& voter, bool is_superseded);
  // Replies no longer wait for the turns before this one. REQUIRES: they are not released yet.
  void on_turns_resolved(uint64_t first_pending_turn);

  // ---- for ShardCluster
  void on_connected(const object::NodeId& node);
  // Returns the ballot of the term that this node serves.
  std::optional<Ballot> served_ballot() const;
  // This node has pulled the slot from a majority since it began to serve that term.
  void note_caught_up(const Ballot& term, uint16_t slot);

 private:
  enum class Role : uint8_t { follower, candidate, proposed, serving };

  const storage::Standing& standing() const { return parts_.state.standing(); }
  bool is_chosen() const;
  void abandon_tail();
  void step_down();
  runtime::Async<runtime::Status> campaign();
  void adopt_receipts(std::optional<ReceiptLog> receipts);
  void on_promise();
  void on_followers_changed();
  void tick();
  void serve(const object::NodeId& from, std::string_view body, cluster::PeerCalls::Reply reply);
  void share(const object::NodeId& with, ShareRequest request, cluster::PeerCalls::Reply reply);

  Tail tail_;
  ElectionParts parts_;
  TailRepair repair_;
  Receipts receipts_;
  Voter voter_;
  ReceiptClient receipt_client_;
  Candidate candidate_;
  Role role_ = Role::follower;
  uint64_t role_since_us_ = 0;  // when this node became a candidate, or elections were switched off
  runtime::Async<runtime::Status> campaign_;
  // These describe the last term that this node has won. Its turns may commit after it has ended.
  std::shared_ptr<TermLog> log_;
  std::shared_ptr<Followers> followers_;      // null unless the role is `proposed` or `serving`
  object::SlotSet caught_up_;                 // It has every committed change of these slots.
  std::vector<ReceiptLog> adopted_receipts_;  // They are final once a term is established.
  std::optional<Durability> unopened_;  // the strictest change of the term that is not sent yet
  uint64_t first_pending_turn_ = 1;
  // The hashes of the keys that this node has changed without a term, until a majority has them.
  boost::unordered_flat_set<uint64_t> loose_keys_;
  uint64_t last_loose_turn_ = 0;
  uint64_t won_ = 0;
  std::unique_ptr<runtime::Timer> tick_;
};

}  // namespace quorate::coordinator
