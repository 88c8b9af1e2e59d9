#include "psync/replica/stream_feed.h"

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

// Of a transaction, unless the master's own is larger.
constexpr size_t kCommandsMax = 1000, kBytesMax = size_t{1} << 20;
// What has taken effect is dropped from the front when it is so much.
constexpr size_t kPassedBytesMax = size_t{4} << 20;

// Whether the same command may be taken later.
bool is_passing(std::string_view error) {
  constexpr std::string_view kCodes[] = {"BUSY",     "CLUSTERDOWN", "LOADING",  "MISCONF",
                                         "NOQUORUM", "OOM",         "TRYAGAIN", "UNCERTAIN"};
  return std::ranges::find(kCodes, error.substr(0, error.find(' '))) != std::end(kCodes);
}

}  // namespace

void StreamFeed::begin(const StreamPosition& position) {
  position_ = position;
  keep_anew_ = encode_position(position, order_) != kept_;
  go_on();
}

void StreamFeed::take(std::string_view bytes) {
  if (stopped_) return;
  stream_ += bytes;
  parse();
  go_on();
}

void StreamFeed::stop() {
  stopped_ = true;
  close();
}

void StreamFeed::fail(std::string reason) {
  if (std::exchange(stopped_, true)) return;
  close();
  handler_.failed(runtime::Error{0, std::move(reason)});
}

// ---- what has come

void StreamFeed::parse() {
  while (!stopped_ && parsed_ < stream_.size()) {
    const ParseStatus status = parser_.parse(std::string_view(stream_).substr(parsed_));
    if (status == ParseStatus::incomplete) return;
    if (status == ParseStatus::error) {
      return fail("the master sends what is no command: " + std::string(parser_.error()));
    }
    Command command = look_at(parser_.args());
    command.bytes = parser_.consumed();
    parsed_ += command.bytes;
    commands_.push_back(command);
    if (command.kind == Kind::begins) in_transaction_ = true;
    if (command.kind == Kind::ends) in_transaction_ = false;
    if (in_transaction_) continue;
    whole_ = commands_.size();
    whole_end_ = parsed_;
  }
}

StreamFeed::Command StreamFeed::look_at(Args command) {
  if (command.empty() || same_name(command[0], "PING")) return {.kind = Kind::silent};
  if (same_name(command[0], "REPLCONF")) {
    const bool asks = command.size() > 1 && same_name(command[1], "GETACK");
    return {.kind = Kind::silent, .asks_offset = asks};
  }
  if (same_name(command[0], "MULTI")) return {.kind = Kind::begins};
  if (same_name(command[0], "EXEC")) return {.kind = Kind::ends};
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
  const bool ahead = spec->gives_value && engine_.clustered();
  // Within a transaction it would be restored in one turn.
  const bool in_pieces = spec->restores && is_large_payload(engine_, command[3]);
  const bool plain = may_be_queued(*spec) && !is_about_all(*spec) && !ahead && !in_pieces;
  return {.kind = plain ? Kind::plain : Kind::alone,
          .unrepeatable = in_pieces || same_name(command[0], "SWAPDB"),
          .rewritten = client_form_of(command).has_value()};
}

// ---- requests

void StreamFeed::make_requests() {
  if (stopped_ || unanswered() != 0) return;
  answers_.clear();
  answered_ = 0;
  if (!found_) return ask_for_position();
  if (!position_) return;
  if (keep_anew_) return repeat_together(0);
  while (!stopped_ && whole_ > 0) {
    const Kind first = commands_.front().kind;
    if (first == Kind::alone) return repeat_alone();
    const size_t count = first == Kind::select ? 1 : together();
    const auto end = commands_.begin() + static_cast<ptrdiff_t>(count);
    // The position also moves past an unknown command, or a restart would count it again.
    const bool changes = std::any_of(commands_.begin(), end, [](const Command& command) {
      return command.kind == Kind::plain || command.kind == Kind::unknown;
    });
    if (changes) return repeat_together(count);
    pass(count);
  }
}

void StreamFeed::ask(std::initializer_list<std::string_view> words, Response answer) {
  request(words);
  answers_.push_back(answer);
}

void StreamFeed::select(uint16_t db) {
  if (std::exchange(selected_, db) != db) ask({"SELECT", std::to_string(db)});
}

// From here on another node that repeats the stream is noticed.
void StreamFeed::ask_for_position() {
  select(0);
  ask({"WATCH", kOwnKey});
  ask({"GET", kOwnKey}, Response::position);
}

// How many of the commands can be one transaction.
size_t StreamFeed::together() const {
  size_t count = 0, bytes = 0;
  bool within = false;  // a transaction of the master
  for (; count < whole_; ++count) {
    const Command& command = commands_[count];
    if (command.kind == Kind::select || command.kind == Kind::alone) break;
    if (!within && (count >= kCommandsMax || bytes >= kBytesMax)) break;
    if (command.kind == Kind::begins) within = true;
    if (command.kind == Kind::ends) within = false;
    bytes += command.bytes;
  }
  return count;
}

