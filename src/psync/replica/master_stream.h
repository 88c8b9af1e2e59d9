// MasterStream holds the part of one master's replication stream that has been received but not
// applied. It splits the bytes into commands and classifies them. Three offsets divide it:
//
//   applied ── in the batch that is being applied ── taken ── waiting ── complete ── … ── received
//
// The bytes after `complete` are part of a command, or of a transaction without its EXEC. Thread:
// the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

#include "quorate/engine/shard_env.h"
#include "quorate/object/key.h"
#include "quorate/protocol/resp/request_parser.h"
#include "quorate/psync/replica/stream_position.h"
#include "quorate/rdb/server_kind.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

inline constexpr std::string_view kTooFewDatabases =
    "the master has more databases: set 'databases' to at least its own number";

class MasterStream {
 public:
  enum class Kind : uint8_t {
    plain,
    unknown,
    other_meaning,  // It is left out like an unknown one (has_other_meaning()).
    silent,         // It only advances the offset, as PING does.
    select,
    multi,
    exec,
    alone,     // It cannot be part of a transaction.
    by_slots,  // A master of a Redis Cluster removes or imports whole slots.
  };
  struct Command {
    uint64_t offset = 0;  // The stream offset at which the command begins.
    size_t bytes = 0;
    Kind kind = Kind::plain;
    uint16_t db = 0;                 // The database that is selected after it.
    uint16_t slot = object::kSlots;  // The first key's slot; set only for a Redis Cluster.
    bool asks_offset = false;        // REPLCONF GETACK
    bool unrepeatable = false;       // An interruption requires a full resynchronisation.
    bool rewritten = false;          // It is applied as client_form_of() gives it.
    bool spans_databases = false;    // It may use a second database, as MOVE does.
    bool imports_key = false;        // RESTORE-ASKING, which MIGRATE sends

    ServerKind origin = ServerKind::redis;

    uint64_t end() const { return offset + bytes; }
    bool is_left_out() const { return kind == Kind::unknown || kind == Kind::other_meaning; }
  };

  // `of_cluster` says that the master is part of a Redis Cluster.
  MasterStream(ShardEnv& env, StreamPosition position, bool of_cluster);

  // Fails if the bytes are no commands, or select a database that this server lacks.
  runtime::Status receive(std::string_view bytes, ServerKind origin = ServerKind::redis);
  void set_replication_id(const std::string& id) { applied_.replication_id = id; }

  const StreamPosition& applied() const { return applied_; }
  StreamPosition taken() const;
  uint64_t taken_offset() const;
  uint64_t complete_offset() const { return complete_offset_; }
  uint64_t received_offset() const { return first_offset_ + bytes_.size(); }
  // The size of the complete commands that have not been applied.
  size_t waiting_bytes() const { return complete_offset_ - applied_.offset; }

  // Returns the first waiting command, or null. The result stays valid until it has been applied.
  const Command* next() const { return taken_ < complete_ ? &commands_[taken_] : nullptr; }
  // REQUIRES: next() is not null.
  void take() {
    QUORATE_ASSERT(next() != nullptr);
    ++taken_;
  }
  // Records that the taken commands have been applied. Returns whether one was REPLCONF GETACK.
  bool mark_applied();

  // These results are valid until the next call of a function that is not const, or until the
  // parser is used again.
  std::string_view text_of(const Command& command) const {
    return std::string_view(bytes_).substr(command.offset - first_offset_, command.bytes);
  }
  Args arguments_of(const Command& command, RequestParser& parser) const;
  // Whether a waiting command before the offset `end` has a key of the next command of `other`.
  bool shares_key_with_next(const MasterStream& other, uint64_t end) const;

 private:
  runtime::Result<Command> classify(Args arguments, ServerKind origin) const;

  ShardEnv& env_;
  const bool of_cluster_;
  StreamPosition applied_;
  std::string bytes_;
  uint64_t first_offset_;  // The stream offset of bytes_[0].
  uint64_t parsed_offset_, complete_offset_;
  uint16_t parsed_db_;
  bool in_transaction_ = false;  // at parsed_offset_
  RequestParser parser_;
  std::deque<Command> commands_;     // from the applied offset to parsed_offset_
  size_t taken_ = 0, complete_ = 0;  // indexes in commands_
};

}  // namespace quorate::redis
