// EVAL, EVALSHA, FCALL and SCRIPT. Source: Redis 7.2 eval.c, script.c.
#include <algorithm>
#include <array>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/cluster_mode.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/scripts/function_libraries.h"
#include "quorate/scripts/script_library.h"
#include "quorate/session/scripting/script_run.h"
#include "quorate/storage/store/removal/key_pools.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kNoSuchScript = "NOSCRIPT No matching script. Please use EVAL.";
constexpr std::string_view kNoFunction = "ERR Function not found";

constexpr std::array<std::string_view, 12> kScriptHelp{
    "DEBUG (YES|SYNC|NO)",
    "    Only NO is accepted, because Quorate has no Lua debugger.",
    "EXISTS <sha1> [<sha1> ...]",
    "    Tell for each digest whether its script is cached.",
    "FLUSH [ASYNC|SYNC]",
    "    Empty the script cache on all nodes. ASYNC and SYNC make no difference.",
    "KILL",
    "    Abort a running script that has not written yet.",
    "LOAD <script>",
    "    Compile and cache <script>, and return its SHA1 digest.",
    "SHOW <sha1>",
    "    Look up the source of a cached script.",
};

using Keep = ScriptLibrary::Keep;

std::unique_ptr<ScriptRun> make_script_run(ShardEngine& engine, std::shared_ptr<Script> script,
                                           ScriptRun::Caller caller) {
  const ScriptRun::Parts parts{engine.scripts(), engine.times(), engine.access(),
                               engine.key_mover(), engine.spanning_writes()};
  return std::make_unique<ScriptRun>(engine, parts, std::move(script), caller);
}

// Records a call of a script and, if necessary, distributes the script to all other shards and
// nodes. Between nodes, SCRIPT LOAD with no_touch marks the script as evictable.
void note_script_call(ShardEngine& engine, Script& script) {
  if (!engine.scripts().note_call(script)) return;
  for (unsigned i = 0; i < engine.shards(); ++i) {
    const ShardHandle shard = engine.handle(i);
    if (shard.is_own()) continue;
    shard.post([text = script.text](ShardEngine& there) {
      there.scripts().learn(text, Keep::until_evicted);
    });
  }
  const std::string_view load[] = {"script", "load", script.text};
  Request request;
  request.spec = engine.commands().find(load);
  request.args = load;
  request.no_touch = true;
  run_on_other_nodes(engine, request);
}

bool checks_key_count(CommandContext& context, std::string_view error = kNotAnInteger) {
  const auto keys = integer_argument(context, ScriptRun::kKeyCount, error);
  if (!keys) return false;
  if (*keys > static_cast<int64_t>(context.args.size() - ScriptRun::kKeyCount - 1)) {
    context.reply.error("ERR Number of keys can't be greater than number of args");
    return false;
  }
  if (*keys < 0) context.reply.error("ERR Number of keys can't be negative");
  return *keys >= 0;
}

// Runs the script on the shard of this node that owns its first key.
void run_on_owner(CommandContext& context, ShardHandle<ShardEngine> owner, const Script& script,
                  bool read_only) {
  const auto copies = std::make_shared<RequestCopies>(context.request());
  owner.post([&origin = engine_of(context), copies, name = script.name,
              is_function = script.is_function, read_only,
              finish = context.defer()](ShardEngine& there) mutable {
    auto ended = [finish = std::move(finish)](std::string_view reply) mutable {
      finish([&](ReplyWriter& writer) { writer.raw(reply); });
    };
    std::shared_ptr<Script> here =
        is_function ? there.functions().find(name) : there.scripts().find(name);
    // EVAL carries the script's text, so it works even after a concurrent SCRIPT FLUSH.
    const std::string_view text = copies->request(0).args[1];
    if (here == nullptr && !is_function && ScriptLibrary::digest_of(text) == name) {
      here = there.scripts().add(text, Keep::until_evicted).value_or(nullptr);
    }
    if (here == nullptr) {
      return origin.loop().post([ended = std::move(ended), is_function]() mutable {
        ended("-" + std::string(is_function ? kNoFunction : kNoSuchScript) + "\r\n");
      });
    }
    auto run = make_script_run(there, here, ScriptRun::Caller::waits);
    run->start(copies->request(0), read_only);
    ScriptRun::wait(std::move(run), origin.loop(), std::move(ended));
  });
}

