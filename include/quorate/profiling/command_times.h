// CommandTimes measures how long the commands of a shard take. It keeps the data of SLOWLOG and
// LATENCY, and COMMANDLOG's logs of large requests and large replies.
//
// Reading the clock twice costs as much as a fast command. Constant-time commands with few
// arguments are therefore sampled: after a command's first kTimedFirst calls, one call in kSampled
// is timed and represents the others. Sampling is off if the SLOWLOG threshold is low enough to
// catch such commands, and while HOTKEYS tracks keys.
//
// Thread: the shard's. Times are in microseconds, except in LatencyEvent.
// Source: Redis 7.2 slowlog.c, latency.c.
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
#include "quorate/engine/shard_env.h"
#include "quorate/profiling/hot_key_tracker.h"
#include "quorate/runtime/process.h"

namespace quorate::redis {

enum class CommandLog : uint8_t { slow, large_request, large_reply };
inline constexpr size_t kCommandLogs = 3;
// Returns the maximum number of entries of `log`.
uint64_t logged_max(const EngineSettings& settings, CommandLog log);

struct LoggedCommand {
  uint64_t id = 0;  // IDs increase across the whole process, in the order in which commands end.
  uint64_t ended_s = 0;
  uint64_t amount = 0;            // microseconds in the slow log, bytes in the others
  std::vector<std::string> args;  // truncated and redacted for display
  std::string client_address, client_name;
};

// The history of one LATENCY event. It has the longest duration of each second in which the event
// reached latency-monitor-threshold.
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
  // Scripts run their commands as `script_client`.
  CommandTimes(ShardEnv& env, const ClientState& script_client)
      : env_(env), script_client_(script_client) {}

  // Returns how many calls this call's duration represents, or 0 if it should not be timed.
  unsigned weight(const CommandSpec& spec, size_t args) {
    // ScriptRun times a script on the shard where it runs.
    if (spec.has(command_flag::kNoMandatoryKeys)) return 0;
    if (!spec.has(command_flag::kConstantTime) || args > kFewArguments || times_all_) return 1;
    if (env_.statistics().calls[spec.id] <= kTimedFirst) return 1;
    if (--until_sample_ != 0) [[likely]]
      return 0;
    until_sample_ = kSampled;
    return kSampled;
  }
  // Reads the system clock, because the loop's clock does not advance while a command runs.
  uint64_t now_us() const { return clock_->monotonic_us(); }
  // Records the duration of a command. `client` is null if it belongs to another shard or node.
  void took(const Request& request, const ClientState* client, uint64_t us, unsigned weight,
            size_t reply_bytes);
  // Records a LATENCY event, if `us` reaches the threshold.
  void note(std::string_view event, uint64_t us);
  void apply(const EngineSettings& settings);
  // Must be called when HotKeyTracker::active() has changed.
  void update_sampling();
  void reset_statistics() { latencies_.clear(); }

  void keep(CommandLog log, const Request& request, const ClientState* client, uint64_t amount);
  std::deque<LoggedCommand>& log(CommandLog log) { return logs_[static_cast<size_t>(log)]; }
  HotKeyTracker& hot_keys() { return hot_keys_; }
  LatencyEvents& events() { return events_; }
  const CommandLatencies& latencies() const { return latencies_; }

 private:
  static constexpr unsigned kSampled = 16;
  static constexpr uint64_t kTimedFirst = 1000;  // counted per command
  static constexpr size_t kFewArguments = 16;

  ShardEnv& env_;
  const ClientState& script_client_;
  std::unique_ptr<runtime::Clock> clock_ = runtime::make_system_clock();
  unsigned until_sample_ = kSampled;
  bool times_all_ = false;
  std::array<std::deque<LoggedCommand>, kCommandLogs> logs_;  // newest entry first
  LatencyEvents events_;
  CommandLatencies latencies_;
  HotKeyTracker hot_keys_{env_, [this] { update_sampling(); }};
};

// Returns whether argument `i` is a credential. Logs show kRedacted in its place.
bool is_secret(const CommandSpec& spec, Args args, size_t i);
inline constexpr std::string_view kRedacted = "(redacted)";

}  // namespace quorate::redis
