// The values of ignored directives that ask for a protection which this server does not give. They
// are refused, because the operator would rely on it.
//
// The other ignored directives tune what does not exist here, or their strictest value is how the
// server always behaves. For example, a minority acknowledges no write (cluster-node-timeout), an
// election loses none (cluster-replica-validity-factor), and shards accept no connections
// (max-new-connections-per-cycle).
#include <algorithm>
#include <array>
#include <fmt/format.h>
#include <functional>
#include <string_view>

#include "quorate/config/config_directives.h"

namespace quorate::server {
namespace {

struct Unprotected {
  std::string_view directive;
  std::array<std::string_view, 3> accepted;  // the words of its value; unused ones are empty
  std::string_view reason;
};

constexpr std::string_view kNoShutdownOptions =
    "only 'save' decides whether the signal writes a dump file";

constexpr Unprotected kUnprotected[] = {
    {"import-mode", {"no"}, "keys always expire and are evicted on a master"},
    {"replica-ignore-maxmemory", {"yes"}, "no key is evicted while this node replicates a master"},
    {"repl-diskless-load",
     {"disabled", "on-empty-db"},
     "the previous keys are not kept as a fallback during a full synchronization"},
    {"rdb-del-sync-files", {"no"}, "replicated data is written to disk"},
    {"propagation-error-behavior",
     {"ignore"},
     "the server does not stop when a command of its master fails"},
    {"shutdown-timeout", {"0", "10"}, "a shutdown does not wait for Redis replicas to catch up"},
    {"shutdown-on-sigint", {"default", "now", "force"}, kNoShutdownOptions},
    {"shutdown-on-sigterm", {"default", "now", "force"}, kNoShutdownOptions},
    {"cluster-replica-no-failover",
     {"no"},
     "any replica may become the coordinator; coordinator-priority says which is preferred"},
    {"cluster-allow-pubsubshard-when-down",
     {"yes"},
     "shard channels are served also without a quorum"},
    {"cluster-link-sendbuf-limit", {"0"}, "the links between nodes have fixed limits"},
    {"oom-score-adj", {"no"}, "set OOMScoreAdjust in the service instead"},
    {"syslog-enabled", {"no"}, "the log goes to logfile or to standard output"},
};

// The files of Redis 8, Redis Stack and Valkey whose commands are built in. The arguments of a
// search module are ignored, like its directives.
constexpr std::string_view kSearchModules[] = {"redisearch.so", "libsearch.so"};
constexpr std::string_view kDataTypeModules[] = {
    "rejson.so",     "librejson.so",       "libjson.so",    "redistimeseries.so",
    "redisbloom.so", "libvalkey_bloom.so", "rediscompat.so"};

// The arguments are not shown, because they may contain a password.
runtime::Status check_module(Words words) {
  const std::string_view file = words[0].substr(words[0].rfind('/') + 1);
  if (std::ranges::contains(kSearchModules, file)) return {};
  if (!std::ranges::contains(kDataTypeModules, file)) {
    return runtime::fail(
        "'loadmodule' accepts only the modules that are built in: JSON, search, time series and "
        "Bloom filters");
  }
  if (words.size() == 1) return {};
  return runtime::fail(fmt::format(
      "'loadmodule' accepts no arguments for {}: use the directives ts-* and bf-* instead", file));
}

}  // namespace

runtime::Status check_protection(std::string_view directive, Words words) {
  if (directive == "loadmodule") return check_module(words);
  const auto* const row = std::ranges::find(kUnprotected, directive, &Unprotected::directive);
  if (row == std::ranges::end(kUnprotected)) return {};
  for (const std::string_view word : words) {
    if (std::ranges::none_of(row->accepted, std::bind_front(&equal_nocase, word)))
      return runtime::fail(
          fmt::format("'{} {}' is not supported: {}", directive, word, row->reason));
  }
  return {};
}

}  // namespace quorate::server
