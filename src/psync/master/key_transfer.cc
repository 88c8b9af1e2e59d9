#include "quorate/psync/master/key_transfer.h"

#include <string>
#include <string_view>
#include <utility>

#include "psync/master/list_replication.h"
#include "psync/master/stream_replication.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;
using storage::ElementType;

// The name has the key's slot, unless the key has a closing brace but no hash tag.
std::string temporary_name_of(std::string_view key) {
  const std::string name(key), mark = "__quorate:partial:5f0c1b7e";
  return name.contains('}') ? name + ":" + mark : mark + ":{" + name + "}";
}

}  // namespace

KeyTransfer::KeyTransfer(const KeyRef& key)
    : temporary_(temporary_name_of(key.key.name)), type_(key.type()) {}

bool KeyTransfer::write_changes(KeyCommands& to, KeySpace& space, const KeyRef& key,
                                const KeyChanges& changes) const {
  if (changes.whole || !can_continue(key) || !changes.are_all_of(type_)) return false;
  if (type_ == ElementType::stream) {
    return write_stream_changes(to, temporary_, space, key, changes, next_entry_);
  }
  if (type_ == ElementType::list) {
    write_list_changes(to, temporary_, space, key, changes, next_position_);
  } else {
    write_named_changes(to, temporary_, space, key, changes);
  }
  return true;
}

bool KeyTransfer::write_piece(KeyCommands& to, KeySpace& space, const KeyRef& key, size_t bytes) {
  // A replica that was promoted during an earlier transfer may have brought its temporary key here.
  if (!std::exchange(started_, true)) cancel(to);
  if (!write_elements(to, space, key, bytes)) return false;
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

bool KeyTransfer::write_elements(KeyCommands& to, KeySpace& space, const KeyRef& key,
                                 size_t bytes) {
  if (type_ == ElementType::list) {
    auto next = write_list_elements(to, temporary_, space, key, next_position_, bytes);
    if (!next) return true;
    next_position_ = *std::move(next);
    return false;
  }
  if (type_ == ElementType::stream) {
    const auto next = write_stream_entries(to, temporary_, space, key, next_entry_, bytes);
    if (next) next_entry_ = *next;
    return !next;
  }
  return write_named_elements(to, space, key, bytes);
}

// Elements with the same hash stay in one piece.
bool KeyTransfer::write_named_elements(KeyCommands& to, KeySpace& space, const KeyRef& key,
                                       size_t bytes) {
  const storage::Collection& elements = space.elements(key);
  KeyChanges piece;
  size_t weight = 0;
  const uint64_t from = next_hash_;
  const bool last = elements.tree().scan(from, [&](uint64_t hash, const auto& element) {
    if (std::exchange(next_hash_, hash) != hash && weight >= bytes) return false;
    weight += kSentElementWeight + element.id.size() + element.state.payload.size();
    if (elements.is_shown(element)) piece.elements.emplace(element.id, false);
    return true;
  });
  write_named_changes(to, temporary_, space, key, piece);
  return last;
}

}  // namespace quorate::redis
