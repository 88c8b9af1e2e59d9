// TermLeases requests and grants leader leases, as in Raft (docs/internals/leases.md).
//
// For kLeaseUs after a grant, a voter votes for no other node and orders no write of the group.
// While enough voters have granted a lease, no other node can have a write acknowledged, so the
// leader reads locally.
//
// Thread: the shard's. Units: microseconds.
#pragma once

#include <cstdint>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/election/terms.h"

#include "coordinator/election/election_parts.h"

namespace quorate::coordinator {

class Group;

// Both sides of the lease of one group.
struct GroupLease {
  // For each voter, when the leader sent the last request that this voter has granted.
  std::vector<uint64_t> requested_us;
  uint64_t held_until_us = 0;
  Ballot granted_to;
  uint64_t granted_until_us = 0;

  // Whether a node other than `node` may still rely on this replica's grant.
  bool binds(const object::NodeId& node, uint64_t now_us) const {
    return now_us < granted_until_us && granted_to.node != node;
  }
  void stop_holding() {
    requested_us.clear();
    held_until_us = 0;
  }
};

class TermLeases {
 public:
  // The duration of a lease. A failover has to wait for the lease to end, so it does not exceed the
  // time that failure detection takes.
  static constexpr uint64_t kLeaseUs = 400'000;

  // Serves PeerService::term_lease from now on. REQUIRES: the parts outlive it.
  explicit TermLeases(const ShardElectionParts& parts);

  // ---- at the leader
  // Recomputes when each lease ends, and schedules a renewal. REQUIRES: GroupTable::follow_view()
  // has run for the new view.
  void follow_view();
  // Makes end_turn() renew the leases of this node's terms, and release those of ended terms.
  void renew_soon() { is_due_ = true; }
  void end_turn() {
    if (is_due_) renew();
  }
  // Releases all leases, and requests no more.
  void give_up();
  // Whether this node has the group's lease. REQUIRES: `now_us` is from Clock::latest_us(), and not
  // earlier than the arrival of the client's request.
  static bool holds(const Group& group, uint64_t now_us);

  // ---- at a voter
  // Grants a lease, and returns true, if the node has this replica's promise and the view names it
  // as the leader. It refuses in a replaced group, or if this replica may have forgotten promises.
  bool grant(Group& group, const object::NodeId& to) const;

 private:
  struct Entry {
    TermId term;
    bool renews = false;  // Otherwise it releases the lease.
    void fields(this auto& self, auto& io) {
      io(wire::fixed(self.term.group), self.term.round, self.renews);
    }
  };
  struct Request : wire::List<Entry> {
    static constexpr auto kService = cluster::PeerService::term_lease;
    using Response = wire::List<bool>;  // whether each lease is renewed
  };

  unsigned grants_needed() const;
  void renew();
  void request(const object::NodeId& voter, std::vector<Entry> entries);
  void note_grant(Group& group, const object::NodeId& voter, uint64_t requested_us) const;
  void update(Group& group) const;
  void serve(const object::NodeId& from, const Request& request,
             cluster::Responder<Request::Response> reply);

  const ShardElectionParts& parts_;
  std::vector<TermId> requested_;  // in the last round
  bool is_due_ = false, has_given_up_ = false;
};

}  // namespace quorate::coordinator