void StreamFeed::repeat_together(size_t count) {
  StreamPosition behind = *position_;
  select(behind.db);
  ask({"MULTI"});
  size_t at = begin_;
  for (size_t i = 0; i < count; ++i) {
    const Command& command = commands_[i];
    if (command.kind == Kind::plain) {
      if (command.rewritten) {
        RequestParser parser;
        request(*client_form_of(words_at(at, parser)));
      } else {
        encoded_request(std::string_view(stream_).substr(at, command.bytes));
      }
      answers_.push_back(Response::any);
    }
    at += command.bytes;
  }
  behind.offset += at - begin_;
  repeating_ = count;
  keeping_ = encode_position(behind, order_);
  ask({"SET", kOwnKey, keeping_});
  if (behind.db != 0) {  // it belongs to the first one
    ask({"COPY", kOwnKey, kOwnKey, "DB", "0", "REPLACE"});
    ask({"DEL", kOwnKey});
  }
  ask({"EXEC"}, Response::transaction);
  ask_for_position();
}

// SWAPDB twice would be none: should this node end before the position is kept again, there is
// none, and all keys come anew.
void StreamFeed::repeat_alone() {
  const std::string_view command = std::string_view(stream_).substr(begin_, commands_[0].bytes);
  if (commands_[0].unrepeatable) {
    select(0);
    ask({"DEL", kOwnKey});
  }
  select(position_->db);
  encoded_request(command);
  answers_.push_back(Response::lone);
  repeating_ = 1;
  may_be_gone_ = true;
  ask({"UNWATCH"});
  ask_for_position();
}

// They have taken effect, or have none.
void StreamFeed::pass(size_t count) {
  bool asked = false;
  for (size_t i = 0; i < count; ++i) {
    const Command& command = commands_.front();
    begin_ += command.bytes;
    position_->offset += command.bytes;
    if (command.kind == Kind::select) position_->db = command.db;
    asked = asked || command.asks_offset;
    commands_.pop_front();
  }
  whole_ -= count;
  if (begin_ == stream_.size() || begin_ >= kPassedBytesMax) {
    stream_.erase(0, begin_);
    parsed_ -= begin_;
    whole_end_ -= begin_;
    begin_ = 0;
  }
  handler_.applied(position_->offset, asked);
}

// ---- replies

void StreamFeed::replied(std::string_view reply) {
  if (stopped_) return;
  switch (answers_[answered_++]) {
    case Response::any:
      if (is_error(reply)) fail(std::string(reason_of(reply)));
      return;
    case Response::position:
      return take_position(reply);
    case Response::transaction:
      return take_transaction(reply);
    case Response::lone:
      if (is_error(reply) && is_passing(reason_of(reply)))
        return fail(std::string(reason_of(reply)));
      if (is_error(reply)) report(reason_of(reply), begin_);
      keep_anew_ = true;
      return pass(std::exchange(repeating_, 0));
  }
}

void StreamFeed::take_position(std::string_view reply) {
  if (is_error(reply)) return fail(std::string(reason_of(reply)));
  ReplyReader reader(reply);
  const std::string kept(reply.starts_with("$-1") ? std::string_view() : reader.bulk());
  const bool gone = std::exchange(may_be_gone_, false) && kept.empty();
  if (!std::exchange(found_, true)) {
    kept_ = kept;
    return handler_.found(decode_position(kept, order_));
  }
  if (kept != kept_ && !gone) return fail("another node has gone on with the master's stream");
  kept_ = kept;
}

void StreamFeed::take_transaction(std::string_view reply) {
  if (is_error(reply)) return fail(std::string(reason_of(reply)));
  if (reply.starts_with("*-1")) return fail("another node has gone on with the master's stream");
  reply.remove_prefix(reply.find('\n') + 1);
  for (size_t i = 0, at = begin_; i < repeating_; at += commands_[i++].bytes) {
    if (commands_[i].kind == Kind::unknown) {
      RequestParser parser;
      handler_.refused("The master has sent the command " + quoted(words_at(at, parser)[0]) +
                       ", which this version does not know: it is left out");
    }
    if (commands_[i].kind != Kind::plain) continue;
    if (is_error(reply)) report(reason_of(reply), at);
    reply.remove_prefix(reply_bytes(reply));
  }
  kept_ = keeping_;
  keep_anew_ = false;
  pass(std::exchange(repeating_, 0));
}

// The command that begins at this offset of stream_. Valid until the parser's next use.
Args StreamFeed::words_at(size_t at, RequestParser& parser) const {
  parser.limits().bulk_bytes_max = INT64_MAX;
  parser.parse(std::string_view(stream_).substr(at));
  return parser.args();
}

void StreamFeed::report(std::string_view error, size_t at) {
  RequestParser parser;
  const Args words = words_at(at, parser);
  handler_.refused("The master's command " + quoted(words[0]) +
                   (words.size() > 1 ? " " + quoted(words[1]) : std::string()) +
                   " was refused here and is left out: " + std::string(error));
}

}  // namespace quorate::redis
