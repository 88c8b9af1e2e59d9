// These are the anti-entropy messages with which one replica catches up with another. They are
// requests and responses of PeerCalls services (docs/internals/anti-entropy.md).
//
//   compare  Carries the requester's slot clocks (version vectors). The response says for each slot
//            whether the responder has more changes, or whether it lacks some itself.
//   fetch    Requests the changes of a slot that the requester's clock lacks, or the next page from
//            a cursor. The response is a page of changes (object/change.h) or of key digests.
//   batch    Carries many fetch requests in one message, and their pages in one response.
//
// Actor handles are local to a node. A message therefore lists its actors once and refers to them
// by index, and a decoded context uses those indices until it is translated().
// Thread: any; these are plain values.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/object/causal_context.h"
#include "quorate/object/change.h"
#include "quorate/object/dot.h"
#include "quorate/object/wire.h"

namespace quorate::repair {

inline constexpr size_t kComparedSlotsMax = 1024;  // in one message
inline constexpr size_t kBatchedFetchesMax = 256;  // in one message
inline constexpr size_t kNamedKeysMax = 1024;      // in one fetch request

enum class RequestKind : uint8_t { compare = 1, fetch, compare_with_responder, fetch_some };

// Whether the context refers only to the indices of these actors.
bool is_indexed_by(const object::CausalContext& context, std::span<const object::Actor> actors);

struct SlotClock {
  uint16_t slot = 0;
  object::CausalContext clock;
  void fields(this auto& self, auto& io) { io(wire::slot(self.slot), self.clock); }
};
// Returns the number of dots in a clock, which grows with every change of its slot.
uint64_t dots_in(const object::CausalContext& clock);

// Selects whose missing changes a compare request is about. If the responder reports that it lacks
// nothing, those changes are synced to its disk and survive a power failure.
enum class Lacking : uint8_t { requester, responder };
struct CompareRequest {
  Lacking who = Lacking::requester;
  std::vector<object::Actor> actors;
  std::vector<SlotClock> slots;  // in ascending order; the clocks use actor indices

  void fields(this auto& self, auto& io) {
    using enum RequestKind;
    RequestKind kind = self.who == Lacking::requester ? compare : compare_with_responder;
    io(kind, self.actors, wire::up_to(self.slots, kComparedSlotsMax));
    if constexpr (wire::Reads<decltype(io)>) {
      self.who = kind == compare ? Lacking::requester : Lacking::responder;
      io.require((kind == compare || kind == compare_with_responder) && self.has_valid_slots());
    }
  }
  bool has_valid_slots() const;
};
// The clocks in `slots` use the actor handles of `table`.
std::string encode_compare(const std::vector<SlotClock>& slots, const object::ActorTable& table,
                           Lacking who = Lacking::requester);

// `nothing` means that the responder lacks changes and has no keys in the slot at all.
enum class Compared : uint8_t { covered = 0, more = 1, nothing = 2 };
// The response has one result per slot, in the order of the request. If the request was about what
// the responder lacks, the responder appends a compare message of its own, with the dots that it
// has beyond the clocks that it covers.
std::optional<std::vector<Compared>> decode_compared(std::string_view body, size_t slots);
// The whole response to a request about what the responder lacks.
struct CoverageResponse {
  std::vector<Compared> slots;
  CompareRequest ahead;
};
std::optional<CoverageResponse> decode_coverage(std::string_view body, size_t slots);

// A position in a slot, in storage order.
struct Cursor {
  uint16_t db = 0;
  uint64_t hash = 0;

  // Returns the position after a portion of this database. The last portion has no `end`.
  Cursor after(std::optional<uint64_t> end) const {
    return end ? Cursor{db, *end} : Cursor{static_cast<uint16_t>(db + 1), 0};
  }
  friend auto operator<=>(const Cursor&, const Cursor&) = default;
  void fields(this auto& self, auto& io) { io(self.db, wire::fixed(self.hash)); }
};

struct KeyName {
  uint16_t db = 0;
  std::string name;
  uint16_t slot = object::key_slot(name, db);  // A FetchRequest has one for all its keys instead.

  static KeyName of(const object::Key& key) { return {key.db, std::string(key.name), key.slot}; }
  static KeyName of(const object::Change& change) {
    return {change.db, std::string(change.key), change.slot};
  }
  object::Key key(uint64_t seed) const { return object::Key::in_slot(slot, name, db, seed); }

