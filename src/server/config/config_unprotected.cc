// Ignored directives that protect something in Redis, and the warnings about them. An operator who
// sets one of them relies on a protection that this server does not give.
//
// The other ignored directives tune what does not exist here, or their strictest value is how the
// server always behaves (sanitize-dump-payload, enable-protected-configs, enable-module-command).
#include <fmt/format.h>
#include <string>
#include <string_view>
#include <vector>

#include "server/config/config_directives.h"

namespace quorate::server {
namespace {

struct Unprotected {
  std::string_view directive, consequence;
};

constexpr std::string_view kAnyReplicaTakesOver =
    "any node that has a copy of a slot may become its coordinator";
constexpr std::string_view kNoOomScore =
    "the kernel's OOM killer is not told how to treat this process; set OOMScoreAdjust in the "
    "service";
constexpr std::string_view kNoAcceptLimit = "new connections are accepted as fast as they arrive";
constexpr std::string_view kNoShutdownOptions =
    "the signal always acts like SHUTDOWN without options; only 'save' decides whether a dump file "
    "is written";

constexpr Unprotected kUnprotected[] = {
    {"import-mode", "keys still expire and are evicted"},
    {"replica-ignore-maxmemory", "no key is evicted while this node replicates a master"},
    {"replica-announce-ip", "the master and its Sentinels see the address of the connection"},
    {"replica-announce-port", "the master and its Sentinels are told the port that is listened on"},
    {"repl-diskless-load",
     "the previous keys are not kept as a fallback during a full synchronization"},
    {"rdb-del-sync-files", "replicated data is always written to disk, and stays there"},
    {"propagation-error-behavior", "the server does not stop when a command of its master fails"},
    {"shutdown-timeout", "a shutdown does not wait for Redis replicas to catch up"},
    {"shutdown-on-sigint", kNoShutdownOptions},
    {"shutdown-on-sigterm", kNoShutdownOptions},
    {"cluster-replica-no-failover", kAnyReplicaTakesOver},
    {"cluster-replica-validity-factor", kAnyReplicaTakesOver},
    {"cluster-node-timeout", "the time after which a node counts as failed does not change"},
    {"cluster-allow-pubsubshard-when-down", "shard channels are served also without a quorum"},
    {"cluster-link-sendbuf-limit", "this limit does not apply to the links between nodes"},
    {"max-new-connections-per-cycle", kNoAcceptLimit},
    {"max-new-tls-connections-per-cycle", kNoAcceptLimit},
    {"oom-score-adj", kNoOomScore},
    {"oom-score-adj-values", kNoOomScore},
    {"syslog-enabled", "nothing is sent to syslog; the log goes to logfile or standard output"},
    {"loadmodule", "no module is loaded, so its commands, data types and access checks are absent"},
};

}  // namespace

std::vector<std::string> protection_warnings(const Config& before, const Config& after) {
  const Config defaults;
  std::vector<std::string> warnings;
  for (const auto& [name, consequence] : kUnprotected) {
    const Directive& directive = *find_directive(name);
    const std::string value = directive.get(after);
    if (value == directive.get(before) || value == directive.get(defaults)) continue;
    // The value is left out because the arguments of a module may contain a password.
    warnings.push_back(fmt::format("'{}' is set but has no effect: {}", name, consequence));
  }
  return warnings;
}

}  // namespace quorate::server
