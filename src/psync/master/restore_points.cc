#include "quorate/psync/master/restore_points.h"

#include <algorithm>
#include <fmt/format.h>
#include <string_view>

#include "quorate/object/counter.h"
#include "quorate/runtime/events.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kMarkPrefix = "restore-point ", kMarkDuringFullSync = " full-sync";

constexpr uint64_t kWarnWithoutPointS = 10;

// A backup that is disconnected for longer, or is further behind, needs a full resynchronisation.
constexpr uint64_t kBackupAbsentSecondsMax = 600;
constexpr uint64_t kBackupBacklogBytesMax = uint64_t{64} << 20;

}  // namespace

std::string RestorePointMark::argument() const {
  return std::string(kMarkPrefix) + std::to_string(time_ms) +
         std::string(during_full_sync ? kMarkDuringFullSync : "");
}

std::optional<RestorePointMark> RestorePointMark::of(Args command) {
  if (command.size() != 2 || !same_name(command[0], "PING")) return std::nullopt;
  std::string_view text = command[1];
  if (!text.starts_with(kMarkPrefix)) return std::nullopt;
  text.remove_prefix(kMarkPrefix.size());
  const bool during_full_sync = text.ends_with(kMarkDuringFullSync);
  if (during_full_sync) text.remove_suffix(kMarkDuringFullSync.size());
  const int64_t time_ms = object::parse_integer(text).value_or(0);
  if (time_ms <= 0) return std::nullopt;
  return RestorePointMark{static_cast<uint64_t>(time_ms), during_full_sync};
}

// ---- backups

void RestorePoints::confirmed(uint64_t client, uint64_t offset) {
  const bool is_first = !is_wanted();
  if (backups_.insert_or_assign(client, Backup{offset}).second) {  // It may be one that returns.
    std::erase_if(backups_, [](const auto& of) { return of.second.absent_s.has_value(); });
    runtime::report_event({runtime::EventKind::backup, runtime::Severity::notice,
                           "A continuous backup has connected"});
  }
  if (is_first) start_attempts();
}

void RestorePoints::request_one(uint64_t client) {
  const bool is_first = !is_wanted();
  requesting_.insert(client);
  if (is_first) start_attempts();
}

void RestorePoints::left(uint64_t client) {
  if (requesting_.erase(client) != 0 && !is_wanted()) clear();
  const auto at = backups_.find(client);
  if (at == backups_.end()) return;
  at->second.absent_s = 0;
  runtime::report_event({runtime::EventKind::backup, runtime::Severity::warning,
                         "A continuous backup has disconnected"});
}

void RestorePoints::each_second() {
  const uint64_t end = stream_.state().offset;
  std::erase_if(backups_, [end](const auto& of) {
    const Backup& backup = of.second;
    return backup.absent_s && (*backup.absent_s >= kBackupAbsentSecondsMax ||
                               backup.offset + kBackupBacklogBytesMax < end);
  });
  if (!is_wanted()) return clear();
  for (auto& [client, backup] : backups_) {
    if (backup.absent_s) ++*backup.absent_s;
  }
  if (++seconds_without_point_ == kWarnWithoutPointS) {
    runtime::log_event(runtime::EventKind::backup, runtime::Severity::warning,
                       fmt::format("The backup has had no restore point for {} s, because {}",
                                   kWarnWithoutPointS, last_refusal_));
  }
}

void RestorePoints::clear() {
  backups_.clear();
  requesting_.clear();
  attempts_ = {};
  barrier_.reset();
  seconds_without_point_ = 0;
}

uint64_t RestorePoints::first_needed() const {
  uint64_t first = UINT64_MAX;
  for (const auto& [client, backup] : backups_) first = std::min(first, backup.offset);
  const uint64_t end = stream_.state().offset;
  return std::max(first, end - std::min(end, kBackupBacklogBytesMax));
}

uint64_t RestorePoints::connected_backups() const {
  return static_cast<uint64_t>(
      std::ranges::count_if(backups_, [](const auto& of) { return !of.second.absent_s; }));
}

// ---- attempts

void RestorePoints::start_attempts() {
  if (barrier_.is_passing()) return;
  attempts_ = attempt_while_wanted();
  attempts_.start();
}

runtime::Async<void> RestorePoints::attempt_while_wanted() {
  while (is_wanted()) {
    uint64_t delay_ms = 1000 - now_ms() % 1000;
    if (now_ms() / 1000 != last_point_s_) {
      last_refusal_ = "a node does not respond";
      const StreamBarrier::Outcome outcome = co_await barrier_.pass();
      delay_ms = end_attempt(outcome);
    }
    co_await runtime::delay(env_.loop(), delay_ms * 1000);
  }
}

uint64_t RestorePoints::end_attempt(const StreamBarrier::Outcome& outcome) {
  last_refusal_ = outcome.refusal;
  if (!outcome.time_ms) return outcome.delay_ms;
  if (!stream_.append({*outcome.time_ms, stream_.state().writing_rdb})) {
    last_refusal_ = "the first copy of a Redis replica is being written";
    return 1000 - now_ms() % 1000;
  }
  if (std::exchange(seconds_without_point_, 0) >= kWarnWithoutPointS) {
    runtime::log_event(runtime::EventKind::backup, runtime::Severity::notice,
                       "The backup gets restore points again");
  }
  last_point_s_ = *outcome.time_ms / 1000;
  requesting_.clear();
  return 0;
}

}  // namespace quorate::redis
