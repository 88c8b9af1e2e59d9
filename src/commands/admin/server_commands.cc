// Commands about the server as a whole: saving, loading, shutdown, time and debugging. Source:
// Redis 7.2 rdb.c, db.c and debug.c.
#include <algorithm>
#include <array>
#include <cmath>
#include <cstdlib>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/commands/admin/info.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_control.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/help.h"
#include "quorate/engine/shard_env.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/table/command_reply.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

#include "commands/generic/change_and_reply.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kSecondUs = 1'000'000;
constexpr double kSleepSecondsMax = 1e9;

constexpr std::array<std::string_view, 4> kDebugHelp{
    "COLD-READ-DELAY <microseconds>",
    "    Make every read from disk take this much longer, as a slow disk would. 0 ends it.",
    "SLEEP <seconds>",
    "    Answer after <seconds>. Decimals allowed. Other clients are served meanwhile.",
};

constexpr std::array<std::string_view, 2> kModuleHelp{"LIST", "    Name the built-in modules."};

constexpr std::string_view kSaveInProgress = "ERR Background save already in progress";

void debug_sleep(CommandContext& context) {
  const double seconds = std::strtod(std::string(context.args[2]).c_str(), nullptr);
  const double bounded = std::isnan(seconds) ? 0 : std::clamp(seconds, 0.0, kSleepSecondsMax);
  context.env.run_after(
      static_cast<uint64_t>(bounded * kSecondUs),
      [finish = context.defer()]() mutable { finish([](ReplyWriter& reply) { reply.ok(); }); });
}

void debug_cold_read_delay(CommandContext& context) {
  const auto delay_us = integer_argument(context, 2);
  if (!delay_us) return;
  if (*delay_us < 0) return context.reply.error(kNotAnInteger);
  context.env.store().cold_reader().set_delay_us(static_cast<uint64_t>(*delay_us));
  context.reply.ok();
}

struct ShutdownOptions {
  bool save = false, nosave = false, now = false, force = false, abort = false;
};

bool parse_shutdown(Args args, ShutdownOptions& options) {
  for (const std::string_view word : args.subspan(1)) {
    if (same_name(word, "SAVE")) {
      options.save = true;
    } else if (same_name(word, "NOSAVE")) {
      options.nosave = true;
    } else if (same_name(word, "NOW")) {
      options.now = true;
    } else if (same_name(word, "FORCE")) {
      options.force = true;
    } else if (same_name(word, "ABORT")) {
      options.abort = true;
    } else {
      return false;
    }
  }
  if (options.save && options.nosave) return false;
  return !options.abort || !(options.save || options.nosave || options.now || options.force);
}

// Returns an empty text after a success.
std::string save_error(const runtime::Status& status) {
  return status ? "" : "ERR the keys could not be saved: " + status.error().message;
}

// Defers the reply. The returned function sends `success`, or the error that it is given unless
// that is empty. It may be called on any thread.
auto reply_to_save(CommandContext& context, std::string_view success) {
  return [&loop = context.env.loop(), success,
          finish = std::make_shared<Finish>(context.defer())](std::string_view text) {
    loop.post([finish, success, error = std::string(text)] {
      (*finish)([&](ReplyWriter& reply) {
        if (error.empty()) {
          reply.simple(success);
        } else {
          reply.error(error);
        }
      });
    });
  };
}

void save_command(CommandContext& context) {
  ServerControl& control = context.env.control();
  control.executor().post([&control, send_reply = reply_to_save(context, "OK")] {
    const bool is_started = control.save_dump(
        [send_reply](const runtime::Status& status) { send_reply(save_error(status)); });
    if (!is_started) send_reply(kSaveInProgress);
  });
}

