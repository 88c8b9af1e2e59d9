// ValueSpill writes a large value that a transaction has prepared to a hidden *spill key* in the
// slot of its key (docs/internals/distributed-transactions.md, "Large values"). The spill key is a
// list of pieces, and is replicated like any key. SpillApplier gives the value to the key once the
// transaction has committed.
//
//   piece = expiry varint, then 0 u8 and elements as in list_elements(), or 1 u8 and a string
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/coordinator/values/prepared_changes.h"
#include "quorate/engine/shard_env.h"
#include "quorate/storage/store/consensus/intent_kinds.h"

namespace quorate::redis {

class ValueSpill {
 public:
  // `owner` is the id of its record with storage::RecordRole::spill_owner.
  ValueSpill(ShardEnv& env, const object::Key& key, const storage::RecordId& owner);

  object::Key key() const { return in_slot(name_); }
  bool is_complete() const { return is_complete_; }
  bool is_drained() const { return pieces_ != 0 && !is_complete_ && next_.empty(); }

  // Writes the next piece of the prepared value to the hidden key, and fails if the disk is full.
  // REQUIRES, also for the methods below: this node leads the slot, and has the key locked.
  [[nodiscard]] bool write_piece(coordinator::PreparedChanges& prepared);
  // Writes the whole prepared value so far, and empties the prepared key to free its memory.
  // REQUIRES: no later command of the transaction reads the key.
  [[nodiscard]] bool drain(coordinator::PreparedChanges& prepared);
  // Writes further elements straight to the spill key, as its next piece. REQUIRES: is_drained().
  [[nodiscard]] bool write_elements(std::string_view listed, uint64_t expiry_ms);
  // Writes the prepare record that names the spill key and its target. It fails if a flush has
  // removed the spill key, or is about to.
  [[nodiscard]] bool write_intent(uint16_t deciding_slot);

  // Returns the id of the spill key's element with this number.
  static std::string piece_id(uint64_t number);
  // Decodes a piece of a large value, and adds its elements or its string to the key.
  static void add_piece(coordinator::KeySpace& space, std::string_view piece,
                        const object::Key& key);

 private:
  object::Key in_slot(std::string_view name) const;
  std::string read_piece(coordinator::PreparedChanges& prepared);
  bool append(std::string_view piece);

  ShardEnv* env_;
  storage::RecordId owner_;
  uint16_t db_;
  std::string name_, spill_name_;
  std::string next_;  // the first element of the next piece
  uint64_t pieces_ = 0;
  bool is_complete_ = false;
};

}  // namespace quorate::redis