// Returns the error if the script's flags forbid this call, and otherwise an empty text.
std::string_view refusal_of(ShardEnv& env, uint16_t db, const Script& script, bool read_only) {
  if (!script.flags) return {};
  if (script.has(script_flag::kNoCluster) && is_in_cluster_mode(env)) {
    return "ERR Can not run script on cluster, 'no-cluster' flag is set.";
  }
  if (script.has(script_flag::kNoWrites)) return {};
  if (read_only) return "ERR Can not execute a script with write flag using *_ro command.";
  if (env.store().pools().reached_limit(db) != storage::ReachedLimit::none &&
      !script.has(script_flag::kAllowOom)) {
    return "OOM allow-oom flag is not set on the script, can not run it when used memory > "
           "'maxmemory'";
  }
  return {};
}

void run_script(CommandContext& context, const std::shared_ptr<Script>& script) {
  const bool read_only = context.spec.has(command_flag::kReadonly);
  const std::string_view refusal = refusal_of(engine_of(context), context.db, *script, read_only);
  if (!refusal.empty()) return context.reply.error(refusal);
  const bool may_wait = static_cast<bool>(context.make_deferred);
  ShardEngine& origin = engine_of(context);
  if (may_wait && !origin.clustered() && !context.keys.empty()) {
    const ShardHandle owner = origin.handle_of(context.keys[0].slot);
    if (!owner.is_own()) return run_on_owner(context, owner, *script, read_only);
  }
  auto run = make_script_run(origin, script,
                             may_wait ? ScriptRun::Caller::waits : ScriptRun::Caller::cannot_wait);
  if (run->start(context.request(), read_only)) return context.reply.raw(run->reply());
  ScriptRun::wait(std::move(run), origin.loop(),
                  [finish = context.defer()](std::string_view reply) mutable {
                    finish([&](ReplyWriter& writer) { writer.raw(reply); });
                  });
}

// Fetches an unknown script from the other nodes and runs it. A restarted node has no scripts, but
// its clients may have loaded them through other nodes. The fetched copy is evictable, because the
// nodes that loaded the script keep it.
void fetch_and_run_script(CommandContext& context) {
  ShardEngine& engine = engine_of(context);
  // A distributed transaction can wait for the script.
  Speculation* const speculation = engine.runner().speculation();
  if (speculation != nullptr) speculation->abandon();
  if (!engine.clustered() || !context.make_deferred) return context.reply.error(kNoSuchScript);
  const std::string_view show[] = {"script", "show", context.args[1]};
  Request fetch;
  fetch.spec = engine.commands().find(show);
  fetch.args = show;
  const auto copies = std::make_shared<RequestCopies>(context.request());
  run_on_other_nodes(engine, fetch)
      .then([&engine, copies, read_only = context.spec.has(command_flag::kReadonly),
             finish = context.defer()](const NodeResponses& others) mutable {
        std::shared_ptr<Script> script;
        for (const NodeResponse& other : others) {
          ReplyReader reader(other.bytes());
          const std::string_view text = reader.bulk();
          if (reader.ok())
            script = engine.scripts().add(text, Keep::until_evicted).value_or(nullptr);
        }
        const std::string_view refusal =
            script == nullptr ? kNoSuchScript
                              : refusal_of(engine, copies->request(0).db, *script, read_only);
        // The reply must be asynchronous, even without other nodes.
        if (!refusal.empty()) {
          return engine.loop().post([finish = std::move(finish), refusal]() mutable {
            finish([&](ReplyWriter& writer) { writer.error(refusal); });
          });
        }
        auto run = make_script_run(engine, script, ScriptRun::Caller::waits_without_keys);
        run->start(copies->request(0), read_only);
        ScriptRun::wait(std::move(run), engine.loop(),
                        [finish = std::move(finish)](auto reply) mutable {
                          finish([&](ReplyWriter& writer) { writer.raw(reply); });
                        });
      });
}

