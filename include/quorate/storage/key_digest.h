// Key digests: 64 bits that are equal on two replicas if a key has the same versions there
// (docs/cluster.md, "Catching up"). They are sent between nodes, so their formula is an interface.
// Thread: pure functions.
#pragma once

#include <cstdint>
#include <string_view>

#include "quorate/object/dot.h"
#include "quorate/storage/entry.h"

namespace quorate::storage {

// Unlike digest_of(), this counts every reset of a counter, and tells tombstones apart by their
// last change. REQUIRES: `state` is not compressed unless it is a plain string, and a collection is
// in memory or packed.
uint64_t key_digest(uint16_t db, std::string_view name, const EntryState& state,
                    const object::ActorTable& actors);
// The part of a digest that depends on the key's name alone.
constexpr uint16_t name_tag(uint64_t digest) { return static_cast<uint16_t>(digest); }

}  // namespace quorate::storage
