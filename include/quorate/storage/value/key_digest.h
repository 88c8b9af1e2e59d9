// A key digest is a 64-bit hash that is equal on two replicas if they have the same versions of the
// key. Anti-entropy compares digests to find keys that differ (docs/internals/anti-entropy.md,
// "Catch-up"). Digests are sent between nodes, so their formula is an interface. Thread: pure
// functions.
#pragma once

#include <cstdint>
#include <string_view>

#include "quorate/object/dot.h"
#include "quorate/storage/value/entry.h"

namespace quorate::storage {

// The sum of ActorTable::digest over all versions. Unlike digest_of(), it counts every reset of a
// counter. REQUIRES: as for key_digest().
uint64_t versions_digest(const EntryState& state, const object::ActorTable& actors);
// Returns the digest of the key's name and all its versions. Tombstones without versions are
// distinguished by the dot of their last change. REQUIRES: `state` is not compressed unless it is a
// plain string, and a collection is in memory or packed.
uint64_t key_digest(uint16_t db, std::string_view name, const EntryState& state,
                    const object::ActorTable& actors);
// The same, computed from the result of versions_digest(), which must not be 0.
uint64_t key_digest(uint16_t db, std::string_view name, uint64_t versions);
// The part of a digest that depends on the key's name alone.
constexpr uint16_t name_tag(uint64_t digest) { return static_cast<uint16_t>(digest); }

}  // namespace quorate::storage
