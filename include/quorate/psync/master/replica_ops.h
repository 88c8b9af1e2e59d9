// ReplicaOps is the part of TypeOps (protocol/table/type_ops.h) that turns keys and their changes
// into commands for Redis replicas. Each type defines it in types/<type>/<type>_replication.cc.
//
// Errors: storage::UnreadableSegment passes through. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/psync/master/key_commands.h"
#include "quorate/rdb/rdb_ops.h"
#include "quorate/rdb/stream_id.h"

namespace quorate::redis {

// Each element counts this much more than its bytes towards the size of a piece.
inline constexpr size_t kSentElementWeight = 32;

// A key here, and its copy on the replica for which commands are written.
struct ReplicaCopy {
  KeyCommands& to;
  std::string_view name;  // The key's own name, or a temporary one during a KeyTransfer.
  coordinator::KeySpace& space;
  const coordinator::KeyRef& key;
};

// The first element that a KeyTransfer has not sent yet. A type uses the field that fits the order
// of its elements.
struct TransferCursor {
  std::string element_id = {};
  StreamId entry_id = {};
  uint64_t name_hash = 0;
};

struct ReplicaOps {
  // Replaces the copy with the whole key, including its expiry. `rdb` is the type's own RdbOps.
  void (&write_whole)(const ReplicaCopy&, const RdbOps& rdb);
  // Writes what RdbOps::rdb9_encoding omits.
  void (&write_details)(const ReplicaCopy&);
  // Whether write_details visits every element. A large key is then sent in pieces instead.
  bool details_visit_all;
  // Runs before the first change of an element since the key was last sent, and with an empty id
  // before an unchanged string is replaced. It may save what write_changes needs to know about the
  // copy in KeyChanges::replica_state.
  void (&before_change)(KeyChanges&, coordinator::KeySpace&, const coordinator::KeyRef&,
                        std::string_view element_id);
  // Writes the changed elements, but not the key's expiry. If `until` is not null, the copy has
  // only the elements before that cursor. Returns false, and writes nothing, if commands cannot
  // express the changes, so that the key must be sent whole.
  bool (&write_changes)(const ReplicaCopy&, const KeyChanges&, const TransferCursor* until);
  // Adds about `bytes` of the elements from the cursor on to the copy, and advances the cursor.
  // Returns true after the last element.
  bool (&write_piece)(const ReplicaCopy&, TransferCursor&, size_t bytes);
};

// ---- parts for the implementations

// ReplicaOps::write_whole as one RESTORE command.
void write_restore(const ReplicaCopy& copy, const RdbOps& rdb);

// ReplicaOps::write_piece for a type that cannot be divided, so that the first piece is the last.
template <const RdbOps& Rdb>
bool restore_as_one_piece(const ReplicaCopy& copy, TransferCursor& /*cursor*/, size_t /*bytes*/) {
  write_restore(copy, Rdb);
  return true;
}

inline void write_no_details(const ReplicaCopy& /*copy*/) {}
inline void save_no_replica_state(KeyChanges& /*changes*/, coordinator::KeySpace& /*space*/,
                                  const coordinator::KeyRef& /*key*/,
                                  std::string_view /*element_id*/) {}

// A command that takes any number of elements, such as SADD. It is split into several commands if
// there are many, and the last one is written by the destructor.
class ElementCommand {
 public:
  ElementCommand(KeyCommands& to, std::string_view name, std::string_view key)
      : to_(to), arguments_{name, key} {}
  ~ElementCommand() { flush(); }
  ElementCommand(const ElementCommand&) = delete;
  ElementCommand& operator=(const ElementCommand&) = delete;

  // Adds the arguments for one element. REQUIRES: what they view outlives this object.
  void add(std::initializer_list<std::string_view> arguments);
  // Returns a copy of the text that lasts as long as this object.
  std::string_view keep(std::string_view text) { return kept_.emplace_back(text); }

 private:
  void flush();

  KeyCommands& to_;
  std::vector<std::string_view> arguments_;
  std::deque<std::string> kept_;
};

// The commands of a type whose elements are addressed by name. They are idempotent.
struct NamedCommands {
  std::string_view put, remove;
  // Adds the arguments for an element that exists to the `put` command.
  void (&add_element)(ElementCommand& put, const ReplicaCopy&, std::string_view name,
                      const storage::EntryState&);
};

void write_named_changes(const NamedCommands& commands, const ReplicaCopy& copy,
                         const KeyChanges& changes);
bool write_named_piece(const NamedCommands& commands, const ReplicaCopy& copy,
                       TransferCursor& cursor, size_t bytes);

// ReplicaOps::write_changes and ReplicaOps::write_piece for such a type.
template <const NamedCommands& Commands>
bool named_changes(const ReplicaCopy& copy, const KeyChanges& changes,
                   const TransferCursor* /*until*/) {
  write_named_changes(Commands, copy, changes);
  return true;
}
template <const NamedCommands& Commands>
bool named_piece(const ReplicaCopy& copy, TransferCursor& cursor, size_t bytes) {
  return write_named_piece(Commands, copy, cursor, bytes);
}

}  // namespace quorate::redis
