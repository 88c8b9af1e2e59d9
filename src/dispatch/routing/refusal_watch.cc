#include "quorate/dispatch/routing/refusal_watch.h"

#include <algorithm>
#include <fmt/format.h>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/runtime/events.h"
#include "quorate/runtime/readable_numbers.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kQuietSecondsAtEnd = 5;

struct RefusalCode {
  std::string_view code, cause;
};
constexpr std::array<RefusalCode, RefusalWatch::kCodes> kRefusalCodes{{
    {"NOQUORUM", "too few replicas are reachable. They have no effect"},
    {"UNCERTAIN", "too few replicas acknowledge writes in time. Those writes may take effect"},
    {"OOM", "the data has reached maxmemory, database-maxmemory or max-disk"},
    {"MISCONF", "the disk is full or fails"},
}};

uint64_t refusals_with(ShardEnv& env, std::string_view code) {
  const auto& errors = env.statistics().errors;
  const auto found = errors.find(code);
  return found == errors.end() ? 0 : found->second;
}

std::string describe_refusals(uint64_t errors, uint64_t outage_ms) {
  return fmt::format("There were {} within {}.", runtime::readable_count(errors),
                     runtime::readable_duration(static_cast<double>(outage_ms) / 1000));
}

}  // namespace

void RefusalWatch::each_second(ShardEnv& env) {
  using runtime::EventKind;
  for (size_t i = 0; i < kCodes; ++i) {
    const auto& [code, cause] = kRefusalCodes.at(i);
    const uint64_t count = refusals_with(env, code);
    Episode& episode = episodes_.at(i);
    const uint64_t more = count - std::min(count, episode.counted);
    episode.counted = count;
    if (more != 0) {
      if (episode.errors == 0) {
        runtime::report_event({EventKind::refusal, runtime::Severity::critical,
                               fmt::format("Requests fail with {}, because {}", code, cause)});
      }
      episode.errors += more;
      episode.seconds += 1 + std::exchange(episode.quiet_seconds, 0);
    } else if (episode.errors != 0 && ++episode.quiet_seconds == kQuietSecondsAtEnd) {
      runtime::report_event({.kind = EventKind::refusal,
                             .text = fmt::format("The {} errors have ended", code),
                             .amount = episode.errors,
                             .outage_ms = episode.seconds * 1000,
                             .describe = describe_refusals,
                             .age_ms = kQuietSecondsAtEnd * 1000});
      episode = {count};
    }
  }
}

}  // namespace quorate::redis
