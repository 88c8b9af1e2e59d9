#include "psync/replica/stream_applier.h"

#include <algorithm>
#include <iterator>

#include "quorate/dispatch/engine/arguments.h"
#include "quorate/dispatch/engine/own_key.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/session/piece_restore.h"
#include "quorate/dispatch/session/propagated_command.h"
#include "quorate/object/codec.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {
namespace {

// The limits of one transaction. A transaction of the master may exceed them.
constexpr size_t kCommandsMax = 1000, kBytesMax = size_t{1} << 20;
// Applied commands are dropped from the front of the buffer when they reach this size.
constexpr size_t kAppliedBytesMax = size_t{4} << 20;

// Whether the same command may succeed later.
bool is_transient(std::string_view error) {
  constexpr std::string_view kCodes[] = {"BUSY",     "CLUSTERDOWN", "LOADING",  "MISCONF",
                                         "NOQUORUM", "OOM",         "TRYAGAIN", "UNCERTAIN"};
  return std::ranges::find(kCodes, error.substr(0, error.find(' '))) != std::end(kCodes);
}

}  // namespace

void StreamApplier::begin(const StreamPosition& position) {
  position_ = position;
  must_store_ = encode_position(position, order_) != stored_;
  go_on();
}

void StreamApplier::receive(std::string_view bytes) {
  if (stopped_) return;
  stream_ += bytes;
  parse();
  go_on();
}

void StreamApplier::stop() {
  stopped_ = true;
  close();
}

void StreamApplier::fail(std::string reason) {
  if (std::exchange(stopped_, true)) return;
  close();
  handler_.failed(runtime::Error{0, std::move(reason)});
}

// ---- parsing

void StreamApplier::parse() {
  while (!stopped_ && parsed_ < stream_.size()) {
    const ParseStatus status = parser_.parse(std::string_view(stream_).substr(parsed_));
    if (status == ParseStatus::incomplete) return;
    if (status == ParseStatus::error) {
      return fail("the master sends what is no command: " + std::string(parser_.error()));
    }
    Command command = classify(parser_.args());
    command.bytes = parser_.consumed();
    parsed_ += command.bytes;
    commands_.push_back(command);
    if (command.kind == Kind::multi) in_transaction_ = true;
    if (command.kind == Kind::exec) in_transaction_ = false;
    if (in_transaction_) continue;
    complete_ = commands_.size();
    complete_end_ = parsed_;
  }
}

StreamApplier::Command StreamApplier::classify(Args command) {
  if (command.empty() || same_name(command[0], "PING")) return {.kind = Kind::silent};
  if (same_name(command[0], "REPLCONF")) {
    const bool asks = command.size() > 1 && same_name(command[1], "GETACK");
    return {.kind = Kind::silent, .asks_offset = asks};
  }
  if (same_name(command[0], "MULTI")) return {.kind = Kind::multi};
  if (same_name(command[0], "EXEC")) return {.kind = Kind::exec};
  const CommandSpec* const spec = engine_.commands().find(command);
  KeyIndexes keys;
  const bool known = spec != nullptr && spec->arity_fits(command.size()) &&
                     (spec->keys.empty() || keys_of(*spec, command, keys));
  if (same_name(command[0], "SELECT") && known) {
    const auto db = object::parse_integer(command[1]);
    if (db && *db >= 0 && *db < static_cast<int64_t>(engine_.settings().databases)) {
      return {.kind = Kind::select, .db = static_cast<uint16_t>(*db)};
    }
    fail(std::string(kTooFewDatabases));
    return {.kind = Kind::silent};
  }
  if (!known) return {.kind = Kind::unknown};
  // In a cluster a large value leaves ahead of the rest of its transaction.
  const bool ahead = spec->transfers_value && engine_.clustered();
  // Within a transaction it would be restored in one turn.
  const bool in_pieces = spec->restores && is_large_payload(engine_, command[3]);
  const bool plain = may_be_queued(*spec) && !is_about_all(*spec) && !ahead && !in_pieces;
  return {.kind = plain ? Kind::plain : Kind::alone,
          .unrepeatable = in_pieces || same_name(command[0], "SWAPDB"),
          .rewritten = client_form_of(command).has_value()};
}

// ---- requests

void StreamApplier::make_requests() {
  if (stopped_ || unanswered() != 0) return;
  expected_.clear();
  replies_seen_ = 0;
  if (!found_) return read_position();
  if (!position_) return;
  if (must_store_) return apply_batch(0);
  while (!stopped_ && complete_ > 0) {
    const Kind first = commands_.front().kind;
    if (first == Kind::alone) return apply_alone();
    const size_t count = first == Kind::select ? 1 : batch_size();
    const auto end = commands_.begin() + static_cast<ptrdiff_t>(count);
    // The position also moves past an unknown command, or a restart would count it again.
    const bool changes = std::any_of(commands_.begin(), end, [](const Command& command) {
      return command.kind == Kind::plain || command.kind == Kind::unknown;
    });
    if (changes) return apply_batch(count);
    advance(count);
  }
}

void StreamApplier::send_command(std::initializer_list<std::string_view> arguments,
                                 Expected expected) {
  request(arguments);
  expected_.push_back(expected);
}

void StreamApplier::select(uint16_t db) {
  if (std::exchange(selected_, db) != db) send_command({"SELECT", std::to_string(db)});
}

// Reads and watches the stored position, to detect another node that applies the same stream.
void StreamApplier::read_position() {
  select(0);
  send_command({"WATCH", kReplicaOffsetKey});
  send_command({"GET", kReplicaOffsetKey}, Expected::position);
}

