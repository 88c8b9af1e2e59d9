// CommandTimes: how long the commands of a shard take, and those that took long (SLOWLOG, LATENCY),
// or were or answered much (COMMANDLOG).
//
// Two looks at the clock cost as much as a quick command. So of commands that take the same time
// whatever the data, with few arguments, after the first ones, one in kSampled is timed and stands
// for the others; unless SLOWLOG is to have commands that quick. Thread: the shard's. Units:
// microseconds, but for LatencyEvent. Source: Redis 7.2 slowlog.c, latency.c.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/replication/latency_histogram.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/runtime/process.h"

namespace quorate::redis {

enum class CommandLog : uint8_t { slow, large_request, large_reply };
inline constexpr size_t kCommandLogs = 3;
// How many commands a log keeps.
uint64_t logged_max(const EngineSettings& settings, CommandLog log);

struct LoggedCommand {
  uint64_t id = 0;  // higher than those of all that ended before, in the whole process
  uint64_t ended_s = 0;
  uint64_t amount = 0;            // microseconds; of a large one bytes
  std::vector<std::string> args;  // as they are shown
  std::string client_address, client_name;
};

// The worst of each second in which something took longer than latency-monitor-threshold.
struct LatencyEvent {
  struct Spike {
    uint64_t at_s = 0, ms = 0;
  };
  std::deque<Spike> spikes;
  uint64_t longest_ms = 0;

  void add(const Spike& spike);
};
using LatencyEvents = std::map<std::string, LatencyEvent, std::less<>>;

using CommandLatencies = std::map<uint16_t, coordinator::LatencyHistogram>;  // by CommandSpec::id

class CommandTimes {
 public:
  explicit CommandTimes(ShardEngine& engine) : engine_(engine) {}

  // How many calls the time of this one stands for; 0: it is not to be taken.
  unsigned weight(const CommandSpec& spec, size_t args) {
    if (spec.has(command_flag::kNoMandatoryKeys)) return 0;  // ScriptRun does, where it runs
    if (!spec.has(command_flag::kConstantTime) || args > kFewArguments || times_all_) return 1;
    if (engine_.statistics().calls[spec.id] <= kTimedFirst) return 1;
    if (--until_sample_ != 0) [[likely]]
      return 0;
    until_sample_ = kSampled;
    return kSampled;
  }
  // A loop's clock stands still while a command runs.
  uint64_t now_us() const { return clock_->monotonic_us(); }
  // `client`: null if it is another shard's or node's.
  void took(const Request& request, const ClientState* client, uint64_t us, unsigned weight);
  // Of something else that clients have waited for.
  void note(std::string_view event, uint64_t us);
  void apply(const EngineSettings& settings);
  void reset_statistics() { latencies_.clear(); }

  void keep(CommandLog log, const Request& request, const ClientState* client, uint64_t amount);
  std::deque<LoggedCommand>& log(CommandLog log) { return logs_[static_cast<size_t>(log)]; }
  LatencyEvents& events() { return events_; }
  const CommandLatencies& latencies() const { return latencies_; }

 private:
  static constexpr unsigned kSampled = 16;
  static constexpr uint64_t kTimedFirst = 1000;  // of each command
  static constexpr size_t kFewArguments = 16;

  ShardEngine& engine_;
  std::unique_ptr<runtime::Clock> clock_ = runtime::make_system_clock();
  unsigned until_sample_ = kSampled;
  bool times_all_ = false;
  std::array<std::deque<LoggedCommand>, kCommandLogs> logs_;  // the last one first
  LatencyEvents events_;
  CommandLatencies latencies_;
};

// Whether an argument is a password. Logs show kRedacted in its place.
bool is_secret(const CommandSpec& spec, Args args, size_t i);
inline constexpr std::string_view kRedacted = "(redacted)";

}  // namespace quorate::redis
