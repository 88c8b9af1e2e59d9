// Inheritance gives the first leader of a new group the final state of its *predecessors*, the
// groups that had its slots before a ring change (docs/internals/consensus.md).
//
// A predecessor is *closed* by a last election. A replica is then *final* if it has every change
// that the group has committed, and none that it has discarded. So the new leader needs only one
// final replica of each predecessor. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <optional>
#include <vector>

#include "quorate/runtime/async.h"

#include "coordinator/election/divergence.h"
#include "coordinator/election/election_messages.h"
#include "coordinator/election/election_parts.h"
#include "coordinator/election/replica_recovery.h"
#include "coordinator/election/tail_repair.h"

namespace quorate::coordinator {

class Inheritance {
 public:
  struct Predecessor {
    uint64_t group = 0;
    object::SlotSet slots;  // those that this group takes over from it
    std::vector<object::NodeId> voters;
    // The vote of a replica with exactly that group's committed state, or nothing if none is left.
    std::optional<Vote> source = {};
  };
  using Predecessors = std::vector<Predecessor>;

  // REQUIRES: all arguments outlive it.
  Inheritance(const ElectionParts& parts, TailRepair& repair, ReplicaRecovery& recovery,
              Divergence& divergence)
      : parts_(parts), repair_(repair), recovery_(recovery), divergence_(divergence) {}

  // Whether these votes are for the first term of a group that a ring change has created.
  bool is_due(const std::vector<Vote>& votes) const;
  // For each old group that had these slots, finds a replica with exactly its committed state.
  // Fails if a group's last election is still to come, or if such replicas may all be unreachable.
  runtime::Async<runtime::Result<Predecessors>> find();
  // Discards this replica's uncommitted changes, and fetches the old groups' committed state.
  // REQUIRES: is_due() holds for the votes of the real election, not only of the pre-vote.
  runtime::Async<runtime::Status> take(Predecessors predecessors);
  // Rewrites the votes, of which the first is this replica's, as if take() had run before them.
  void amend(std::vector<Vote>& votes, const Predecessors& predecessors) const;

 private:
  runtime::Async<runtime::Status> find_source(Predecessor& predecessor);
  runtime::Async<runtime::Status> discard(const Predecessor& predecessor);
  runtime::Async<runtime::Status> fetch(const Predecessor& predecessor);

  const ElectionParts& parts_;
  TailRepair& repair_;
  ReplicaRecovery& recovery_;
  Divergence& divergence_;
  // For each predecessor, the term of its last election, if find() has learned it.
  boost::unordered_flat_map<uint64_t, Ballot> closed_;
};

}  // namespace quorate::coordinator
