#include "quorate/profiling/command_times.h"

#include <algorithm>
#include <array>
#include <atomic>

#include "quorate/engine/shard_env.h"

namespace quorate::redis {
namespace {

constexpr size_t kSpikesMax = 160;
// All shards share this counter, so a higher ID means that the command ended later.
std::atomic<uint64_t> next_id = 0;
constexpr int64_t kSampledUs = 1000;  // A sampled command is assumed to take at most this long.

std::string shown(std::string_view arg, size_t bytes_max) {
  if (arg.size() <= bytes_max) return std::string(arg);
  return std::string(arg.substr(0, bytes_max)) + "... (" + std::to_string(arg.size() - bytes_max) +
         " more bytes)";
}

// Returns the arguments for display: truncated, and with credentials redacted.
std::vector<std::string> shown_args(const CommandSpec& spec, Args args,
                                    const EngineSettings& settings) {
  std::vector<std::string> all;
  const size_t size = std::min<size_t>(args.size(), settings.logged_arguments_max);
  for (size_t i = 0; i < size; ++i) {
    if (i + 1 == size && args.size() > size) {
      all.push_back("... (" + std::to_string(args.size() - i) + " more arguments)");
    } else if (is_secret(spec, args, i)) {
      all.emplace_back(kRedacted);
    } else {
      all.push_back(shown(args[i], settings.logged_argument_bytes_max));
    }
  }
  return all;
}

}  // namespace

uint64_t logged_max(const EngineSettings& settings, CommandLog log) {
  if (log == CommandLog::slow) return settings.slow_commands_max;
  return log == CommandLog::large_request ? settings.large_requests_max
                                          : settings.large_replies_max;
}

bool is_secret(const CommandSpec& spec, Args args, size_t i) {
  if (spec.code == CommandCode::auth) return i > 0;
  if (spec.code == CommandCode::acl_setuser) return i > 1;
  if (spec.code == CommandCode::hello) {
    return (i > 1 && same_name(args[i - 1], "AUTH")) || (i > 2 && same_name(args[i - 2], "AUTH"));
  }
  if (spec.code == CommandCode::migrate) {
    // The options are not parsed, so that the password of a malformed request is hidden, too.
    return i > 1 && (same_name(args[i - 1], "AUTH") || same_name(args[i - 1], "AUTH2") ||
                     same_name(args[i - 2], "AUTH2"));
  }
  if (spec.code != CommandCode::config_set || i < 3 || i % 2 == 0) return false;
  constexpr std::array<std::string_view, 10> kSecrets{"cluster-secret-alternate",
                                                      "region-link",
                                                      "requirepass",
                                                      "masterauth",
                                                      "masteruser",
                                                      "primaryauth",
                                                      "primaryuser",
                                                      "tls-key-file-pass",
                                                      "cluster-secret",
                                                      "tls-client-key-file-pass"};
  return std::ranges::any_of(kSecrets, [&](auto name) { return same_name(args[i - 1], name); });
}

void LatencyEvent::add(const Spike& spike) {
  longest_ms = std::max(longest_ms, spike.ms);
  if (!spikes.empty() && spikes.back().at_s == spike.at_s) {
    spikes.back().ms = std::max(spikes.back().ms, spike.ms);
    return;
  }
  spikes.push_back(spike);
  if (spikes.size() > kSpikesMax) spikes.pop_front();
}

void CommandTimes::took(const Request& request, const ClientState* client, uint64_t us,
                        unsigned weight, size_t reply_bytes) {
  const CommandSpec& spec = *request.spec;
  const EngineSettings& settings = env_.settings();
  env_.statistics().took_us[spec.id] += us * weight;
  if (settings.latency_tracking) latencies_[spec.id].record(us, weight);
  const bool by_script = client == &script_client_;
  if (hot_keys_.active()) [[unlikely]]
    hot_keys_.record(request, us, reply_bytes, by_script);
  if (by_script || spec.has(command_flag::kSkipSlowlog)) return;
  note(spec.has(command_flag::kFast) ? "fast-command" : "command", us);
  if (settings.slow_command_us >= 0 && us >= static_cast<uint64_t>(settings.slow_command_us)) {
    keep(CommandLog::slow, request, client, us);
    EngineStatistics& statistics = env_.statistics();
    ++statistics.slow_commands;
    statistics.slow_commands_us += us;
    statistics.slowest_command_us = std::max(statistics.slowest_command_us, us);
  }
}

void CommandTimes::keep(CommandLog log, const Request& request, const ClientState* client,
                        uint64_t amount) {
  if (request.spec->has(command_flag::kSkipSlowlog)) return;
  std::deque<LoggedCommand>& logged = this->log(log);
  LoggedCommand& command = logged.emplace_front();
  command.id = next_id++;
  command.ended_s = env_.loop().clock().wall_ms() / 1000;
  command.amount = amount;
  command.args = shown_args(*request.spec, request.args, env_.settings());
  if (client != nullptr) {
    command.client_address = client->peer_address;
    command.client_name = client->name;
  }
  if (logged.size() > logged_max(env_.settings(), log)) logged.pop_back();
}

void CommandTimes::note(std::string_view event, uint64_t us) {
  const uint64_t threshold_ms = env_.settings().latency_threshold_ms;
  if (threshold_ms == 0 || us < threshold_ms * 1000) return;
  events_[std::string(event)].add({env_.loop().clock().wall_ms() / 1000, us / 1000});
}

void CommandTimes::update_sampling() {
  const int64_t slow_us = env_.settings().slow_command_us;
  times_all_ = hot_keys_.active() || (slow_us >= 0 && slow_us < kSampledUs);
}

void CommandTimes::apply(const EngineSettings& settings) {
  update_sampling();
  for (size_t i = 0; i < kCommandLogs; ++i) {
    const uint64_t most = logged_max(settings, static_cast<CommandLog>(i));
    if (logs_[i].size() > most) logs_[i].resize(most);
  }
  if (!settings.latency_tracking) latencies_.clear();
}

}  // namespace quorate::redis
