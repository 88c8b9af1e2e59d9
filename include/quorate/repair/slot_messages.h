// What two replicas say to each other to bring one of them up to the other: questions and answers
// of services of PeerCalls (docs/internals/cluster.md).
//
//   compare  "of these slots I have this clock": answered, slot by slot, whether there is more, or
//            whether the one asked lacks something
//   fetch    "send me of this slot what my clock lacks", and "go on from here": answered with a
//            page of changes (object/change.h), or of key digests
//   batch    many fetch requests in one message, and their pages in one response
//
// Handles of actors mean nothing on another node: a message names its actors once and refers to
// them by index, so a decoded context is in indices until translated(). Format: a byte for the
// question, then fields of object/codec.h; every message is decoded whole or refused. Thread:
// values.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/causal_context.h"
#include "quorate/object/dot.h"

namespace quorate::repair {

inline constexpr size_t kComparedSlotsMax = 1024;  // in one message
inline constexpr size_t kBatchedFetchesMax = 256;  // in one message
inline constexpr size_t kNamedKeysMax = 1024;      // in one fetch request

struct SlotClock {
  uint16_t slot = 0;
  object::CausalContext clock;
};
// Which side the question is about. What the asked one does not lack has outlived any power cut
// there.
enum class Lacking : uint8_t { asker, asked };
struct CompareRequest {
  Lacking who = Lacking::asker;
  std::vector<object::Actor> actors;
  std::vector<SlotClock> slots;  // ascending; clocks in indices
};
// `slots`: clocks in handles of `table`.
std::string encode_compare(const std::vector<SlotClock>& slots, const object::ActorTable& table,
                           Lacking who = Lacking::asker);
std::optional<CompareRequest> decode_compare(std::string_view body);

// `nothing`: the one asked lacks something, but has no key of the slot at all.
enum class Compared : uint8_t { covered = 0, more = 1, nothing = 2 };
// One for each slot, in their order. If it was asked what it lacks itself, it adds a comparison of
// its own: what it has beyond the clocks that it covers.
std::string encode_compared(const std::vector<Compared>& slots);
std::optional<std::vector<Compared>> decode_compared(std::string_view body, size_t slots);

// A place in a slot, in the order of storage.
struct Cursor {
  uint16_t db = 0;
  uint64_t hash = 0;

  friend auto operator<=>(const Cursor&, const Cursor&) = default;
};

struct KeyName {
  uint16_t db = 0;
  std::string name;

  friend bool operator==(const KeyName&, const KeyName&) = default;
};

// What a fetch request asks for. Releases up to 0.3.0 know only `states`.
enum class Wanted : uint8_t {
  states,   // the states of all keys
  digests,  // one per key (storage/value/key_digest.h); the first response may send states instead
  tagged,   // the states of the keys before `until` that have one of `tags`
  named,    // the states of the keys in `names`
};

struct FetchRequest {
  uint16_t slot = 0;
  uint64_t walk = 0;  // of the answer to the first; 0: this is the first
  Cursor from;        // where to go on
  std::vector<object::Actor> actors;
  object::CausalContext clock;  // the asker's, of the first only
  Wanted wanted = Wanted::states;
  std::optional<Cursor> until;  // nothing: to the end of the slot
  std::vector<uint16_t> tags;   // ascending
  std::vector<KeyName> names;
};
// `question.clock` in handles of `table`; `question.actors` is not looked at.
std::string encode_fetch(const FetchRequest& question, const object::ActorTable& table);
std::optional<FetchRequest> decode_fetch(std::string_view body);

struct FetchResponse {
  uint64_t walk = 0;     // 0: it is not known here any more, begin again
  bool last = false;     // nothing comes behind this page
  bool damaged = false;  // it lacks keys whose rows cannot be read
  Cursor next;           // of all but the last
  std::vector<object::Actor> actors;
  object::CausalContext covers;  // first page: what the asker has once it has applied all pages
  Wanted has = Wanted::states;   // what the source has chosen to send
  std::vector<uint64_t> digests;
  std::string_view changes;  // a batch
};
std::string encode_page(const FetchResponse& answer, const object::ActorTable& table);
// `changes` views `body`.
std::optional<FetchResponse> decode_page(std::string_view body);

// A batch of encoded fetch requests, or of the pages for them in the same order. An empty page
// means that the response had no room for it; the first is never empty. The parts view `body`.
std::string encode_batch(std::span<const std::string> parts);
std::optional<std::vector<std::string_view>> decode_batch(std::string_view body);

// The context in handles: `handles[i]` is that of actor i. Dots of actors without a handle are left
// out. REQUIRES: handles are distinct.
object::CausalContext translated(const object::CausalContext& context,
                                 std::span<const std::optional<object::ActorId>> handles);
// The handles of those that the table knows.
std::vector<std::optional<object::ActorId>> handles_of(std::span<const object::Actor> actors,
                                                       const object::ActorTable& table);

}  // namespace quorate::repair
