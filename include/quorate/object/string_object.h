// These functions read and write a string, the element with the empty id, for plain Redis commands
// (docs/internals/merging.md).
//
// Reads use last-writer-wins. Among the versions that have a value (raw, HyperLogLog), the *winner*
// is the one with the highest (HLC, dot), which is the same on every node. If it is an integer,
// increments that it has not seen are added to it (counter.h). If it is a HyperLogLog, it is united
// with its siblings. The key's expiry is the winner's, even if a losing sibling expires later.
// Siblings with the same value use the latest of their expiries, so the longest of several
// concurrent EXPIREs wins.
//
// A client that resolves siblings itself reads all values with read_siblings(). Its write then
// supersedes only the covered_part() of the object, the versions that it has seen.
//
// Each write function returns a delta with a new dot that supersedes exactly the versions in
// `object`, of every element. The caller supplies the HLC:
// HlcClock::next_after(object.highest_hlc(), now). Objects may be full or at rest. These functions
// ignore the current time, so a caller that finds an object expired must first erase it and then
// continue from the tombstone.
//
// Thread: pure functions.
#pragma once

#include <cstdint>
#include <expected>
#include <optional>
#include <vector>

#include "quorate/object/counter.h"
#include "quorate/object/object.h"

namespace quorate::object {

struct StringValue {
  BlobRef bytes;  // shared with the winner unless increments were added
  uint64_t expiry_ms = 0;
  Kind kind = Kind::raw;
};

// Returns the winner, or null if the object has no value or only increments.
[[nodiscard]] const Version* winner(const Object& object, const ActorTable& actors);

// Returns nullopt if there is no value. Fails with `overflow` if increments from both sides of a
// partition add up to more than 64 bits.
[[nodiscard]] std::expected<std::optional<StringValue>, CounterError> read_string(
    const Object& object, const ActorTable& actors);

// Returns the same expiry as read_string(), even if the increments overflow. Returns nullopt if
// there is no value.
[[nodiscard]] std::optional<uint64_t> read_expiry(const Object& object, const ActorTable& actors);

struct SiblingValue {
  BlobRef bytes;
  uint64_t expiry_ms = 0;            // this version's own expiry
  const Version* version = nullptr;  // null if the value consists only of increments
};

// Returns every version that has a value, by descending (HLC, dot), so the winner is first.
// Increments are added to the winner as in read_string(); without a winner they form the only
// value.
[[nodiscard]] std::vector<SiblingValue> read_siblings(const Object& object,
                                                      const ActorTable& actors);

// Compares by (HLC, dot), which gives the same result on every node.
[[nodiscard]] bool is_newer(const Version& a, const Version& b, const ActorTable& actors);

// How many versions hold a value.
[[nodiscard]] std::size_t count_values(const Object& object);

// Implements SET and other commands that replace the value. REQUIRES: kind is raw or hyperloglog.
[[nodiscard]] Delta write_string(const Object& object, Dot dot, Hlc hlc, BlobRef payload,
                                 uint64_t expiry_ms, Kind kind = Kind::raw);

// Implements DEL, expiry and eviction. The resulting tombstone keeps any counter totals.
[[nodiscard]] Delta erase(const Object& object, Dot dot, Hlc hlc);

// Implements EXPIRE and, with expiry 0, PERSIST, by rewriting the value with a new expiry.
// REQUIRES: read_string() returns a value.
[[nodiscard]] std::expected<Delta, CounterError> set_expiry(const Object& object,
                                                            const ActorTable& actors, Dot dot,
                                                            Hlc hlc, uint64_t expiry_ms);

// Implements HEXPIRE and, with a payload, LSET, so that a concurrent removal of the element wins.
// It supersedes only earlier amendments (version.h). REQUIRES: read_string() returns a value, which
// has no increments if there is a payload.
[[nodiscard]] Delta amend(const Object& object, const ActorTable& actors, Dot dot, Hlc hlc,
                          std::optional<std::string_view> payload, uint64_t expiry_ms);

}  // namespace quorate::object
