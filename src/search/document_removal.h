// remove_documents() deletes the keys that an index has, for FT.DROPINDEX … DD.
//
// An internal client searches for them page by page and unlinks them, so the removals are ordinary
// writes, and are not atomic. It stops at the first error, and at a key that the user may not
// delete. Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "quorate/dispatch/engine/shard_engine.h"

namespace quorate::redis::search {

// `done` gets the text of an error reply, or an empty text.
void remove_documents(ShardEngine& engine, std::string index, uint64_t restricted_as,
                      std::move_only_function<void(const std::string& error)> done);

}  // namespace quorate::redis::search
