// HOTKEYS, which controls and reads the HotKeyTracker of every shard.
//
// If the cluster acts as one server, the client's node sends the subcommand to the other nodes. It
// appends HotKeyOptions::started_ms to START, and they respond to GET with an encoded report.
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/cluster_mode.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/object/counter.h"
#include "quorate/profiling/command_times.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {
namespace {

// ---- the arguments of START

// Parses a number from 1 to `most`.
bool parse_hotkeys_number(std::string_view text, int64_t most, uint64_t& number) {
  const int64_t value = object::parse_integer(text).value_or(0);
  number = static_cast<uint64_t>(value);
  return value >= 1 && value <= most;
}

// This function and the next two consume arguments from `rest`, and return an error or "".
std::string_view parse_hotkeys_metrics(Args& rest, HotKeyOptions& options) {
  if (rest.size() < 2 || !same_name(rest[0], "METRICS")) return "ERR METRICS parameter is required";
  uint64_t count = 0;
  if (!parse_hotkeys_number(rest[1], HotKeyOptions::kMetrics, count)) {
    return "ERR METRICS count must be > 0 and <= 2";
  }
  if (rest.size() < 2 + count) {
    return "ERR METRICS count does not match number of metric types provided";
  }
  auto& [cpu, net] = options.tracks;
  for (const std::string_view name : rest.subspan(2, count)) {
    if (same_name(name, "CPU") && std::exchange(cpu, true)) {
      return "ERR METRICS CPU defined more than once!";
    }
    if (same_name(name, "NET") && std::exchange(net, true)) {
      return "ERR METRICS NET defined more than once!";
    }
  }
  rest = rest.subspan(2 + count);
  return cpu || net ? "" : "ERR METRICS no valid metrics passed. Supported: CPU|NET";
}

std::string_view parse_hotkeys_slots(std::string_view number, Args& rest, object::SlotSet& slots) {
  if (!slots.empty()) return "ERR SLOTS parameter already specified";
  uint64_t count = 0;
  if (!parse_hotkeys_number(number, object::kSlots, count)) {
    return "ERR SLOTS count must be between 1 and 16384";
  }
  if (rest.size() < count) return "ERR not enough slot numbers provided";
  for (const std::string_view text : rest.first(count)) {
    const int64_t slot = object::parse_integer(text).value_or(-1);
    if (slot < 0 || slot >= object::kSlots) return "ERR Invalid or out of range slot";
    if (slots.contains(static_cast<uint16_t>(slot))) return "ERR duplicate slot number";
    slots.add(static_cast<uint16_t>(slot));
  }
  rest = rest.subspan(count);
  return {};
}

std::string_view parse_hotkeys_option(Args& rest, bool is_cluster, HotKeyOptions& options) {
  if (rest.size() < 2) return kSyntaxError;
  const std::string_view name = rest[0], value = rest[1];
  rest = rest.subspan(2);
  if (same_name(name, "COUNT")) {
    const bool valid = parse_hotkeys_number(value, HotKeyOptions::kCountMax, options.count);
    return valid ? "" : "ERR COUNT must be between 1 and 64";
  }
  if (same_name(name, "DURATION")) {
    const bool valid = parse_hotkeys_number(value, 1'000'000, options.duration_s);
    return valid ? "" : "ERR DURATION must be between 1 and 1000000";
  }
  if (same_name(name, "SAMPLE")) {
    const bool valid = parse_hotkeys_number(value, INT32_MAX, options.sample_ratio);
    return valid ? "" : "ERR SAMPLE ratio must be positive";
  }
  if (!same_name(name, "SLOTS")) return kSyntaxError;
  if (!is_cluster) return "ERR SLOTS parameter cannot be used in non-cluster mode";
  return parse_hotkeys_slots(value, rest, options.slots);
}

// ---- the reply of GET

void write_selected_slots(ReplyWriter& reply, const object::SlotSet& slots) {
  std::vector<std::pair<int, int>> ranges;
  slots.for_each([&ranges](int slot) {
    if (ranges.empty() || ranges.back().second + 1 != slot) ranges.emplace_back(slot, slot);
    ranges.back().second = slot;
  });
  if (ranges.empty()) ranges.emplace_back(0, object::kSlots - 1);
  reply.bulk("selected-slots");
  reply.array(ranges.size());
  for (const auto& [first, last] : ranges) {
    reply.array(first == last ? 1 : 2);
    reply.integer(first);
    if (first != last) reply.integer(last);
  }
}

void write_hot_keys(ReplyWriter& reply, std::string_view title,
                    const std::vector<WeightedKey>& keys) {
  reply.bulk(title);
  reply.array(2 * keys.size());
  for (const WeightedKey& key : keys) {
    reply.bulk(key.name);
    reply.integer(static_cast<int64_t>(key.weight));
  }
}

void write_hot_key_report(ReplyWriter& reply, const HotKeyReport& report) {
  const HotKeyOptions& options = report.options;
  if (options.started_ms == 0) return reply.null();
  const auto [by_cpu, by_net] = options.tracks;
  const auto& [cpu, net] = report.metrics;
  const bool selects = !options.slots.empty(), samples = selects && options.sample_ratio > 1;

  reply.array(1);
  reply.map(7U + (selects ? 2 : 0) + (samples ? 2 : 0) + (by_cpu ? 3 : 0) + (by_net ? 2 : 0));
  write_number(reply, "tracking-active", report.active ? 1 : 0);
  write_number(reply, "sample-ratio", options.sample_ratio);
  write_selected_slots(reply, options.slots);
  if (samples) write_number(reply, "sampled-commands-selected-slots-us", cpu.of_sampled);
  if (selects) write_number(reply, "all-commands-selected-slots-us", cpu.of_selected_slots);
  write_number(reply, "all-commands-all-slots-us", cpu.of_all);
  if (samples) write_number(reply, "net-bytes-sampled-commands-selected-slots", net.of_sampled);
  if (selects) write_number(reply, "net-bytes-all-commands-selected-slots", net.of_selected_slots);
  write_number(reply, "net-bytes-all-commands-all-slots", net.of_all);
  write_number(reply, "collection-start-time-unix-ms", options.started_ms);
  write_number(reply, "collection-duration-ms", report.duration_ms);
  if (by_cpu) write_number(reply, "total-cpu-time-user-ms", report.user_cpu_ms);
  if (by_cpu) write_number(reply, "total-cpu-time-sys-ms", report.system_cpu_ms);
  if (by_net) write_number(reply, "total-net-bytes", net.of_sampled);
  if (by_cpu) write_hot_keys(reply, "by-cpu-time-us", cpu.keys.top(options.count));
  if (by_net) write_hot_keys(reply, "by-net-bytes", net.keys.top(options.count));
}

// ---- shards and nodes

// Runs a subcommand on the other nodes, if it is a client's and the cluster acts as one server.
NodeCalls on_other_nodes(ShardEnv& env, bool by_node, const std::vector<std::string>& command) {
  if (by_node || !acts_as_one_server(env)) return {};
  return run_admin_command(env, std::vector<std::string_view>(command.begin(), command.end()));
}

// Merges the reports of all trackers. A node that does not respond is left out.
runtime::Async<HotKeyReport> gather_hot_keys(ShardEngine& engine, bool by_node) {
  const NodeCalls calls = on_other_nodes(engine, by_node, {"hotkeys", "get"});
  const NodeResponses others = co_await calls.all();
  const auto encode = [](ShardEngine& each) { return each.times().hot_keys().report().encode(); };
  const std::vector<std::string> shards = co_await ask_shards<std::string>(engine, encode);
  HotKeyReport report;
  for (const std::string& shard : shards) report.merge(shard);
  for (const NodeResponse& other : others) {
    if (other.body) report.merge(ReplyReader(*other.body).bulk());
  }
  co_return report;
}

struct HotKeysChange {
  std::vector<std::string> command;  // for the other nodes
  std::function<void(HotKeyTracker&)> apply;
  // STOP has none, and replies with null unless a session is active.
  std::string_view error_if_active = {};
  std::string_view syntax_error = {};
};

runtime::Async<void> change_trackers(ShardEngine& engine, bool by_node, HotKeysChange change,
                                     Finish finish) {
  const HotKeyReport report = co_await gather_hot_keys(engine, by_node);
  const std::string_view error =
      report.active && !by_node ? change.error_if_active : change.syntax_error;
  if (!error.empty()) co_return finish([&](ReplyWriter& reply) { reply.error(error); });
  const NodeResponses others = co_await on_other_nodes(engine, by_node, change.command).all();
  const auto apply = [of_tracker = change.apply](ShardEngine& each) {
    of_tracker(each.times().hot_keys());
    return true;
  };
  co_await ask_shards<bool>(engine, apply);
  finish([&](ReplyWriter& reply) {
    if (const auto failure = first_failure(engine, others))
      return reply.error("UNCERTAIN HOTKEYS has missed a node: " + *failure);
    if (change.error_if_active.empty() && !report.active) return reply.null();
    reply.ok();
  });
}

void start_change(CommandContext& context, HotKeysChange change) {
  context.env.coroutines().start(change_trackers(engine_of(context), context.slots != nullptr,
                                                 std::move(change), context.defer()));
}

void hotkeys_start_command(CommandContext& context) {
  const bool by_node = context.slots != nullptr;
  HotKeyOptions options{.started_ms = context.now_ms()};
  Args rest = context.args.subspan(2);
  if (by_node && parse_hotkeys_number(context.args.back(), INT64_MAX, options.started_ms)) {
    rest = rest.first(rest.size() - 1);
  }
  std::string_view error = parse_hotkeys_metrics(rest, options);
  while (error.empty() && !rest.empty()) {
    error = parse_hotkeys_option(rest, is_in_cluster_mode(context.env), options);
  }
  std::vector<std::string> command(context.args.begin(), context.args.end());
  command.push_back(std::to_string(options.started_ms));
  start_change(context,
               {std::move(command), [options](HotKeyTracker& tracker) { tracker.start(options); },
                "ERR hotkey tracking session already in progress", error});
}

void hotkeys_stop_command(CommandContext& context) {
  start_change(context, {{"hotkeys", "stop"}, &HotKeyTracker::stop});
}

void hotkeys_reset_command(CommandContext& context) {
  start_change(context, {{"hotkeys", "reset"},
                         &HotKeyTracker::reset,
                         "ERR hotkey tracking session in progress, stop tracking first"});
}

runtime::Async<void> report_hot_keys(ShardEngine& engine, bool by_node, Finish finish) {
  const HotKeyReport report = co_await gather_hot_keys(engine, by_node);
  if (by_node) co_return finish([&](ReplyWriter& reply) { reply.bulk(report.encode()); });
  finish([&](ReplyWriter& reply) { write_hot_key_report(reply, report); });
}

void hotkeys_get_command(CommandContext& context) {
  context.env.coroutines().start(
      report_hot_keys(engine_of(context), context.slots != nullptr, context.defer()));
}

constexpr std::string_view kHotKeysHelp[] = {
    "START METRICS <count> [CPU] [NET] [<option> ...]",
    "    Start to track keys by the time and by the network bytes of their commands.",
    "    * COUNT <k>: Report this many keys, from 1 to 64. The default is 10.",
    "    * DURATION <seconds>: Stop after this time.",
    "    * SAMPLE <ratio>: Track a command with the probability 1/<ratio>.",
    "    * SLOTS <count> <slot> ...: Track only the keys of these slots of a cluster.",
    "STOP",
    "    Stop tracking, and keep the results.",
    "GET",
    "    Return the results.",
    "RESET",
    "    Discard the results. Tracking must have stopped."};

// ---- the table's entries

constexpr Bits kHotKeysFlags = command_flag::kAdmin | command_flag::kNoScript;
constexpr std::string_view kHotKeysTips[] = {"request_policy:special"};
constexpr std::string_view kHotKeysGetTips[] = {"nondeterministic_output", "request_policy:special",
                                                "response_policy:special"};

constexpr CommandSpec kHotKeysSubcommands[] = {
    CommandSpec("get", 2, kHotKeysFlags | command_flag::kUsesAllDatabases, {}, &hotkeys_get_command,
                "", "8.6.0", "O(K) for K returned keys",
                "Returns the hottest keys for each metric of HOTKEYS START.",
                {.tips = kHotKeysGetTips, .everywhere = true}),
    help_spec<kHotKeysHelp>("8.6.1"),
    CommandSpec("reset", 2, kHotKeysFlags | command_flag::kConstantTime, {}, &hotkeys_reset_command,
                "", "8.6.0", "O(1)", "Discards the hot keys that were found.",
                {.tips = kHotKeysTips, .everywhere = true}),
    CommandSpec(
        "start", -2, kHotKeysFlags | command_flag::kConstantTime, {}, &hotkeys_start_command,
        "METRICS=metrics(count:integer CPU? NET?) COUNT=k:integer? DURATION=seconds:integer? "
        "SAMPLE=ratio:integer? SLOTS=slots(count:integer slot:integer*)?",
        "8.6.0", "O(1)", "Begins to measure which keys cost the most time or network bytes.",
        {.tips = kHotKeysTips, .everywhere = true}),
    CommandSpec("stop", 2, kHotKeysFlags | command_flag::kConstantTime, {}, &hotkeys_stop_command,
                "", "8.6.0", "O(1)", "Ends the measurement of hot keys and keeps its results.",
                {.tips = kHotKeysTips, .everywhere = true}),
};

constexpr CommandSpec kHotKeysCommands[] = {
    container_spec("hotkeys", kHotKeysSubcommands, "8.6.0",
                   "Groups the commands that find hot keys."),
};

}  // namespace

void register_hotkeys_commands(CommandTable& table) {
  table.add(command_group::kServer, 0, kHotKeysCommands);
}

}  // namespace quorate::redis
