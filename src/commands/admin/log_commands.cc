// SLOWLOG and COMMANDLOG, which list this node's slow commands, large requests and large replies.
// Source: Redis 7.2 slowlog.c; the documentation of Valkey 9.1.
#include <algorithm>
#include <array>
#include <functional>
#include <iterator>
#include <numeric>
#include <optional>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/object/counter.h"
#include "quorate/profiling/command_times.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

namespace quorate::redis {
namespace {

constexpr int64_t kShown = 10;

constexpr std::array<std::string_view, 10> kSlowlogHelp{
    "GET [<count>]",
    "    List the newest <count> slow commands: 10 by default, and all for -1.",
    "    Each has an ID, a Unix time, its duration in microseconds, its arguments,",
    "    and the address and name of its client.",
    "    Commands that take the same time whatever the data are timed one in sixteen,",
    "    unless slowlog-log-slower-than is below a millisecond.",
    "LEN",
    "    Tell how many slow commands are logged.",
    "RESET",
    "    Discard all entries.",
};

constexpr std::array<std::string_view, 9> kCommandLogHelp{
    "GET <count> <type>",
    "    List the newest <count> commands in the log <type>, or all of them for -1.",
    "    Each has an ID, a Unix time, a measurement, its arguments, and the address",
    "    and name of its client. The log slow measures microseconds, and the logs",
    "    large-request and large-reply measure bytes.",
    "LEN <type>",
    "    Count the entries of the log <type>.",
    "RESET <type>",
    "    Empty the log <type>.",
};

// Parses the last argument as the type of log. Returns nothing after writing an error reply.
std::optional<CommandLog> log_argument(CommandContext& context) {
  constexpr std::array<std::string_view, kCommandLogs> kNames{"slow", "large-request",
                                                              "large-reply"};
  for (size_t i = 0; i < kNames.size(); ++i) {
    if (same_name(context.args.back(), kNames[i])) return static_cast<CommandLog>(i);
  }
  return refuse(context,
                "ERR type should be one of the following: slow, large-request, large-reply");
}

void reply_entry(const LoggedCommand& command, ReplyWriter& reply) {
  reply.array(6);
  reply.integer(static_cast<int64_t>(command.id));
  reply.integer(static_cast<int64_t>(command.ended_s));
  reply.integer(static_cast<int64_t>(command.amount));
  write_text_array(reply, command.args);
  reply.bulk(command.client_address);
  reply.bulk(command.client_name);
}

void reply_log(CommandContext& context, CommandLog log, int64_t count) {
  const uint64_t kept = logged_max(context.env.settings(), log);
  const uint64_t shown = count < 0 ? kept : std::min(kept, static_cast<uint64_t>(count));
  using Logged = std::vector<LoggedCommand>;
  reply_from_shards<Logged, ShardEngine>(
      context,
      [log](ShardEngine& engine) {
        const auto& logged = engine.times().log(log);
        return Logged(logged.begin(), logged.end());
      },
      [shown](ReplyWriter& reply, std::vector<Logged>& shards) {
        Logged all;
        for (Logged& of : shards) std::ranges::move(of, std::back_inserter(all));
        std::ranges::sort(all, std::greater(), &LoggedCommand::id);
        all.resize(std::min<size_t>(all.size(), shown));
        reply.array(all.size());
        for (const LoggedCommand& command : all) reply_entry(command, reply);
      });
}

// Parses the number of entries to show. Returns nothing after writing an error reply.
std::optional<int64_t> shown_argument(CommandContext& context, size_t index) {
  const auto wanted = object::parse_integer(context.args[index]);
  if (wanted && *wanted >= -1) return wanted;
  return refuse(context, "ERR count should be greater than or equal to -1");
}

void reply_length(CommandContext& context, CommandLog log) {
  reply_from_shards<size_t, ShardEngine>(
      context, [log](ShardEngine& engine) { return engine.times().log(log).size(); },
      [kept = logged_max(context.env.settings(), log)](ReplyWriter& reply,
                                                       const std::vector<size_t>& sizes) {
        const size_t all = std::reduce(sizes.begin(), sizes.end());
        reply.integer(static_cast<int64_t>(std::min<uint64_t>(all, kept)));
      });
}

void reset(CommandContext& context, CommandLog log) {
  do_on_all_shards<ShardEngine>(context,
                                [log](ShardEngine& engine) { engine.times().log(log).clear(); });
}

void slowlog_get_command(CommandContext& context) {
  if (context.args.size() > 3) return reply_wrong_subcommand(context, "SLOWLOG");
  const auto count = context.args.size() > 2 ? shown_argument(context, 2) : std::optional(kShown);
  if (count) reply_log(context, CommandLog::slow, *count);
}

void slowlog_len_command(CommandContext& context) { reply_length(context, CommandLog::slow); }
void slowlog_reset_command(CommandContext& context) { reset(context, CommandLog::slow); }

void commandlog_get_command(CommandContext& context) {
  const auto count = shown_argument(context, 2);
  const auto log = count ? log_argument(context) : std::nullopt;
  if (log) reply_log(context, *log, *count);
}

void commandlog_len_command(CommandContext& context) {
  if (const auto log = log_argument(context)) reply_length(context, *log);
}

void commandlog_reset_command(CommandContext& context) {
  if (const auto log = log_argument(context)) reset(context, *log);
}

// ---- the table's entries

constexpr std::string_view kSumOfAllNodesTips[] = {
    "request_policy:all_nodes",
    "response_policy:agg_sum",
    "nondeterministic_output",
};

constexpr std::string_view kOfAllNodesTips[] = {
    "request_policy:all_nodes",
    "nondeterministic_output",
};

constexpr HistoryEntry kSlowlogGetHistory[] = {
    {"4.0.0", "Each entry identifies its client by address and name."},
};

constexpr std::string_view kLogType = "type<SLOW|LARGE-REQUEST|LARGE-REPLY>";

constexpr CommandSpec kCommandLogSubcommands[] = {
    CommandSpec("get", 4, kAdmin | kLoading | kStale | command_flag::kUsesAllDatabases, {},
                &commandlog_get_command, "count:integer type<SLOW|LARGE-REQUEST|LARGE-REPLY>",
                "8.1.0", "O(N) for N returned entries",
                "Lists the newest slow commands, large requests or large replies.",
                {.tips = kOfAllNodesTips}),
    help_spec<kCommandLogHelp>("8.1.0"),
    CommandSpec("len", 3, kAdmin | kLoading | kStale | kConstantTime, {}, &commandlog_len_command,
                kLogType, "8.1.0", "O(1)", "Counts the entries of one command log.",
                {.tips = kSumOfAllNodesTips}),
    CommandSpec("reset", 3, kAdmin | kLoading | kStale, {}, &commandlog_reset_command, kLogType,
                "8.1.0", "O(N) for N discarded entries", "Empties one command log.",
                {.tips = kAllNodesSucceedTips}),
};

constexpr CommandSpec kSlowlogSubcommands[] = {
    CommandSpec("get", -2, kAdmin | kLoading | kStale | command_flag::kUsesAllDatabases, {},
                &slowlog_get_command, "count:integer?", "2.2.12", "O(N) for N returned entries",
                "Lists the most recent slow commands.",
                {.tips = kOfAllNodesTips, .history = kSlowlogGetHistory}),
    help_spec<kSlowlogHelp>("6.2.0"),
    CommandSpec("len", 2, kAdmin | kLoading | kStale | kConstantTime, {}, &slowlog_len_command, "",
                "2.2.12", "O(1)", "Tells how many slow commands are logged.",
                {.tips = kSumOfAllNodesTips}),
    CommandSpec("reset", 2, kAdmin | kLoading | kStale, {}, &slowlog_reset_command, "", "2.2.12",
                "O(N) for N discarded entries", "Empties the slow log.",
                {.tips = kAllNodesSucceedTips}),
};

constexpr CommandSpec kLogCommands[] = {
    container_spec(
        "commandlog", kCommandLogSubcommands, "8.1.0",
        "Groups the commands for the logs of slow commands, large requests and large replies."),
    container_spec("slowlog", kSlowlogSubcommands, "2.2.12",
                   "Groups the commands that read and empty the slow log."),
};

}  // namespace

void register_log_commands(CommandTable& table) {
  table.add(command_group::kServer, 0, kLogCommands);
}

}  // namespace quorate::redis
