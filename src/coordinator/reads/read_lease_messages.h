// The messages of the read lease protocol (docs/internals/leases.md, "Read leases").
//
//   request  = ring digest fixed64, released term varint, wanted slots, differing slots
//   response = term varint, sequence varint, committed varint, actor, (slot, last dot, digest)…
//   notice   = kind u8, term varint, sequence varint
//
// A replica sends requests to a coordinator, and the coordinator sends notices to its lease
// holders. Decoding returns nothing for malformed input. Thread: any.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/causal_context.h"
#include "quorate/object/dot.h"
#include "quorate/object/slot_set.h"

namespace quorate::coordinator {

// Requests a lease, or renews it.
struct LeaseRequest {
  uint64_t ring_digest = 0;
  uint64_t released_term = 0;  // if not 0, the holder gives up this lease and requests nothing
  object::SlotSet wanted;      // to be added to the lease
  object::SlotSet differing;   // the coordinator should pull these from the replica
};

// A slot that was added to a lease, with the coordinator's slot clock at that moment.
struct GrantedSlot {
  uint16_t slot = 0;
  uint64_t last_dot = 0;  // the last dot that the coordinator has issued
  uint64_t digest = 0;    // clock_digest()
};

struct LeaseResponse {
  uint64_t term = 0;      // identifies the lease; 0 refuses the request
  uint64_t sequence = 0;  // the new slots may be read once this has committed
  uint64_t committed = 0;
  object::Actor actor;
  std::vector<GrantedSlot> slots;
};

struct LeaseNotice {
  enum class Kind : uint8_t {
    commit = 0,  // everything up to `sequence` has committed
    revoke = 2,  // the holder must give up its lease, whatever the term
  };
  Kind kind = Kind::commit;
  uint64_t term = 0, sequence = 0;
};

std::string encode(const LeaseRequest& request);
std::string encode(const LeaseResponse& response);
std::string encode(const LeaseNotice& notice);
std::optional<LeaseRequest> decode_lease_request(std::string_view bytes);
std::optional<LeaseResponse> decode_lease_response(std::string_view bytes);
std::optional<LeaseNotice> decode_lease_notice(std::string_view bytes);

// A hash of a slot clock that is the same on every node. It ignores the dots of `last.actor` that
// follow `last`.
uint64_t clock_digest(const object::CausalContext& clock, object::Dot last,
                      const object::ActorTable& actors);

}  // namespace quorate::coordinator
