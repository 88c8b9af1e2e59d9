// Counters are a CRDT, similar to a PN-counter with observed resets. Concurrent increments add up
// exactly, using only the general merge rule of object.h (docs/internals/merging.md).
//
// Each actor owns at most one *contribution*: a version of Kind::counter with the total of its
// increments of the key (baseline.h). An increment supersedes only the actor's previous
// contribution. SET and DEL supersede the contributions that they see, and record those totals as
// *erased*. Later writes carry erased totals forward, so an actor can always find its last total in
// the object. It continues from that total, or starts a new one if all of it is erased or forgotten
// (storage/store/removal/tombstone_reaper.h). EXPIRE rewrites the value as a raw version, and
// records the totals that it contains as *absorbed*. Among an actor's totals, the one with the
// latest dot counts. Then
//
//   value = the winner's integer, or 0
//         + per actor: its latest known total
//                      - its latest total that is erased anywhere or absorbed in the winner,
//                        unless the latest known total started after that one
//
// An increment that is concurrent with SET, DEL or EXPIRE is therefore added to the result exactly
// once. An increment that any SET or DEL has seen never reappears.
//
// These simpler rules are wrong:
// - "The highest total counts." If actor a adds 5 and then -2, a replica that missed the deltas in
//   between can see both totals, 5 and 3.
// - "Subtract only the winner's baseline." Actor b adds 2. Actor a sees that and sets 100. Actor c
//   does not see it, sets 200 and wins. The result is 202, although every causal order gives 100 or
//   200.
// - "EXPIRE writes a SET of the value." If a and b each run EXPIRE after seeing different
//   increments, those that only the loser saw are lost. And if EXPIRE left the contributions in
//   place under a raw 0, a concurrent SET of 10 that loses to it would erase them. The value would
//   be 0, which it never was.
//
// Like any other write, an increment of a key with siblings resolves them: it rewrites the sum as
// EXPIRE would, and records the increment itself as absorbed. Two such concurrent increments leave
// two siblings, and still add up, because each sibling's totals are counted on top of the winner.
//
// Totals may have a fraction. The command computes a fractional sum in floating point, as Redis
// does, and the total grows by the exact difference between the two decimal texts. Without
// concurrent increments the value is therefore rounded exactly as in Redis.
//
// The key's expiry is the winner's. A contribution may repeat it, and that copy counts if a
// concurrent removal leaves no winner.
//
// An actor must increment serially, on objects to which all its own deltas have been applied.
// If the winner is not a number (SET "x" on another node), it is returned unchanged and increments
// are ignored. Known limit: a FLUSHALL that is only a causal context erases no totals, so counters
// that are flushed while another node increments them need explicit resets.
//
// Thread: pure functions.
#pragma once

#include <cstdint>
#include <expected>
#include <optional>
#include <string_view>

#include "quorate/object/baseline.h"
#include "quorate/object/decimal.h"
#include "quorate/object/object.h"

namespace quorate::object {

enum class CounterError : uint8_t { not_an_integer, overflow };

// Whether a write may be acknowledged while another node writes the same key. Such a write records
// more for the merge (docs/internals/merging.md, "Writes that may conflict").
enum class MayConflict : bool { no, yes };

// Like Redis's string2ll, this accepts only the canonical decimal form.
[[nodiscard]] std::optional<int64_t> parse_integer(std::string_view text);

// Whether a recorded delete (Kind::reset) still subtracts from one of the object's live totals.
[[nodiscard]] bool resets_matter(const Object& object);

// Returns the only version of a counter that one actor has changed. With an expiry, that is its
// value with the total absorbed, as after EXPIRE, and otherwise a contribution.
[[nodiscard]] Version version_of_total(const ActorTotal& own, Hlc hlc, uint64_t expiry_ms);

// Returns 0 if there is no value.
[[nodiscard]] std::expected<int64_t, CounterError> counter_value(const Object& object,
                                                                 const ActorTable& actors);

struct Increment {
  Delta delta;
  int64_t value = 0;  // the value after the increment
};

// Performs INCRBY as the actor of `dot`. Fails in the same cases as Redis, and then changes
// nothing.
[[nodiscard]] std::expected<Increment, CounterError> increment(
    const Object& object, const ActorTable& actors, Dot dot, Hlc hlc, int64_t amount,
    MayConflict may_conflict = MayConflict::no);

// Adds the difference between `sum` and the current value, as a write that may conflict. Fails if
// that value is no Decimal.
[[nodiscard]] std::expected<Delta, CounterError> increment_to(const Object& object,
                                                              const ActorTable& actors, Dot dot,
                                                              Hlc hlc, const Decimal& sum);

}  // namespace quorate::object
