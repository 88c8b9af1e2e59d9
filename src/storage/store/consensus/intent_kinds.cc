#include "quorate/storage/store/consensus/intent_kinds.h"

#include <utility>

namespace quorate::storage {
namespace {

constexpr int kRoleShift = 62, kValueNumberShift = 32;

}  // namespace

RecordRole role_of(const RecordId& id) {
  return static_cast<RecordRole>(id.commit.round >> kRoleShift);
}

CommitId commit_of(const RecordId& id) {
  return {id.commit.transaction, id.commit.round & UINT32_MAX};
}

RecordId spill_owner_id(uint16_t slot, const CommitId& commit, uint32_t number) {
  const uint64_t round = commit.round | (uint64_t{number} << kValueNumberShift);
  return with_role({slot, {commit.transaction, round}}, RecordRole::spill_owner);
}

RecordId with_role(RecordId id, RecordRole role) {
  id.commit.round &= (uint64_t{1} << kRoleShift) - 1;
  id.commit.round |= uint64_t{std::to_underlying(role)} << kRoleShift;
  return id;
}

bool is_being_flushed(const IntentTable& intents, uint16_t slot, uint64_t hash_seed) {
  return intents.names(object::Key::in_slot(slot, kFlushLock.second, kFlushLock.first, hash_seed));
}

std::optional<Intent::Key> replaced_key(const RecordId& id, std::string_view record) {
  if (role_of(id) == RecordRole::ordinary) return std::nullopt;
  const auto intent = Intent::decode(record);
  if (!intent || intent->keys.size() < 2) return std::nullopt;
  return intent->keys.back();
}

bool is_being_replaced(const IntentTable& intents, const object::Key& key) {
  if (!intents.names(key)) return false;
  const IntentTable::Records& all = intents.all();
  for (auto at = all.lower_bound({key.slot, {}}); at != all.end() && at->first.slot == key.slot;
       ++at) {
    if (replaced_key(at->first, at->second) == Intent::Key(key.db, key.name)) return true;
  }
  return false;
}

}  // namespace quorate::storage