void accept_partial_load(CommandContext& context) {
  const Args args = context.args;
  if (args.size() != 3 || !same_name(args[1], "ACCEPT") || !same_name(args[2], "PARTIAL")) {
    return context.reply.error(kSyntaxError);
  }
  const cluster::ClusterView& view = context.env.cluster().view();
  if (!view.load_interrupted()) return context.reply.error("ERR No load was interrupted");
  change_and_reply(
      context, [load = view.load(), self = view.self_id()](const cluster::MemberList& members) {
        std::vector<cluster::Setting> ended;  // It stays empty if another load has begun meanwhile.
        const auto now = cluster::LoadState::of(members);
        if (now && (now->failed || now == load)) {
          ended.push_back(cluster::LoadState::none(members, self));
        }
        return ended;
      });
}

// Defers the reply. The returned function sends it, and may be called on any thread.
auto reply_with_status(CommandContext& context) {
  return [&loop = context.env.loop(),
          finish = std::make_shared<Finish>(context.defer())](runtime::Status status) {
    loop.post([finish, status = std::move(status)] {
      (*finish)([&](ReplyWriter& reply) { reply_status(reply, status); });
    });
  };
}

void dyn_load_command(CommandContext& context) {
  if (context.args.size() > 2) return accept_partial_load(context);
  const std::string_view file = context.args[1];
  if (file.empty() || file.find('/') != std::string_view::npos) {
    return context.reply.error("ERR the file name must not contain a path");
  }
  if (context.env.is_region()) return context.reply.error(kNotWhileLinked);
  if (context.env.role().is_replica()) return context.reply.error(kReadOnlyReplica);
  ServerControl& control = context.env.control();
  control.executor().post([&control, name = std::string(file), done = reply_with_status(context)] {
    control.load_dump({name}, done);
  });
}

void dyn_upload_command(CommandContext& context) {
  constexpr size_t kPartBytesMax = size_t{1} << 20;  // The control thread writes it.
  const int64_t id = object::parse_integer(context.args[1]).value_or(-1);
  const int64_t offset = object::parse_integer(context.args[2]).value_or(-1);
  if (id < 0 || offset < 0) return context.reply.error(kNotAnInteger);
  if (context.args[3].size() > kPartBytesMax) {
    return context.reply.error("ERR a part of an upload has at most 1 MiB");
  }
  if (context.env.is_region()) return context.reply.error(kNotWhileLinked);
  if (context.env.role().is_replica()) return context.reply.error(kReadOnlyReplica);
  ServerControl& control = context.env.control();
  control.executor().post([&control, id, offset, bytes = std::string(context.args[3]),
                           done = reply_with_status(context)] {
    done(control.upload_dump(static_cast<uint64_t>(id), static_cast<uint64_t>(offset), bytes));
  });
}

// The snapshot cannot begin before the transaction has ended, so it is only scheduled, as in Redis.
void schedule_save(CommandContext& context) {
  ServerControl& control = context.env.control();
  control.executor().post([&control,
                           send_reply = reply_to_save(context, "Background saving scheduled")] {
    const auto error = std::make_shared<std::string>();  // A save that is refused ends at once.
    const bool is_started =
        control.save_dump([error](const runtime::Status& status) { *error = save_error(status); });
    send_reply(is_started ? std::string_view(*error) : kSaveInProgress);
  });
}

void bgsave_command(CommandContext& context) {
  const bool schedule = context.args.size() == 2 && same_name(context.args[1], "SCHEDULE");
  if (context.args.size() > 1 && !schedule) return context.reply.error(kSyntaxError);
  if (context.transaction != nullptr) return schedule_save(context);
  ServerControl& control = context.env.control();
  control.executor().post(
      [&control, send_reply = reply_to_save(context, "Background saving started")] {
        const bool is_started = control.save_in_background(
            [send_reply](const runtime::Status& status) { send_reply(save_error(status)); });
        if (!is_started) send_reply(kSaveInProgress);
      });
}

