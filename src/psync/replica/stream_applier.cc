#include "psync/replica/stream_applier.h"

#include <algorithm>

#include "quorate/engine/own_key.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/runtime/assert.h"
#include "quorate/session/internal/propagated_command.h"

namespace quorate::redis {
namespace {

constexpr const char* kOvertaken = "another node has gone on with the master's stream";

// Whether the same command may succeed later.
bool is_transient(std::string_view error) {
  using enum runtime::ErrorCode;
  const ErrorCode code = code_in_text(error);
  return is_cluster_error(code) || code == busy || code == loading || code == disk_failed ||
         code == out_of_memory;
}

// Each SELECT within a distributed transaction costs a round trip. Commands in different databases
// commute, so they are grouped by database, but not across a command that uses two.
void group_by_database(std::vector<SourceStreams::Item>& items) {
  const auto db_of = [](const SourceStreams::Item& item) { return item.command->db; };
  for (auto begin = items.begin(); begin != items.end();) {
    const auto end =
        std::find_if(begin, items.end(), [](auto& item) { return item.command->spans_databases; });
    if (!std::ranges::is_sorted(begin, end, {}, db_of)) {
      std::ranges::stable_sort(begin, end, {}, db_of);
    }
    begin = end == items.end() ? end : end + 1;
  }
}

}  // namespace

void StreamApplier::begin(SourceStreams& streams) {
  QUORATE_ASSERT(found_);
  streams_ = &streams;
  go_on();
}

void StreamApplier::stop() {
  stopped_ = true;
  close();
}

void StreamApplier::fail(std::string reason, Recovery recovery) {
  if (std::exchange(stopped_, true)) return;
  close();
  handler_.failed(runtime::Error{0, std::move(reason)}, recovery);
}

// ---- requests

void StreamApplier::make_requests() {
  if (stopped_ || unanswered() != 0) return;
  expected_.clear();
  replies_seen_ = 0;
  applying_.clear();
  if (!found_) return read_position();
  while (!stopped_ && streams_ != nullptr) {
    if (streams_->take_change() || must_store_) return apply_batch({});
    auto batch = streams_->take_batch();
    if (!batch) return fail(batch.error().message, Recovery::full_resync);
    if (batch->items.empty()) {
      advance();
      if (!batch->advances) return;
    } else if (batch->items[0].command->kind == MasterStream::Kind::alone) {
      return apply_alone(batch->items[0]);
    } else {
      return apply_batch(std::move(batch->items));
    }
  }
}

void StreamApplier::send_command(std::initializer_list<std::string_view> arguments,
                                 Expected expected) {
  request(arguments);
  expected_.push_back(expected);
}

void StreamApplier::send_item(const Item& item, Expected expected) {
  if (item.command->rewritten) {
    RequestParser parser;
    request(
        *client_form_of(item.stream->arguments_of(*item.command, parser), item.command->origin));
  } else {
    encoded_request(item.stream->text_of(*item.command));
  }
  expected_.push_back(expected);
}

// Returns whether it has sent SELECT.
bool StreamApplier::select(uint16_t db) {
  if (std::exchange(selected_, db) == db) return false;
  send_command({"SELECT", std::to_string(db)});
  return true;
}

// Reads and watches the stored position, to detect another node that applies the same stream.
void StreamApplier::read_position() {
  select(0);
  send_command({"WATCH", kReplicaOffsetKey});
  send_command({"GET", kReplicaOffsetKey}, Expected::position);
}

// The position also moves past an unknown command, or a restart would count it again.
void StreamApplier::apply_batch(std::vector<Item> items) {
  storing_ = encode_position(streams_->position(), order_);
  send_command({"MULTI"});
  send_command({"SET", kReplicaOffsetKey, storing_});
  applying_.emplace_back();
  group_by_database(items);
  for (const Item& item : items) {
    if (item.command->kind == MasterStream::Kind::plain) {
      if (select(item.command->db)) applying_.emplace_back();
      send_item(item, Expected::any);
    }
    applying_.push_back(item);
  }
  send_command({"EXEC"}, Expected::transaction);
  read_position();
}

// Applies a command that cannot be part of a transaction. If it is not idempotent, as SWAPDB is
// not, the stored position is deleted first. A crash before the next position is stored then causes
// a full resynchronisation.
void StreamApplier::apply_alone(const Item& item) {
  if (item.command->unrepeatable) send_command({"DEL", kReplicaOffsetKey});
  select(item.command->db);
  send_item(item, Expected::lone);
  applying_.push_back(item);
  may_be_gone_ = true;
  send_command({"UNWATCH"});
  read_position();
}

void StreamApplier::advance() {
  streams_->mark_applied();
  handler_.applied();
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
      if (is_error(reply)) report(reason_of(reply), applying_[0]);
      must_store_ = true;
      return advance();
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
  if (stored != stored_ && !gone) return fail(kOvertaken);
  stored_ = stored;
}

void StreamApplier::on_exec_reply(std::string_view reply) {
  if (is_error(reply)) return fail(std::string(reason_of(reply)));
  if (reply.starts_with("*-1")) return fail(kOvertaken);
  reply.remove_prefix(reply.find('\n') + 1);
  for (const Item& item : applying_) {
    if (item.command != nullptr && item.command->kind == MasterStream::Kind::unknown) {
      RequestParser parser;
      handler_.refused("The master has sent the command " +
                       quoted(item.stream->arguments_of(*item.command, parser)[0]) +
                       ", which this version does not know: it is left out");
      continue;
    }
    if (item.command != nullptr && item.command->is_left_out()) {
      report("its path means something else in valkey-json", item);
      continue;
    }
    if (is_error(reply) && item.command == nullptr) return fail(std::string(reason_of(reply)));
    if (is_error(reply)) report(reason_of(reply), item);
    reply.remove_prefix(reply_bytes(reply));
  }
  stored_ = storing_;
  must_store_ = false;
  advance();
}

void StreamApplier::report(std::string_view error, const Item& item) {
  if (is_harmless_refusal(error)) return;
  RequestParser parser;
  const Args arguments = item.stream->arguments_of(*item.command, parser);
  handler_.refused("The master's command " + quoted(arguments[0]) +
                   (arguments.size() > 1 ? " " + redacted(quoted(arguments[1])) : std::string()) +
                   " was refused here and is left out: " + redacted(error));
}

}  // namespace quorate::redis