  friend auto operator<=>(const KeyName&, const KeyName&) = default;
  void fields(this auto& self, auto& io) {
    io(self.db, self.name);
    if constexpr (wire::Reads<decltype(io)>) self.slot = object::key_slot(self.name, self.db);
  }
};

// What a fetch request selects.
enum class Wanted : uint8_t {
  states,   // the states of all keys
  digests,  // one per key (storage/value/key_digest.h); the first response may send states instead
  tagged,   // the states of the keys before `until` that have one of `tags`
  named,    // the states of the keys in `names`
};

struct FetchRequest {
  uint16_t slot = 0;
  uint64_t walk = 0;  // from the first response; 0 in the first request
  Cursor from;        // where to continue
  std::vector<object::Actor> actors;
  object::CausalContext clock;  // the requester's slot clock, only in the first request
  Wanted wanted = Wanted::states;
  std::optional<Cursor> until;  // If unset, the range extends to the end of the slot.
  std::vector<uint16_t> tags;   // ascending
  std::vector<KeyName> names;

  void fields(this auto& self, auto& io) {
    RequestKind kind = self.kind();
    io(kind);
    if (kind == RequestKind::fetch_some) io(wire::up_to(self.wanted, Wanted::named));
    io.require(kind == self.kind());
    if (self.wanted == Wanted::tagged) io(self.until, wire::differences(self.tags));
    if (self.wanted == Wanted::named) io(wire::up_to(self.names, kNamedKeysMax));
    io(wire::slot(self.slot), wire::fixed(self.walk));
    if (self.walk != 0) return io(self.from);
    io(self.actors, self.clock);
    io.require(is_indexed_by(self.clock, self.actors));
  }
  RequestKind kind() const {
    return wanted == Wanted::states ? RequestKind::fetch : RequestKind::fetch_some;
  }
};
// `request.clock` uses the actor handles of `table`. `request.actors` is ignored.
std::string encode_fetch(FetchRequest request, const object::ActorTable& table);

struct FetchResponse {
  // 0 means that the source no longer knows the walk, so the requester must start again.
  uint64_t walk = 0;
  bool last = false;     // This is the last page.
  bool damaged = false;  // The page lacks keys whose rows are unreadable.
  Cursor next;           // where to continue, unless this is the last page
  std::vector<object::Actor> actors;
  // In the first page: the dots that the requester has once it has applied all pages.
  object::CausalContext covers;
  Wanted has = Wanted::states;  // what the source has chosen to send
  std::vector<uint64_t> digests;
  std::string_view changes;  // a batch of changes (object/change.h)

  void fields(this auto& self, auto& io) {
    io(wire::fixed(self.walk));
    if (self.walk == 0) return;
    auto high_bits = static_cast<uint8_t>(std::to_underlying(self.has) << 2);
    io(wire::with_flags(high_bits, wire::Flag{self.last, 1}, wire::Flag{self.damaged, 2}));
    if constexpr (wire::Reads<decltype(io)>) self.has = static_cast<Wanted>(high_bits >> 2);
    if (!self.last) io(self.next);
    if (self.has == Wanted::digests) {
      io(wire::size_of(self.digests));
      for (auto& digest : self.digests) io(wire::fixed(digest));
    }
    io(self.actors, self.covers, wire::rest(self.changes));
    io.require(self.has <= Wanted::named && is_indexed_by(self.covers, self.actors));
  }
};
std::string encode_page(FetchResponse response, const object::ActorTable& table);

// A batch consists of encoded fetch requests, or of their pages in the same order. An empty page
// means that it did not fit into the response; the first page is never empty. The decoded parts are
// views into `body`.
std::optional<std::vector<std::string_view>> decode_batch(std::string_view body);

// Translates a context from actor indices to local handles, where `handles[i]` is the handle of
// actor i. Dots of actors without a handle are dropped. REQUIRES: the handles are distinct.
object::CausalContext translated(const object::CausalContext& context,
                                 std::span<const std::optional<object::ActorId>> handles);
// Returns the local handle of each actor, or nullopt for one that `table` does not know.
std::vector<std::optional<object::ActorId>> handles_of(std::span<const object::Actor> actors,
                                                       const object::ActorTable& table);

}  // namespace quorate::repair
