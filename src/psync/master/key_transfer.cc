#include "quorate/psync/master/key_transfer.h"

#include <string>
#include <string_view>
#include <utility>

#include "quorate/runtime/assert.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;

constexpr std::string_view kTemporaryPrefix = "__quorate:partial:5f0c1b7e:{";

// The name has the key's slot, so that a Redis Cluster can rename it. A key with a closing brace
// cannot be a hash tag, and follows a number that has its slot.
std::string temporary_name_of(std::string_view key) {
  const std::string prefix(kTemporaryPrefix), name(key);
  if (!name.contains('}')) return prefix + name + "}";
  const uint16_t slot = object::key_slot(key);
  unsigned tag = 0;
  while (object::key_slot(std::to_string(tag)) != slot) ++tag;
  return prefix + std::to_string(tag) + "}" + name;
}

}  // namespace

std::optional<std::string_view> key_of_temporary(std::string_view name) {
  if (!name.starts_with(kTemporaryPrefix)) return std::nullopt;
  name.remove_prefix(kTemporaryPrefix.size());
  const size_t brace = name.find('}');
  if (brace == name.npos) return std::nullopt;
  return brace + 1 == name.size() ? name.substr(0, brace) : name.substr(brace + 1);
}

KeyTransfer::KeyTransfer(const TypeOps& type, const KeyRef& key)
    : temporary_(temporary_name_of(key.key.name)), type_(&type) {
  QUORATE_ASSERT(key.exists && key.entry->collection() != nullptr);
}

bool KeyTransfer::write_changes(KeyCommands& to, KeySpace& space, const KeyRef& key,
                                const KeyChanges& changes) const {
  if (changes.whole || !can_continue(key) || !changes.are_all_of(type_->tag)) return false;
  return type_->replica.write_changes({to, temporary_, space, key}, changes, &cursor_);
}

bool KeyTransfer::write_piece(KeyCommands& to, KeySpace& space, const KeyRef& key, size_t bytes) {
  // A replica that was promoted during an earlier transfer may have brought its temporary key here.
  if (!std::exchange(started_, true)) cancel(to);
  if (!type_->replica.write_piece({to, temporary_, space, key}, cursor_, bytes)) return false;
  // This must follow the commands in `newer` that name the temporary key. UNLINK frees the old
  // value in the background, which RENAME does not.
  const std::string_view name = key.key.name;
  to.add_newer({"MULTI"});
  to.add_newer({"UNLINK", name});
  to.add_newer({"RENAME", temporary_, name});
  if (key.expiry_ms() != 0) to.add_newer({"PEXPIREAT", name, std::to_string(key.expiry_ms())});
  to.add_newer({"EXEC"});
  return true;
}

}  // namespace quorate::redis
