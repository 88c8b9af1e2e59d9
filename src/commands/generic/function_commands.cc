// FUNCTION and its subcommands, which manage the cluster's function libraries. FCALL is in
// script_commands.cc. Source: Redis 7.2 functions.c.
#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/routing/shared_definitions.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/profiling/command_times.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/glob.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/rdb/dump_payload.h"
#include "quorate/rdb/rdb_file.h"
#include "quorate/scripts/function_libraries.h"
#include "quorate/session/scripting/script_run.h"

namespace quorate::redis {
namespace {

using LibraryChanges = cluster::SharedTexts;  // Empty code deletes a library.
using LoadedLibraries = std::vector<std::shared_ptr<const FunctionLibrary>>;

constexpr std::array<std::string_view, 21> kFunctionHelp{
    "LOAD [REPLACE] <FUNCTION CODE>",
    "    Compile a Lua library and register its functions. REPLACE overwrites an old one.",
    "DELETE <LIBRARY NAME>",
    "    Remove that library with its functions.",
    "LIST [LIBRARYNAME PATTERN] [WITHCODE]",
    "    Show each library's name, engine and functions. LIBRARYNAME selects libraries",
    "    by a glob pattern, and WITHCODE adds their source.",
    "STATS",
    "    Show the name, command line and elapsed milliseconds of the running function,",
    "    if there is one, and count the libraries and functions.",
    "KILL",
    "    Abort a running function that has not written yet.",
    "FLUSH [ASYNC|SYNC]",
    "    Remove every library. ASYNC and SYNC make no difference.",
    "DUMP",
    "    Encode every library in one payload for RESTORE.",
    "RESTORE <PAYLOAD> [FLUSH|APPEND|REPLACE]",
    "    Load the libraries that DUMP has encoded. Two libraries can never share a function name.",
    "    * FLUSH: Keep only the libraries of the payload.",
    "    * APPEND: Fail if a library's name is taken. This is the default.",
    "    * REPLACE: Overwrite a library whose name is taken.",
};

enum class RestorePolicy : uint8_t { append, replace, flush };

// With the policy `flush`, all other libraries are deleted.
void change_libraries(CommandContext& context, LibraryChanges changes, std::string reply,
                      RestorePolicy policy = RestorePolicy::replace) {
  auto change = [changes = std::move(changes), policy](const cluster::SharedTexts& libraries) {
    LibraryChanges all = changes;
    if (policy != RestorePolicy::flush) return all;
    for (const auto& [name, code] : libraries) all.emplace(name, std::string());
    return all;
  };
  commit_texts(context, cluster::TextKind::function_library, std::move(change), std::move(reply));
}

std::optional<RestorePolicy> restore_policy(CommandContext& context) {
  if (context.args.size() == 3 || same_name(context.args[3], "APPEND"))
    return RestorePolicy::append;
  if (same_name(context.args[3], "REPLACE")) return RestorePolicy::replace;
  if (same_name(context.args[3], "FLUSH")) return RestorePolicy::flush;
  return refuse(context,
                "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
}

// Compiles the libraries in a FUNCTION DUMP payload. An error is the text of an error reply.
runtime::Result<LoadedLibraries> load_payload(ShardEngine& engine, std::string_view payload) {
  const auto bytes = open_payload(payload);
  if (!bytes) return runtime::fail("ERR DUMP payload version or checksum are wrong");
  LoadedLibraries libraries;
  RdbInput input(bytes->value);
  std::string scratch;
  while (input.remaining() > 0) {
    if (input.byte() != kFunctionsInFile) return runtime::fail("ERR given type is not a function");
    const std::string code(input.string(scratch));
    if (!input.ok()) return runtime::fail("ERR Failed loading library");
    auto library = engine.functions().load(code, FunctionLibraries::Replace::yes);
    if (!library) return std::unexpected(library.error());
    libraries.push_back(*std::move(library));
  }
  return libraries;
}

// Returns the error reply if the libraries collide with existing ones.
std::optional<std::string> collision(ShardEngine& engine, const LoadedLibraries& libraries,
                                     RestorePolicy policy) {
  if (policy == RestorePolicy::flush) return std::nullopt;
  const auto& known = engine.functions().all();
  std::set<std::string> replaced;
  for (const auto& library : libraries) {
    if (policy == RestorePolicy::append && known.contains(library->name)) {
      return "ERR Library " + library->name + " already exists";
    }
    replaced.insert(library->name);
  }
  for (const auto& library : libraries) {
    const auto taken = engine.functions().conflicting_function(*library, replaced);
    if (taken) return "ERR Function " + *taken + " already exists";
  }
  return std::nullopt;
}

void write_library(ReplyWriter& reply, const FunctionLibrary& library, bool with_code) {
  reply.map(with_code ? 4 : 3);
  write_text(reply, "library_name", library.name);
  write_text(reply, "engine", "LUA");
  reply.bulk("functions");
  reply.array(library.functions.size());
  for (const auto& [script, description] : library.functions) {
    reply.map(3);
    write_text(reply, "name", script->name);
    reply.bulk("description");
    reply.bulk_or_null(description);
    reply.bulk("flags");
    const auto has = [&](const NamedBit& flag) { return script->has(flag.bit); };
    reply.set(static_cast<size_t>(std::ranges::count_if(kScriptFlags, has)));
    for (const NamedBit& flag : kScriptFlags) {
      if (has(flag)) reply.simple(flag.name);
    }
  }
  if (!with_code) return;
  write_text(reply, "library_code", library.code);
}

// A running script that has exceeded the busy threshold.
struct BusyScript {
  bool is_function = false;
  std::string name;
  std::vector<std::string> command;
  uint64_t us = 0;
};

std::optional<BusyScript> busy_script_of(ShardEngine& engine) {
  const ScriptRun* const run = engine.scripts().busy();
  if (run == nullptr) return std::nullopt;
  const Args command = run->command();
  return BusyScript{run->script().is_function, run->script().name,
                    std::vector<std::string>(command.begin(), command.end()),
                    engine.times().now_us() - run->began_us()};
}

void write_busy_script(ReplyWriter& reply, const std::optional<BusyScript>& running) {
  reply.bulk("running_script");
  if (!running) return reply.null();
  reply.map(3);
  write_text(reply, "name", running->name);
  reply.bulk("command");
  write_text_array(reply, running->command);
  write_number(reply, "duration_ms", running->us / 1000);
}

// A cluster client sends a change of the libraries to each master, but the first has already
// passed it on to the others. They must not fail because its result is there.
bool may_be_repeated(const CommandContext& context) {
  return context.env.clustered() && context.env.settings().redirects;
}

bool is_loaded(ShardEngine& engine, std::string_view code) {
  return std::ranges::any_of(engine.functions().all(),
                             [code](const auto& of) { return of.second->code == code; });
}

void function_load_command(CommandContext& context) {
  using Replace = FunctionLibraries::Replace;
  auto replace = Replace::no;
  for (const std::string_view option : context.args.subspan(2, context.args.size() - 3)) {
    if (!same_name(option, "REPLACE")) {
      return context.reply.error("ERR Unknown option given: " + std::string(option));
    }
    replace = Replace::yes;
  }
  const std::string code(context.args.back());
  if (may_be_repeated(context) && is_loaded(engine_of(context), code)) replace = Replace::yes;
  const auto library = engine_of(context).functions().load(code, replace);
  if (!library) return context.reply.error(library.error().message);
  const std::string& name = (*library)->name;
  if (const auto taken = engine_of(context).functions().conflicting_function(**library, {name})) {
    return context.reply.error("ERR Function " + *taken + " already exists");
  }
  change_libraries(context, {{name, code}},
                   "$" + std::to_string(name.size()) + "\r\n" + name + "\r\n");
}

void function_delete_command(CommandContext& context) {
  const std::string name(context.args[2]);
  if (!engine_of(context).functions().all().contains(name)) {
    const bool is_repeated =
        may_be_repeated(context) && engine_of(context).functions().was_deleted(name);
    if (is_repeated) return context.reply.ok();
    return context.reply.error(kNoLibrary);
  }
  change_libraries(context, {{name, {}}}, std::string(reply::kOk));
}

void function_flush_command(CommandContext& context) {
  const Args args = context.args;
  if (args.size() > 3) return reply_wrong_subcommand(context, "FUNCTION");
  if (args.size() == 3 && !same_name(args[2], "SYNC") && !same_name(args[2], "ASYNC")) {
    return context.reply.error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
  }
  change_libraries(context, {}, std::string(reply::kOk), RestorePolicy::flush);
}

void function_list_command(CommandContext& context) {
  const Args args = context.args;
  std::optional<std::string_view> pattern;
  bool with_code = false;
  for (size_t i = 2; i < args.size(); ++i) {
    if (!with_code && same_name(args[i], "WITHCODE")) {
      with_code = true;
    } else if (!pattern && same_name(args[i], "LIBRARYNAME")) {
      if (++i == args.size()) {
        return context.reply.error("ERR library name argument was not given");
      }
      pattern = args[i];
    } else {
      return context.reply.error("ERR Unknown argument " + std::string(args[i]));
    }
  }
  LoadedLibraries libraries;
  for (const auto& [name, library] : engine_of(context).functions().all()) {
    if (!pattern || glob_match(*pattern, name, true)) libraries.push_back(library);
  }
  context.reply.array(libraries.size());
  for (const auto& library : libraries) write_library(context.reply, *library, with_code);
}

void function_stats_command(CommandContext& context) {
  reply_from_shards<std::optional<BusyScript>, ShardEngine>(
      context, busy_script_of,
      [libraries = engine_of(context).functions().all().size(),
       functions = engine_of(context).functions().functions()](ReplyWriter& reply,
                                                               const auto& shards) {
        const auto found = std::ranges::find_if(shards, &std::optional<BusyScript>::has_value);
        const auto running = found == shards.end() ? std::nullopt : *found;
        if (running && !running->is_function) return reply.error(busy_text("SCRIPT KILL"));
        reply.map(2);
        write_busy_script(reply, running);
        reply.bulk("engines");
        reply.map(1);
        reply.bulk("LUA");
        reply.map(2);
        write_number(reply, "libraries_count", libraries);
        write_number(reply, "functions_count", functions);
      });
}

void function_dump_command(CommandContext& context) {
  context.reply.bulk(seal_payload(engine_of(context).functions().encode()));
}

void function_restore_command(CommandContext& context) {
  if (context.args.size() > 4) return reply_wrong_subcommand(context, "FUNCTION");
  const auto policy = restore_policy(context);
  if (!policy) return;
  const auto libraries = load_payload(engine_of(context), context.args[2]);
  if (!libraries) return context.reply.error(libraries.error().message);
  const auto is_there = [&](const auto& library) {
    return is_loaded(engine_of(context), library->code);
  };
  const bool is_repeated = may_be_repeated(context) && std::ranges::all_of(*libraries, is_there);
  const auto problem =
      is_repeated ? std::nullopt : collision(engine_of(context), *libraries, *policy);
  if (problem) return context.reply.error(*problem);
  LibraryChanges changes;
  for (const auto& library : *libraries) changes[library->name] = library->code;
  change_libraries(context, std::move(changes), std::string(reply::kOk), *policy);
}

// ---- the table's entries

constexpr CommandSpec kFunctionSubcommands[] = {
    CommandSpec("delete", 3, kNoScript | kWrite | kConstantTime, {}, &function_delete_command,
                "library-name", "7.0.0", "O(1)", "Removes one function library by name.",
                {.tips = kAllNodesSucceedTips}),
    CommandSpec("dump", 2, kNoScript, {}, &function_dump_command, "", "7.0.0",
                "O(N) for N bytes of library code",
                "Encodes the function libraries as a payload for FUNCTION RESTORE."),
    CommandSpec("flush", -2, kNoScript | kWrite, {}, &function_flush_command,
                "flush-type<ASYNC|SYNC>?", "7.0.0", "O(N) for N libraries",
                "Removes every function library.", {.tips = kAllNodesSucceedTips}),
    help_spec<kFunctionHelp>("7.0.0"),
    CommandSpec("list", -2, kNoScript, {}, &function_list_command,
                "LIBRARYNAME=library-name-pattern? WITHCODE?", "7.0.0",
                "O(N) for N listed functions",
                "Describes the loaded libraries and their functions.",
                {.tips = kNondeterministicOrderTips}),
    CommandSpec(
        "load", -3, kNoScript | kWrite | kDenyOom | kConstantTime, {}, &function_load_command,
        "REPLACE? function-code", "7.0.0", "O(1) per byte of library code",
        "Compiles a Lua library and registers its functions.", {.tips = kAllNodesSucceedTips}),
    CommandSpec(
        "restore", -3, kNoScript | kWrite | kDenyOom, {}, &function_restore_command,
        "serialized-value policy<FLUSH|APPEND|REPLACE>?", "7.0.0", "O(N) for a payload of N bytes",
        "Loads the libraries that FUNCTION DUMP has encoded.", {.tips = kAllNodesSucceedTips}),
    CommandSpec("stats", 2, kNoScript | kAllowBusy | kConstantTime, {}, &function_stats_command, "",
                "7.0.0", "O(1)", "Reports the running function and counts libraries and functions.",
                {.tips = kInfoTips}),
};

constexpr CommandSpec kFunctionCommands[] = {
    container_spec("function", kFunctionSubcommands, "7.0.0",
                   "Groups the commands that manage function libraries."),
};

}  // namespace

void register_function_commands(CommandTable& table) {
  table.add(command_group::kScripting, acl_category::kScripting, kFunctionCommands);
}

}  // namespace quorate::redis
