#include "session/internal/command_feed.h"

#include <utility>

#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/log.h"
#include "quorate/session/internal/propagated_command.h"

namespace quorate::redis {
namespace {

constexpr size_t kRequestBytesPerTurn = 64 * 1024;

// Returns the reply of EXEC from its first error on, or an empty string if it has no error.
std::string_view error_in(std::string_view replies) {
  replies.remove_prefix(replies.find('\n') + 1);
  while (!replies.empty() && !is_error(replies)) replies.remove_prefix(reply_bytes(replies));
  return replies;
}

}  // namespace

void CommandFeed::make_requests() {
  while (ended_ && !at_end_ && request_bytes() < kRequestBytesPerTurn) {
    const auto next = source_->next(*this);
    if (!next) return end(std::unexpected(next.error()));
    if (*next == CommandSource::Next::later) return;
    at_end_ = *next == CommandSource::Next::end;
  }
  if (at_end_ && unanswered() == 0) end({});
}

void CommandFeed::apply(Args command, std::string_view encoded) {
  if (command.size() == 2 && same_name(command[0], "SELECT")) return select(command[1]);
  if (command.size() == 1 && same_name(command[0], "MULTI")) {
    in_transaction_ = true;
    return;
  }
  if (command.size() == 1 && same_name(command[0], "EXEC")) {
    end_part();
    in_transaction_ = false;
    return;
  }
  if (has_other_meaning(command, origin_)) {
    spdlog::warn("{} of the key {} is left out, because its path means something else in Valkey",
                 quoted(command[0]), redacted(quoted(command[1])));
    return source_->command_failed();
  }
  const auto rewritten = client_form_of(command, origin_);
  if (rewritten) command = *rewritten;
  if (in_transaction_) {
    const CommandSpec* const spec = commands_.find(command);
    if (spec != nullptr && is_about_all(*spec)) {
      end_part();
    } else if (!std::exchange(in_part_, true)) {
      request({"MULTI"});
      ++requests_;
    }
  }
  if (rewritten || encoded.empty()) {
    request(command);
  } else {
    encoded_request(encoded);
  }
  ++requests_;
}

void CommandFeed::select(std::string_view database) {
  if (database_ == database) return;
  end_part();
  database_ = database;
  request({"SELECT", database_});
  ++requests_;
}

void CommandFeed::end_part() {
  if (!std::exchange(in_part_, false)) return;
  request({"EXEC"});
  parts_.push_back(requests_++);
}

void CommandFeed::replied(std::string_view reply) {
  const bool of_part = !parts_.empty() && parts_.front() == replies_;
  ++replies_;
  if (of_part) parts_.pop_front();
  if (of_part && !is_error(reply)) reply = error_in(reply);
  if (is_error(reply) && !is_harmless_refusal(reason_of(reply))) refused(reason_of(reply));
}

void CommandFeed::refused(std::string_view error) {
  RequestParser parser;
  const Args command = replied_request(parser);
  const CommandSpec* const spec = commands_.find(command);
  std::string text(command[0]);
  KeyIndexes keys;
  if (spec != nullptr && keys_of(*spec, command, keys) && !keys.empty()) {
    text += " of the key " + redacted(quoted(command[keys[0]]));
  }
  const bool of_index = same_name(command[0].substr(0, 3), "FT.");
  if (of_index && command.size() > 1) text += " " + redacted(quoted(command[1]));
  text += " was refused: " + redacted(error);
  const bool skipped =
      of_index ? source_->skips_search_commands()
               : code_in_text(error) == ErrorCode::wrong_type && source_->skips_wrong_type();
  if (!skipped && (spec == nullptr || !runs_script(*spec))) return end(runtime::fail(text));
  spdlog::warn("{}", text);
  source_->command_failed();
}

void CommandFeed::end(runtime::Status status) {
  if (!ended_) return;
  std::exchange(ended_, nullptr)(std::move(status));
  close();
}

}  // namespace quorate::redis