// Returns how many commands from the front fit into one transaction.
size_t StreamApplier::batch_size() const {
  size_t count = 0, bytes = 0;
  bool within = false;  // Inside a transaction of the master.
  for (; count < complete_; ++count) {
    const Command& command = commands_[count];
    if (command.kind == Kind::select || command.kind == Kind::alone) break;
    if (!within && (count >= kCommandsMax || bytes >= kBytesMax)) break;
    if (command.kind == Kind::multi) within = true;
    if (command.kind == Kind::exec) within = false;
    bytes += command.bytes;
  }
  return count;
}

void StreamApplier::apply_batch(size_t count) {
  StreamPosition after = *position_;
  select(after.db);
  send_command({"MULTI"});
  size_t at = begin_;
  for (size_t i = 0; i < count; ++i) {
    const Command& command = commands_[i];
    if (command.kind == Kind::plain) {
      if (command.rewritten) {
        RequestParser parser;
        request(*client_form_of(arguments_at(at, parser)));
      } else {
        encoded_request(std::string_view(stream_).substr(at, command.bytes));
      }
      expected_.push_back(Expected::any);
    }
    at += command.bytes;
  }
  after.offset += at - begin_;
  applying_ = count;
  storing_ = encode_position(after, order_);
  send_command({"SET", kReplicaOffsetKey, storing_});
  if (after.db != 0) {  // The position is stored in database 0.
    send_command({"COPY", kReplicaOffsetKey, kReplicaOffsetKey, "DB", "0", "REPLACE"});
    send_command({"DEL", kReplicaOffsetKey});
  }
  send_command({"EXEC"}, Expected::transaction);
  read_position();
}

// Applies a command that cannot be part of a transaction. If it is not idempotent, as SWAPDB is
// not, the stored position is deleted first. A crash before the next position is stored then causes
// a full resynchronisation.
void StreamApplier::apply_alone() {
  const std::string_view command = std::string_view(stream_).substr(begin_, commands_[0].bytes);
  if (commands_[0].unrepeatable) {
    select(0);
    send_command({"DEL", kReplicaOffsetKey});
  }
  select(position_->db);
  encoded_request(command);
  expected_.push_back(Expected::lone);
  applying_ = 1;
  may_be_gone_ = true;
  send_command({"UNWATCH"});
  read_position();
}

// Moves the position past `count` commands, which have been applied or have no effect.
void StreamApplier::advance(size_t count) {
  bool asked = false;
  for (size_t i = 0; i < count; ++i) {
    const Command& command = commands_.front();
    begin_ += command.bytes;
    position_->offset += command.bytes;
    if (command.kind == Kind::select) position_->db = command.db;
    asked = asked || command.asks_offset;
    commands_.pop_front();
  }
  complete_ -= count;
  if (begin_ == stream_.size() || begin_ >= kAppliedBytesMax) {
    stream_.erase(0, begin_);
    parsed_ -= begin_;
    complete_end_ -= begin_;
    begin_ = 0;
  }
  handler_.applied(position_->offset, asked);
}

// ---- replies

void StreamApplier::replied(std::string_view reply) {
  if (stopped_) return;
  switch (expected_[replies_seen_++]) {
    case Expected::any:
      if (is_error(reply)) fail(std::string(reason_of(reply)));
      return;
    case Expected::position:
      return on_position_reply(reply);
    case Expected::transaction:
      return on_exec_reply(reply);
    case Expected::lone:
      if (is_error(reply) && is_transient(reason_of(reply)))
        return fail(std::string(reason_of(reply)));
      if (is_error(reply)) report(reason_of(reply), begin_);
      must_store_ = true;
      return advance(std::exchange(applying_, 0));
  }
}

void StreamApplier::on_position_reply(std::string_view reply) {
  if (is_error(reply)) return fail(std::string(reason_of(reply)));
  ReplyReader reader(reply);
  const std::string stored(reply.starts_with("$-1") ? std::string_view() : reader.bulk());
  const bool gone = std::exchange(may_be_gone_, false) && stored.empty();
  if (!std::exchange(found_, true)) {
    stored_ = stored;
    return handler_.found(decode_position(stored, order_));
  }
  if (stored != stored_ && !gone) return fail("another node has gone on with the master's stream");
  stored_ = stored;
}

void StreamApplier::on_exec_reply(std::string_view reply) {
  if (is_error(reply)) return fail(std::string(reason_of(reply)));
  if (reply.starts_with("*-1")) return fail("another node has gone on with the master's stream");
  reply.remove_prefix(reply.find('\n') + 1);
  for (size_t i = 0, at = begin_; i < applying_; at += commands_[i++].bytes) {
    if (commands_[i].kind == Kind::unknown) {
      RequestParser parser;
      handler_.refused("The master has sent the command " + quoted(arguments_at(at, parser)[0]) +
                       ", which this version does not know: it is left out");
    }
    if (commands_[i].kind != Kind::plain) continue;
    if (is_error(reply)) report(reason_of(reply), at);
    reply.remove_prefix(reply_bytes(reply));
  }
  stored_ = storing_;
  must_store_ = false;
  advance(std::exchange(applying_, 0));
}

// Parses the command at this offset of stream_. The result is valid until the parser's next use.
Args StreamApplier::arguments_at(size_t at, RequestParser& parser) const {
  parser.limits().bulk_bytes_max = INT64_MAX;
  parser.parse(std::string_view(stream_).substr(at));
  return parser.args();
}

void StreamApplier::report(std::string_view error, size_t at) {
  RequestParser parser;
  const Args arguments = arguments_at(at, parser);
  handler_.refused("The master's command " + quoted(arguments[0]) +
                   (arguments.size() > 1 ? " " + quoted(arguments[1]) : std::string()) +
                   " was refused here and is left out: " + std::string(error));
}

}  // namespace quorate::redis
