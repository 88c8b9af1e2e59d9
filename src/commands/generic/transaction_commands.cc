// MULTI, EXEC, DISCARD, WATCH and UNWATCH, and the internal commands of transactions, such as
// DYN.EXEC, which EXEC sends to the owner of the keys (multi_transaction.h). Source: Redis 7.2
// multi.c.
#include "quorate/cluster/data_format.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/remote_keys.h"
#include "quorate/engine/reply_limit.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

namespace quorate::redis {
namespace {

void multi_command(CommandContext& context) {
  ClientState& client = *context.client;
  if (client.transaction != nullptr) {
    return context.reply.error("ERR MULTI calls can not be nested");
  }
  client.transaction = std::make_shared<Transaction>(client.db);
  context.reply.ok();
}

// This handles only an EXEC without MULTI. MultiExec runs all others
// (session/multi_exec.h).
void exec_command(CommandContext& context) { context.reply.error("ERR EXEC without MULTI"); }

void discard_command(CommandContext& context) {
  ClientState& client = *context.client;
  if (client.transaction == nullptr) return context.reply.error("ERR DISCARD without MULTI");
  client.db = client.transaction->db;
  client.transaction = nullptr;
  client.watched.clear();
  context.reply.ok();
}

// Always runs on the connection's shard (CommandSpec::on_connection_shard).
void watch_command(CommandContext& context) {
  ClientState& client = *context.client;
  for (const object::Key& key : context.keys) {
    client.watched.push_back({key.db, std::string(key.name), WatchVersion::of(context.env, key)});
  }
  context.reply.ok();
}

void unwatch_command(CommandContext& context) {
  if (context.client != nullptr) context.client->watched.clear();  // EXEC has already checked them.
  context.reply.ok();
}

void dyn_version_command(CommandContext& context) {
  if (context.args.size() > 2) {
    const auto watched = WatchVersion::parse(context.args[2]);
    if (!watched || context.args.size() > 3) return context.reply.error(kSyntaxError);
    if (watched->holds(context.env, context.keys[0])) return context.reply.bulk(context.args[2]);
  }
  context.reply.bulk(WatchVersion::of(context.env, context.keys[0]).text());
}

void dyn_remote_key_command(CommandContext& context) {
  RemoteKeys::Content content;
  if (same_name(context.args[2], "TYPE")) content.what = RemoteKeys::Content::What::type;
  if (same_name(context.args[2], "PART")) content.what = RemoteKeys::Content::What::part;
  if (context.args.size() > 3) content.from = context.args[3];
  context.reply.bulk(RemoteKeys::copy_of(context.space, context.keys[0], content));
}

// A large value that moves in one turn holds up all other clients. A distributed transaction moves
// it in pieces, and is as atomic if it commits once.
bool needs_pieces(CommandContext& context, const ExecPlan& plan) {
  const auto is_large = [&](const Request& command) {
    return command.spec->transfers_value && !command.keys.empty() && context.env.clustered() &&
           transfers_large_value(context.env, command);
  };
  if (std::ranges::none_of(plan.commands, is_large)) return false;
  const cluster::ClusterView& view = context.env.cluster().view();
  return view.has_strict_writes() && view.data_format() >= cluster::kTransactionFormat;
}

void dyn_exec_command(CommandContext& context) {
  ExecPlan plan;
  if (!plan.parse(context.request(), engine_of(context))) return context.reply.error(kSyntaxError);
  if (needs_pieces(context, plan)) return context.reply.raw(kLacksLinks);
  for (const ExecPlan::Watched& of : plan.watched) {
    if (!of.version.holds(engine_of(context), of.key)) return context.reply.null_array();
  }
  CommandRunner& runner = engine_of(context).runner();
  OutputBuffer& out = context.reply.buffer();
  const size_t begin = out.size();
  context.reply.array(plan.commands.size());
  for (const Request& command : plan.commands) {
    if (out.size() - begin > reply_bytes_max(engine_of(context)) &&
        is_refusable_read(*command.spec)) {
      context.reply.error(kReplyTooLarge);
    } else {
      runner.run_accepted([&] { runner.run(command, out, context.client, {}); });
    }
  }
}

// ---- the table's entries

// The arguments of DYN.EXEC begin with the number of keys and the keys.
constexpr KeySpec kExecKeys[] = {{.flags = key_flag::kRw | key_flag::kAccess | key_flag::kUpdate,
                                  .find = KeySpec::Find::keynum}};

constexpr CommandSpec kTransactionCommands[] = {
    CommandSpec("discard", 1, kNoScript | kLoading | kStale | kFast | kAllowBusy, {},
                &discard_command, "", "2.0.0", "O(N) for N queued commands",
                "Drops the commands queued since MULTI."),
    CommandSpec(
        "dyn.exec", -4, command_flag::kWrite | kNoScript | kSkipSlowlog | kInternal, kExecKeys,
        &dyn_exec_command,
        "numkeys:integer key* numwatched:integer version:integer?* numcommands:integer command?*",
        "0.1.0", "The sum over the queued commands",
        "Executes a whole transaction, given with all its keys. Sent by EXEC.",
        {.doc_flags = doc_flag::kSyscmd}),
    CommandSpec(
        "dyn.guest", -3, command_flag::kReadonly | kNoScript | kSkipSlowlog | kInternal,
        kKeyExamined, &dyn_remote_key_command, "key content<value|type|part> from?", "0.1.0",
        "O(N) for N returned bytes",
        "Returns a copy of the key for a command that runs elsewhere. Sent by commands over "
        "several keys.",
        {.doc_flags = doc_flag::kSyscmd}),
    CommandSpec("dyn.version", -2, command_flag::kReadonly | kNoScript | kConstantTime | kInternal,
                kKeyExamined, &dyn_version_command, "key watched?", "0.1.0", "O(1)",
                "Returns the key's version, or the given one if it still holds. Sent by WATCH.",
                {.doc_flags = doc_flag::kSyscmd, .on_leader = true}),
    CommandSpec("exec", 1, kNoScript | kLoading | kStale | kSkipSlowlog, {}, &exec_command, "",
                "1.2.0", "The sum over the queued commands",
                "Runs the commands queued since MULTI atomically."),
    CommandSpec("multi", 1, kNoScript | kLoading | kStale | kFast | kAllowBusy | kConstantTime, {},
                &multi_command, "", "1.2.0", "O(1)", "Begins to queue commands for EXEC."),
    CommandSpec("unwatch", 1, kNoScript | kLoading | kStale | kFast | kAllowBusy | kConstantTime,
                {}, &unwatch_command, "", "2.2.0", "O(1)",
                "Cancels every WATCH of this connection."),
    CommandSpec("watch", -2, kNoScript | kLoading | kStale | kFast | kAllowBusy | kConstantTime,
                kKeysExamined, &watch_command, "key*", "2.2.0", "O(1) per key",
                "Makes the next EXEC fail if one of the keys changes first.",
                {.per_key = "dyn.version", .combine = Combine::array, .on_connection_shard = true}),
};

}  // namespace

void register_transaction_commands(CommandTable& table) {
  table.add(command_group::kTransactions, acl_category::kTransaction, kTransactionCommands);
}

}  // namespace quorate::redis
