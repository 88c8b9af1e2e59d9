// These functions tell apart the two special kinds of records in an IntentTable
// (docs/internals/distributed-transactions.md, "Large values" and "Flushes"). Both need data format
// 13.
//
// A transaction that replaces a key with a large value first writes that value to a hidden *spill
// key* in the same slot. The round in the id of such a record says what the record is for:
//
//   round = role (2 bits), number of the value in its branch (30 bits), round of the commit
//
// The intent of a flush names kFlushLock, which stands for all keys of its slot.
//
// Thread: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "quorate/object/key.h"
#include "quorate/storage/store/consensus/intent_table.h"

namespace quorate::storage {

enum class RecordRole : uint8_t {
  ordinary,
  // It names a spill key from its creation on, so that the key is removed after any failure. A
  // second key is removed along with it (dispatch/transactions/partial_value.h).
  spill_owner,
  // It names the spill key and then the key that gets its value if the transaction commits.
  spill_intent,
};

RecordRole role_of(const RecordId& id);
// Returns the commit that the record belongs to.
CommitId commit_of(const RecordId& id);
// Returns the id of the owner of a branch's value with this number.
RecordId spill_owner_id(uint16_t slot, const CommitId& commit, uint32_t number);
// Returns the id of the other record of the same value. REQUIRES: neither role is `ordinary`.
RecordId with_role(RecordId id, RecordRole role);

inline constexpr Intent::Key kFlushLock{UINT16_MAX, ""};

// Whether the intent of a flush locks all keys of the slot.
bool is_being_flushed(const IntentTable& intents, uint16_t slot, uint64_t hash_seed);
// Whether an intent names the key, or locks its slot.
inline bool is_locked_by_intent(const IntentTable& intents, const object::Key& key,
                                uint64_t hash_seed) {
  return !intents.all().empty() &&
         (intents.names(key) || is_being_flushed(intents, key.slot, hash_seed));
}
// Returns the key that may have only a part of a large value while the record exists, if any.
std::optional<Intent::Key> replaced_key(const RecordId& id, std::string_view record);
// Whether some record has that key.
bool is_being_replaced(const IntentTable& intents, const object::Key& key);

}  // namespace quorate::storage
