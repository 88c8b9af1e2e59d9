#include "quorate/psync/master/key_transfer.h"

#include <string>
#include <string_view>
#include <utility>

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;

// The name has the key's slot, unless the key has a closing brace but no hash tag.
std::string temporary_name_of(std::string_view key) {
  const std::string name(key), mark = "__quorate:partial:5f0c1b7e";
  return name.contains('}') ? name + ":" + mark : mark + ":{" + name + "}";
}

}  // namespace

KeyTransfer::KeyTransfer(const TypeOps& type, const KeyRef& key)
    : temporary_(temporary_name_of(key.key.name)), type_(&type) {}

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
