// The messages of the read lease protocol (docs/internals/leases.md, "Read leases").
//
// A replica sends requests to a leader, and the leader sends notices to its lease holders. Thread:
// any.
#pragma once

#include <cstdint>
#include <vector>

#include "quorate/cluster/peer_service.h"
#include "quorate/object/causal_context.h"
#include "quorate/object/dot.h"
#include "quorate/object/slot_set.h"
#include "quorate/object/wire.h"

namespace quorate::coordinator {

// A slot that was added to a lease, with the leader's version vector of it at that moment.
struct GrantedSlot {
  uint16_t slot = 0;
  uint64_t last_dot = 0;  // the last dot that the leader has issued
  uint64_t digest = 0;    // clock_digest()

  void fields(this auto& self, auto& io) {
    io(wire::slot(self.slot), self.last_dot, wire::fixed(self.digest));
  }
};

struct LeaseResponse {
  uint64_t term = 0;      // identifies the lease; 0 refuses the request
  uint64_t sequence = 0;  // The new slots become readable when this log entry commits.
  uint64_t committed = 0;
  object::Actor actor;
  std::vector<GrantedSlot> slots;

  void fields(this auto& self, auto& io) {
    io(self.term, self.sequence, self.committed, self.actor, wire::rest(self.slots));
  }
};

// Requests a lease, or renews it.
struct LeaseRequest {
  static constexpr auto kService = cluster::PeerService::read_lease;
  using Response = LeaseResponse;

  uint64_t ring_digest = 0;
  uint64_t released_term = 0;  // if not 0, the holder gives up this lease and requests nothing
  object::SlotSet wanted;      // to be added to the lease
  object::SlotSet differing;   // the leader should pull these from the replica

  void fields(this auto& self, auto& io) {
    io(wire::fixed(self.ring_digest), self.released_term, self.wanted, self.differing);
  }
};

struct LeaseNotice {
  static constexpr auto kService = cluster::PeerService::read_lease_notice;
  using Response = wire::Nothing;
  enum class Kind : uint8_t {
    commit = 0,  // All log entries up to `sequence` have committed.
    revoke = 2,  // The holder must give up whichever lease it has.
  };
  Kind kind = Kind::commit;
  uint64_t term = 0, sequence = 0;

  void fields(this auto& self, auto& io) {
    io(self.kind, self.term, self.sequence);
    io.require(self.kind == Kind::commit || self.kind == Kind::revoke);
  }
};

// Returns a hash of a slot's version vector that is the same on every node. It ignores the changes
// that `last.actor` made after `last`.
uint64_t clock_digest(const object::CausalContext& clock, object::Dot last,
                      const object::ActorTable& actors);

}  // namespace quorate::coordinator
