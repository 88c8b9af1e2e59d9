// Builds the Redis commands that bring a Redis replica's copy of a key up to date.
//
// The commands assume that the replica has the version of the key that was last sent. Small
// values are sent whole, and others as their changed elements or bytes. Every Redis
// since 5.0 accepts the commands in KeyCommands::text. Those in KeyCommands::newer need a later
// version: each of them is independent of the others, and the replica may refuse it. The commands
// of each data type come from its ReplicaOps (replica_ops.h).
//
// Thread: the shard's.
#pragma once

#include <any>
#include <cstddef>
#include <initializer_list>
#include <map>
#include <span>
#include <string>
#include <string_view>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/protocol/resp/command_text.h"
#include "quorate/protocol/table/type_ops.h"

namespace quorate::redis {

// What must be sent for one key.
struct KeyChanges {
  bool whole = false;
  bool details = false;  // The replica lacks what an RDB file of version 9 omits.
  // The ids of the changed elements, and whether the replica has each of them. The flag is only
  // valid for ordered types.
  std::map<std::string, bool, std::less<>> elements = {};
  // What ReplicaOps::before_change has saved about the replica's copy, or nothing.
  std::any replica_state = {};
  // An element has changed while an RDB file was written, which may have its later value.
  bool overlaps_copy = false;

  // Nothing is known about the replica's copy from now on.
  void make_whole() {
    whole = true;
    elements.clear();
    replica_state.reset();
  }
  bool are_all_of(storage::ElementType type) const;
  // For a composite type, whether the value was written as a whole.
  bool replaces_root(storage::ElementType type) const {
    return whole || elements.contains(std::string(1, static_cast<char>(type)));
  }
};

struct KeyCommands {
  std::string text = {};
  size_t count = 0;  // The number of commands in `text`.
  std::string newer = {};
  // The size of the composite values that are sent whole although only a part has changed.
  size_t repeated_bytes = 0;

  void add(std::span<const std::string_view> arguments) {
    append_command(text, arguments);
    ++count;
  }
  void add(std::initializer_list<std::string_view> arguments) {
    add(std::span(arguments.begin(), arguments.size()));
  }
  void add_newer(std::initializer_list<std::string_view> arguments) {
    append_command(newer, arguments);
  }
};

// Whether the key is a collection that is too large for one command.
bool is_sent_in_pieces(coordinator::KeySpace& space, const coordinator::KeyRef& key);

// Writes the commands for the changes of a key. Returns false, and writes nothing, if the key must
// be sent in pieces (key_transfer.h). REQUIRES: the key is in memory, or is known to be absent.
[[nodiscard]] bool write_commands(KeyCommands& to, const TypeTable& types,
                                  coordinator::KeySpace& space, const object::Key& key,
                                  const KeyChanges& changes);

}  // namespace quorate::redis