// Starts a checkpoint. The rows on disk correspond to the base file of Redis's AOF.
void bgrewriteaof_command(CommandContext& context) {
  reply_from_shards<bool>(
      context,
      [](ShardEnv& env) {
        const bool running = env.store().checkpoint_state().is_running;
        if (!running) env.store().checkpoint([] {});
        return running;
      },
      [](ReplyWriter& reply, const std::vector<bool>& running) {
        const bool all_ran = !std::ranges::contains(running, false);
        if (!all_ran) return reply.simple("Background append only file rewriting started");
        reply.error("ERR Background append only file rewriting already in progress");
      });
}

void module_list_command(CommandContext& context) {
  reply_module_list(context.reply, context.env.commands());
}

// A maze of random diagonals, as home computers drew it in one line of BASIC.
void lolwut_command(CommandContext& context) {
  constexpr size_t kColumns = 40, kRows = 6;
  const Args args = context.args;
  if (args.size() > 2 && same_name(args[1], "VERSION") && !integer_argument(context, 2)) return;
  std::string text;
  for (size_t row = 0; row < kRows; ++row) {
    uint64_t bits = context.env.random().next();
    for (size_t column = 0; column < kColumns; ++column, bits >>= 1) {
      text += (bits & 1) != 0 ? '/' : '\\';
    }
    text += '\n';
  }
  const ServerInfo& server = context.env.control().info();
  context.reply.verbatim(
      "txt", text + "\nRedis ver. " + server.redis_version + " (Quorate " + server.version + ")\n");
}

void lastsave_command(CommandContext& context) {
  context.reply.integer(static_cast<int64_t>(last_save_ms(context.env.control()) / 1000));
}

void time_command(CommandContext& context) {
  constexpr int64_t kSecond = 1'000'000;
  const auto now_us = static_cast<int64_t>(context.env.loop().clock().latest_wall_us());
  context.reply.array(2);
  context.reply.bulk_integer(now_us / kSecond);
  context.reply.bulk_integer(now_us % kSecond);
}

void shutdown_command(CommandContext& context) {
  ShutdownOptions options;
  if (!parse_shutdown(context.args, options)) return context.reply.error(kSyntaxError);
  if (options.abort) return context.reply.error("ERR No shutdown in progress.");
  ServerControl& control = context.env.control();
  // The client's later commands do not run. If a required save fails, the server keeps running,
  // unless FORCE was given.
  context.client->shuts_down = true;
  control.executor().post([&control, &loop = context.env.loop(), options, client = context.client,
                           finish = std::make_shared<Finish>(context.defer())] {
    const bool saves = options.save || (!options.nosave && control.saves_at_end());
    if (!saves) return control.shutdown();
    control.save_and_shutdown([&control, &loop, client, finish, force = options.force] {
      if (force) return control.shutdown();
      loop.post([client, finish] {
        client->shuts_down = false;
        (*finish)(
            [](ReplyWriter& reply) { reply.error("ERR Errors trying to SHUTDOWN. Check logs."); });
      });
    });
  });
}

void debug_command(CommandContext& context) {
  const Args args = context.args;
  if (args.size() == 3 && same_name(args[1], "SLEEP")) return debug_sleep(context);
  if (args.size() == 3 && same_name(args[1], "COLD-READ-DELAY")) {
    return debug_cold_read_delay(context);
  }
  if (args.size() == 2 && same_name(args[1], "HELP")) {
    return reply_help(context.reply, "DEBUG", kDebugHelp);
  }
  reply_wrong_subcommand(context, "DEBUG");
}

// ---- the table's entries

constexpr HistoryEntry kBgsaveHistory[] = {
    {"3.2.2", "`SCHEDULE` is accepted."},
};

constexpr HistoryEntry kShutdownHistory[] = {
    {"7.0.0", "`NOW`, `FORCE` and `ABORT` are accepted."},
};

