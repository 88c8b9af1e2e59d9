#include "quorate/psync/master/stream_transaction.h"

#include <algorithm>
#include <string>
#include <vector>

#include "quorate/protocol/resp/command_text.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/runtime/assert.h"
#include "quorate/session/internal/propagated_command.h"

namespace quorate::redis {
namespace {

// A transaction stays open for this long before clients are paused for it.
constexpr uint64_t kCutDelayUs = 5000;
// The time between two barriers is this multiple of their duration, up to a limit.
constexpr uint64_t kDelayPerCut = 20, kCutDelayUsMax = 1'000'000;

}  // namespace

void StreamTransaction::clear() {
  seeking_ = {};
  barrier_.reset();
  begin_.reset();
  is_enabled_ = is_seeking_ = false;
}

void StreamTransaction::open() {
  if (!is_enabled_ || is_open()) return;
  begin_ = backlog_.end();
  backlog_.append(kMulti);
  seek_cut();
}

void StreamTransaction::close() {
  if (std::exchange(begin_, std::nullopt)) backlog_.append("*1\r\n$4\r\nEXEC\r\n");
}

// An unknown command would abort the transaction, but a script can catch its error. The commands
// may have a transaction of their own, and marks for backups.
void StreamTransaction::append_optional(std::string_view commands) {
  QUORATE_ASSERT(is_open());
  constexpr size_t kScriptWords = 3;
  std::string text;
  for (ReplyReader in(commands); !in.rest().empty();) {
    std::vector<std::string_view> words{"EVAL", kOptionalCommandScript, "0"};
    for (uint64_t left = in.number('*'); left > 0 && in.ok(); --left) words.push_back(in.bulk());
    const auto command = std::span(words).subspan(kScriptWords);
    if (command.empty() || command[0] == "MULTI" || command[0] == "EXEC") continue;
    append_command(text, command[0] == "PING" ? command : std::span(words));
  }
  backlog_.append(text);
}

void StreamTransaction::seek_cut() {
  if (!is_open() || std::exchange(is_seeking_, true)) return;
  seeking_ = seek_while_wanted();
  seeking_.start();
}

runtime::Async<void> StreamTransaction::seek_while_wanted() {
  const runtime::Clock& clock = env_.loop().clock();
  while (is_open() && stream_.wants_cut()) {
    const std::optional<uint64_t> awaited = begin_;
    const uint64_t now_us = clock.monotonic_us();
    co_await runtime::delay(env_.loop(), std::max(next_attempt_us_, now_us + kCutDelayUs) - now_us);
    if (begin_ != awaited || !stream_.wants_cut()) continue;

    const uint64_t began_us = clock.monotonic_us();
    const StreamBarrier::Outcome outcome = co_await barrier_.pass();
    const uint64_t ended_us = clock.monotonic_us();
    if (outcome.time_ms) {
      next_attempt_us_ = ended_us + std::min(kDelayPerCut * (ended_us - began_us), kCutDelayUsMax);
      stream_.on_cut();
    } else {
      next_attempt_us_ = ended_us + outcome.delay_ms * 1000;
    }
  }
  is_seeking_ = false;
}

}  // namespace quorate::redis