// Runs `work` on all shards of this node and, if the command comes from a client, on all other
// nodes. Then it replies.
void do_everywhere(CommandContext& context, std::function<void(ShardEngine&)> work,
                   std::string reply) {
  auto here = [&engine = engine_of(context), work = std::move(work), reply = std::move(reply),
               finish = std::make_shared<Finish>(context.defer())] {
    engine.on_every_shard<bool>(
        [work](ShardEngine& each) {
          work(each);
          return true;
        },
        [reply, finish](const std::vector<bool>&) {
          (*finish)([&](ReplyWriter& writer) { writer.raw(reply); });
        });
  };
  if (context.slots != nullptr) return here();
  Request request = context.request();
  request.no_touch = false;  // This overrides CLIENT NO-TOUCH; see note_script_call().
  run_on_other_nodes(context.env, request).then(std::move(here));
}

void eval_command(CommandContext& context) {  // and EVAL_RO
  if (!checks_key_count(context)) return;
  const auto script = engine_of(context).scripts().add(context.args[1], Keep::until_evicted);
  if (!script) return context.reply.error(script.error().message);
  note_script_call(engine_of(context), **script);
  run_script(context, *script);
}

void evalsha_command(CommandContext& context) {  // and EVALSHA_RO
  if (!checks_key_count(context)) return;
  const std::shared_ptr<Script> script = engine_of(context).scripts().find(context.args[1]);
  if (script == nullptr) return fetch_and_run_script(context);
  note_script_call(engine_of(context), *script);
  run_script(context, script);
}

void fcall_command(CommandContext& context) {  // and FCALL_RO
  const std::shared_ptr<Script> function = engine_of(context).functions().find(context.args[1]);
  if (function == nullptr) return context.reply.error(kNoFunction);
  if (checks_key_count(context, "ERR Bad number of keys provided")) run_script(context, function);
}

void script_debug_command(CommandContext& context) {
  const std::string_view mode = context.args[2];
  if (same_name(mode, "NO")) return context.reply.ok();
  const bool known = same_name(mode, "YES") || same_name(mode, "SYNC");
  context.reply.error(known ? "ERR scripts cannot be debugged on this server"
                            : "ERR Use SCRIPT DEBUG YES/SYNC/NO");
}

void script_load_command(CommandContext& context) {
  const bool by_node = context.slots != nullptr;
  const Keep keep = by_node && context.no_touch ? Keep::until_evicted : Keep::until_flushed;
  const auto script = engine_of(context).scripts().add(context.args[2], keep);
  if (!script) return context.reply.error(script.error().message);
  const std::string& digest = (*script)->name;
  do_everywhere(
      context,
      [text = (*script)->text, keep](ShardEngine& engine) { engine.scripts().learn(text, keep); },
      "$" + std::to_string(digest.size()) + "\r\n" + digest + "\r\n");
}

void script_exists_command(CommandContext& context) {
  const Args digests = context.args.subspan(2);
  context.reply.array(digests.size());
  for (const std::string_view digest : digests) {
    context.reply.integer(engine_of(context).scripts().find(digest) != nullptr ? 1 : 0);
  }
}

