// KeyTransfer sends a large collection to a replica in pieces, while clients go on changing it.
//
// The pieces build a temporary key, which replaces the replica's key after the last one. The
// temporary key holds the elements before a cursor. Changes to those are sent as ordinary changes,
// and changes to the others are left to later pieces. The cursor is an id and not a rank, so
// pushes and pops do not move it.
//
// Errors: UnreadableSegment passes through. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/psync/master/key_commands.h"
#include "quorate/psync/master/replica_ops.h"

namespace quorate::redis {

// Returns the key that a temporary key will replace, or nothing if `name` is no temporary key.
std::optional<std::string_view> key_of_temporary(std::string_view name);

class KeyTransfer {
 public:
  // REQUIRES: the key is a collection, and the first piece is written before it changes.
  KeyTransfer(const TypeOps& type, const coordinator::KeyRef& key);

  // Whether the key still exists and has the same type.
  bool can_continue(const coordinator::KeyRef& key) const {
    return key.exists && key.type() == type_->tag;
  }
  // Returns false, and writes nothing, if the transfer must be cancelled.
  [[nodiscard]] bool write_changes(KeyCommands& to, coordinator::KeySpace& space,
                                   const coordinator::KeyRef& key, const KeyChanges& changes) const;
  // Returns true after the last piece. REQUIRES: can_continue(), all changes so far were written,
  // and the batch gets nothing more for this key.
  bool write_piece(KeyCommands& to, coordinator::KeySpace& space, const coordinator::KeyRef& key,
                   size_t bytes);
  void cancel(KeyCommands& to) const { to.add({"UNLINK", temporary_}); }

 private:
  std::string temporary_;
  const TypeOps* type_;
  bool started_ = false;
  TransferCursor cursor_;
};

}  // namespace quorate::redis