constexpr CommandSpec kModuleSubcommands[] = {
    help_spec<kModuleHelp>("5.0.0"),
    CommandSpec("list", 2, kAdmin | kNoScript | kConstantTime, {}, &module_list_command, "",
                "4.0.0", "O(1)", "Names the built-in modules.",
                {.tips = kNondeterministicOrderTips}),
};

constexpr CommandSpec kServerServerCommands[] = {
    CommandSpec("bgrewriteaof", 1, kAdmin | kNoScript | kNoAsyncLoading | kConstantTime, {},
                &bgrewriteaof_command, "", "1.0.0", "O(1)",
                "Starts a checkpoint, which lets the journal be truncated."),
    CommandSpec("bgsave", -1, kAdmin | kNoScript | kNoAsyncLoading | kConstantTime, {},
                &bgsave_command, "SCHEDULE?@3.2.2", "1.0.0", "O(1)",
                "Takes a snapshot, and writes it to an RDB file after the reply.",
                {.history = kBgsaveHistory}),
    CommandSpec(
        "debug", -2,
        kAdmin | kNoScript | kLoading | kStale | kProtected | command_flag::kUsesAllDatabases, {},
        &debug_command, "", "1.0.0", "Varies with the subcommand.",
        "Groups the commands that simulate delays for tests.", {.doc_flags = doc_flag::kSyscmd}),
    CommandSpec("lastsave", 1, kLoading | kStale | kFast | kConstantTime, {}, &lastsave_command, "",
                "1.0.0", "O(1)", "Tells when the latest save finished, in Unix seconds.",
                {.categories = acl_category::kAdmin | acl_category::kDangerous,
                 .tips = kNondeterministicTips}),
    CommandSpec("lolwut", -1, kReadonly | kFast | kConstantTime, {}, &lolwut_command,
                "VERSION=version:integer?", "5.0.0", "O(1)",
                "Draws a random maze above the server's version."),
    container_spec("module", kModuleSubcommands, "4.0.0",
                   "Groups the commands that describe the built-in modules."),
    CommandSpec("save", 1, kAdmin | kNoScript | kNoAsyncLoading | kNoMulti, {}, &save_command, "",
                "1.0.0", "O(N) for N stored keys",
                "Writes an RDB file and replies when it is complete."),
    CommandSpec(
        "shutdown", -1, kAdmin | kNoScript | kLoading | kStale | kNoMulti | kAllowBusy, {},
        &shutdown_command, "save-selector<NOSAVE|SAVE>? NOW?@7.0.0 FORCE?@7.0.0 ABORT?@7.0.0",
        "1.0.0", "O(N) for N stored keys if an RDB file is written, and O(1) if not",
        "Stops this node, optionally after writing an RDB file.", {.history = kShutdownHistory}),
    CommandSpec("time", 1, kLoading | kStale | kFast | kConstantTime, {}, &time_command, "",
                "2.6.0", "O(1)", "Reads the node's clock, in Unix seconds and microseconds.",
                {.tips = kNondeterministicTips}),
};

constexpr CommandSpec kServerDynamoCommands[] = {
    CommandSpec("dyn.load", -2, kAdmin | kNoScript | kNoMulti | command_flag::kUsesAllDatabases, {},
                &dyn_load_command, "what<file:string|accept-partial(ACCEPT PARTIAL)>", "0.1.0",
                "O(N) for N keys",
                "Replaces all keys and functions by those of an RDB file in the data directory."),
    CommandSpec("dyn.upload", 4, kAdmin | kNoScript | kNoMulti | command_flag::kUsesAllDatabases,
                {}, &dyn_upload_command, "id:integer offset:integer bytes:string", "0.12.1",
                "O(N) for N bytes",
                "Stores a part of an RDB file in the data directory, for DYN.LOAD."),
};

}  // namespace

void register_server_commands(CommandTable& table) {
  table.add(command_group::kServer, 0, kServerServerCommands);
  table.add(command_group::kDynamo, 0, kServerDynamoCommands);
}

}  // namespace quorate::redis