void script_flush_command(CommandContext& context) {
  const Args args = context.args;
  const bool good =
      args.size() == 2 ||
      (args.size() == 3 && (same_name(args[2], "SYNC") || same_name(args[2], "ASYNC")));
  if (!good) {
    return context.reply.error("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
  }
  do_everywhere(
      context, [](ShardEngine& engine) { engine.scripts().clear(); }, std::string(reply::kOk));
}

// The outcome of SCRIPT KILL on a shard. Nodes send these numbers to each other, and the highest
// one determines the reply.
enum class KillOutcome : uint8_t { none, killed, other_kind, has_written };

KillOutcome kill_busy_script(ShardEngine& engine, bool functions) {
  ScriptRun* const run = engine.scripts().busy();
  if (run == nullptr) return KillOutcome::none;
  if (run->script().is_function != functions) return KillOutcome::other_kind;
  return run->kill() ? KillOutcome::killed : KillOutcome::has_written;
}

void reply_kill_outcome(ReplyWriter& reply, KillOutcome outcome, bool functions) {
  if (outcome == KillOutcome::killed) return reply.ok();
  if (outcome == KillOutcome::none)
    return reply.error("NOTBUSY No scripts in execution right now.");
  if (outcome == KillOutcome::other_kind) {
    return reply.error(busy_text(functions ? "SCRIPT KILL" : "FUNCTION KILL"));
  }
  reply.error(
      "UNKILLABLE Sorry the script already executed write commands against the "
      "dataset. You can either wait the script termination or kill the server in a "
      "hard way using the SHUTDOWN NOSAVE command.");
}

runtime::Async<void> kill_script_after(NodeCalls calls, ShardEngine& engine, bool functions,
                                       bool by_node, Finish finish) {
  const NodeResponses others = co_await calls.all();
  const auto kill = [functions](ShardEngine& each) { return kill_busy_script(each, functions); };
  std::vector<KillOutcome> all = co_await ask_shards<KillOutcome>(engine, kill);
  for (const NodeResponse& other : others) {
    if (other.body) all.push_back(static_cast<KillOutcome>(ReplyReader(*other.body).number(':')));
  }
  const KillOutcome outcome = std::ranges::max(all);
  const auto failure = first_failure(engine, others);
  finish([&](ReplyWriter& reply) {
    if (by_node) return reply.integer(std::to_underlying(outcome));
    if (failure && outcome == KillOutcome::none) {
      return reply.error("UNCERTAIN a script may still be running: " + *failure);
    }
    reply_kill_outcome(reply, outcome, functions);
  });
}

void script_kill_command(CommandContext& context) {  // and FUNCTION KILL
  ShardEngine& engine = engine_of(context);
  const bool functions = context.spec.code == CommandCode::function_kill;
  const bool by_node = context.slots != nullptr;
  NodeCalls calls;
  if (!by_node && acts_as_one_server(engine)) calls = run_admin_command(engine, context.args);
  engine.coroutines().start(kill_script_after(calls, engine, functions, by_node, context.defer()));
}

void script_show_command(CommandContext& context) {
  const std::shared_ptr<Script> script = engine_of(context).scripts().find(context.args[2]);
  if (script == nullptr) return context.reply.error(kNoSuchScript);
  context.reply.bulk(script->text);
}

// ---- the table's entries

constexpr Bits kCalled = command_flag::kNoScript | kSkipMonitor | kNoMandatoryKeys | kStale;

constexpr KeySpec kKeysWritten[] = {
    {.flags = key_flag::kRw | key_flag::kAccess | key_flag::kUpdate,
     .index = 2,
     .find = KeySpec::Find::keynum,
     .notes = "A script may read and write any key that it declares."}};

constexpr KeySpec kKeysOnlyRead[] = {
    {.flags = key_flag::kRo | key_flag::kAccess,
     .index = 2,
     .find = KeySpec::Find::keynum,
     .notes = "A read-only script may read any key that it declares."}};

constexpr std::string_view kDependsOnScript =
    "The sum of the Lua code and the commands that it calls.";

constexpr std::string_view kScriptSyntax = "script numkeys:integer key?* arg?*";

constexpr std::string_view kDependsOnFunction =
    "The sum of the function's code and the commands that it calls.";

constexpr std::string_view kFunctionSyntax = "function numkeys:integer key?* arg?*";

constexpr std::string_view kDigestSyntax = "sha1 numkeys:integer key?* arg?*";

constexpr HistoryEntry kFlushHistory[] = {{"6.2.0", "`ASYNC` and `SYNC` are accepted."}};

constexpr std::string_view kExistsTips[] = {"request_policy:all_shards",
                                            "response_policy:agg_logical_and"};

constexpr std::string_view kKillTips[] = {"request_policy:all_shards",
                                          "response_policy:one_succeeded"};

constexpr CommandSpec kScriptSubcommands[] = {
    CommandSpec("debug", 3, command_flag::kNoScript | kConstantTime, {}, &script_debug_command,
                "mode<YES|SYNC|NO>", "3.2.0", "O(1)",
                "Accepts only NO, because Quorate has no Lua debugger."),
    CommandSpec("exists", -3, command_flag::kNoScript, {}, &script_exists_command, "sha1*", "2.6.0",
                "O(N) for N digests", "Tells for each SHA1 digest whether its script is cached.",
                {.tips = kExistsTips}),
    CommandSpec("flush", -2, command_flag::kNoScript, {}, &script_flush_command,
                "flush-type<ASYNC|SYNC>?@6.2.0", "2.6.0", "O(N) for N cached scripts",
                "Empties the script cache on all nodes.",
                {.tips = kAllNodesSucceedTips, .history = kFlushHistory, .everywhere = true}),
    help_spec<kScriptHelp>("5.0.0"),
    CommandSpec("kill", 2, command_flag::kNoScript | kAllowBusy | kConstantTime, {},
                &script_kill_command, "", "2.6.0", "O(1)",
                "Aborts a running script that has not written yet.",
                {.tips = kKillTips, .everywhere = true}),
    CommandSpec("load", 3, command_flag::kNoScript | kStale, {}, &script_load_command, "script",
                "2.6.0", "O(N) for a script of N bytes",
                "Compiles and caches a script, and returns its SHA1 digest.",
                {.tips = kAllNodesSucceedTips, .everywhere = true}),
    CommandSpec("show", 3, command_flag::kNoScript | kConstantTime, {}, &script_show_command,
                "sha1", "0.1.0", "O(1)", "Looks up a cached script's source by its SHA1 digest.",
                {.everywhere = true}),
};

constexpr CommandSpec kFunctionKill[] = {
    CommandSpec("kill", 2, command_flag::kNoScript | kAllowBusy | kConstantTime, {},
                &script_kill_command, "", "7.0.0", "O(1)",
                "Aborts a running function that has not written yet.",
                {.tips = kKillTips, .everywhere = true}),
};

constexpr CommandSpec kScriptCommands[] = {
    CommandSpec("eval", -3, kCalled | kMayReplicate, kKeysWritten, &eval_command, kScriptSyntax,
                "2.6.0", kDependsOnScript, "Runs Lua source code atomically on the given keys."),
    CommandSpec("eval_ro", -3, kCalled | kReadonly, kKeysOnlyRead, &eval_command, kScriptSyntax,
                "7.0.0", kDependsOnScript, "Runs Lua source code that may not write."),
    CommandSpec("evalsha", -3, kCalled | kMayReplicate, kKeysWritten, &evalsha_command,
                kDigestSyntax, "2.6.0", kDependsOnScript,
                "Runs the cached script that has a given SHA1 digest."),
    CommandSpec("evalsha_ro", -3, kCalled | kReadonly, kKeysOnlyRead, &evalsha_command,
                kDigestSyntax, "7.0.0", kDependsOnScript,
                "Runs a cached script as EVALSHA does, but forbids writes."),
    CommandSpec("fcall", -3, kCalled | kMayReplicate, kKeysWritten, &fcall_command, kFunctionSyntax,
                "7.0.0", kDependsOnFunction, "Runs a function of a loaded library."),
    CommandSpec("fcall_ro", -3, kCalled | kReadonly, kKeysOnlyRead, &fcall_command, kFunctionSyntax,
                "7.0.0", kDependsOnFunction,
                "Runs a library function that has the flag no-writes."),
    container_spec("script", kScriptSubcommands, "2.6.0",
                   "Groups the commands that manage cached and running scripts."),
};

}  // namespace

void register_script_commands(CommandTable& table) {
  table.add_to("function", acl_category::kScripting, kFunctionKill);
  table.add(command_group::kScripting, acl_category::kScripting, kScriptCommands);
}

}  // namespace quorate::redis
