// Commands on keys of any type. Source: Redis 7.2 db.c and expire.c.
#include <optional>
#include <string>

#include "quorate/dispatch/notifications/key_events.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/shard_env.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/types/time_series/renaming.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using Touch = coordinator::KeySpace::Touch;

constexpr size_t kExpireOptionsBegin = 3;
constexpr int64_t kNoKey = -2;
constexpr int64_t kNoExpiry = -1;

struct ExpireOptions {
  bool nx = false, xx = false, gt = false, lt = false;
};

std::optional<ExpireOptions> expire_options(CommandContext& context) {
  ExpireOptions options;
  for (const std::string_view option : context.args.subspan(kExpireOptionsBegin)) {
    if (same_name(option, "NX")) {
      options.nx = true;
    } else if (same_name(option, "XX")) {
      options.xx = true;
    } else if (same_name(option, "GT")) {
      options.gt = true;
    } else if (same_name(option, "LT")) {
      options.lt = true;
    } else {
      return refuse(context, "ERR Unsupported option " + std::string(option));
    }
  }
  if (options.nx && (options.xx || options.gt || options.lt)) {
    return refuse(context, "ERR NX and XX, GT or LT options at the same time are not compatible");
  }
  if (options.gt && options.lt) {
    return refuse(context, "ERR GT and LT options at the same time are not compatible");
  }
  return options;
}

// Whether a key that expires at `current_ms` (0: never) may get the expiry `wanted_ms`.
bool allows(const ExpireOptions& options, uint64_t current_ms, int64_t wanted_ms) {
  const bool persistent = current_ms == 0;
  const auto current = static_cast<int64_t>(current_ms);
  if (options.nx && !persistent) return false;
  if (options.xx && persistent) return false;
  if (options.gt && (persistent || wanted_ms <= current)) return false;
  if (options.lt && !persistent && wanted_ms >= current) return false;
  return true;
}

void expire(CommandContext& context, TimeForm form) {
  const auto options = expire_options(context);
  if (!options) return;
  const auto moment = expiry_argument(context, 2, form);
  if (!moment) return;
  KeyRef key = context.open(0);
  if (!key.exists || !allows(*options, key.expiry_ms(), *moment)) return context.reply.integer(0);
  if (*moment <= static_cast<int64_t>(context.due_ms())) {
    context.space.remove(key);
  } else {
    context.space.set_expiry(key, static_cast<uint64_t>(*moment));
  }
  context.reply.integer(1);
}

// Replies with the key's expiry time, in `form`.
void reply_expiry(CommandContext& context, TimeForm form) {
  const KeyRef key = examine_key(context, 0);
  if (!key.exists) return context.reply.integer(kNoKey);
  if (key.expiry_ms() == 0) return context.reply.integer(kNoExpiry);
  uint64_t ms = key.expiry_ms();
  if (form.from == TimeForm::From::now) ms -= context.now_ms();  // a key that exists has time left
  const bool seconds = form.unit == TimeForm::Unit::seconds;
  context.reply.integer(static_cast<int64_t>(seconds ? (ms + 500) / 1000 : ms));
}

enum class Existing : uint8_t { replaced, kept };

enum class Source : uint8_t { kept, removed };

// Copies or moves the value of the first key to the second key, and returns whether it did. A large
// remote value arrives in parts, and this runs once for each.
bool transfer_value(CommandContext& context, KeyRef& from, Existing existing, Source source) {
  if (!from.exists) return context.is_continuation();  // It may have expired between two parts.
  KeyRef to = context.open(1);
  if (!context.is_continuation()) {
    if (to.exists && existing == Existing::kept) return false;
    if (to.exists) context.space.remove(to);
  }
  const bool removes = source == Source::removed;
  if (!context.is_away(0)) {
    if (removes) {
      context.space.rename(from, to);
    } else {
      context.space.copy(from, to);
    }
    return true;
  }
  const bool all = context.give_part(from, to) == CommandContext::Part::last;
  if (context.is_continuation()) context.events.discard();
  if (all && removes) {
    const bool moves = context.spec.second_database != nullptr;
    context.then({"dyn.remove", std::string(context.args[1]), moves ? "move_from" : "rename_from"});
  }
  return true;
}

// Returns whether the key has its new name, or nothing after writing an error reply.
std::optional<bool> rename_key(CommandContext& context, Existing existing) {
  KeyRef from = context.open(0);
  if (!from.exists && !context.is_continuation()) {
    return refuse(context, "ERR no such key");
  }
  if (context.args[1] == context.args[2]) return existing == Existing::replaced;
  if (!context.is_continuation() && from.type() == storage::ElementType::time_series) {
    if (existing == Existing::kept && context.open(1).exists) return false;
    if (!series::announce_new_name(context)) return std::nullopt;
    if (!context.is_away(0)) from = context.open(0);
  }
  return transfer_value(context, from, existing, Source::removed);
}

void rename_command(CommandContext& context) {
  if (rename_key(context, Existing::replaced)) context.reply.ok();
}

void renamenx_command(CommandContext& context) {
  if (const auto renamed = rename_key(context, Existing::kept)) {
    context.reply.integer(*renamed ? 1 : 0);
  }
}

// Redis cannot copy the values of these types.
bool is_copyable(storage::ElementType type) {
  using Type = storage::ElementType;
  return type != Type::cuckoo && type != Type::t_digest && type != Type::top_k;
}

void copy_command(CommandContext& context) {
  Existing existing = Existing::kept;
  const Args args = context.args;
  for (size_t at = 3; at < args.size(); ++at) {
    if (same_name(args[at], "REPLACE")) {
      existing = Existing::replaced;
    } else if (same_name(args[at], "DB") && at + 1 < args.size()) {
      const auto db = integer_argument(context, ++at);
      if (!db) return;
      if (*db < 0 || *db >= static_cast<int64_t>(context.env.settings().databases)) {
        return context.reply.error("ERR DB index is out of range");
      }
    } else {
      return context.reply.error(kSyntaxError);
    }
  }
  if (args[1] == args[2] && context.keys[0].db == context.keys[1].db) {
    return context.reply.error("ERR source and destination objects are the same");
  }
  KeyRef from = context.open(0);
  if (from.exists && !is_copyable(from.type()))
    return context.reply.error("ERR not supported for this module key");
  const bool copied = transfer_value(context, from, existing, Source::kept);
  context.reply.integer(copied ? 1 : 0);
}

void move_command(CommandContext& context) {
  const auto db = integer_argument(context, 2);
  if (!db) return;
  if (*db < 0 || *db >= static_cast<int64_t>(context.env.settings().databases)) {
    return context.reply.error("ERR DB index is out of range");
  }
  if (context.keys[0].db == context.keys[1].db) {
    return context.reply.error("ERR source and destination objects are the same");
  }
  KeyRef from = context.open(0);
  const bool moves = transfer_value(context, from, Existing::kept, Source::removed);
  context.reply.integer(moves ? 1 : 0);
}

void del_command(CommandContext& context) {
  int64_t removed = 0;
  for (const object::Key& name : context.keys) {
    KeyRef key = context.space.open(name, Touch::no);
    context.space.complete_expiry(key);
    if (!key.exists) continue;
    context.space.remove(key);
    ++removed;
  }
  context.reply.integer(removed);
}

void exists_command(CommandContext& context) {
  int64_t found = 0;
  for (size_t i = 0; i < context.keys.size(); ++i) found += examine_key(context, i).exists ? 1 : 0;
  context.reply.integer(found);
}

// TOUCH exists to update the access time, so it ignores CLIENT NO-TOUCH.
void touch_command(CommandContext& context) {
  int64_t found = 0;
  for (const object::Key& name : context.keys) {
    found += counted(context, context.space.open(name, Touch::yes)).exists ? 1 : 0;
  }
  context.reply.integer(found);
}

void type_command(CommandContext& context) {
  const KeyRef key = examine_key(context, 0);
  context.reply.simple(key.exists ? type_ops_of(context, key).name : "none");
}

void expire_command(CommandContext& context) { expire(context, kSecondsFromNow); }
void pexpire_command(CommandContext& context) { expire(context, kMillisecondsFromNow); }
void expireat_command(CommandContext& context) { expire(context, kUnixSeconds); }
void pexpireat_command(CommandContext& context) { expire(context, kUnixMilliseconds); }

void ttl_command(CommandContext& context) { reply_expiry(context, kSecondsFromNow); }
void pttl_command(CommandContext& context) { reply_expiry(context, kMillisecondsFromNow); }
void expiretime_command(CommandContext& context) { reply_expiry(context, kUnixSeconds); }
void pexpiretime_command(CommandContext& context) { reply_expiry(context, kUnixMilliseconds); }

void persist_command(CommandContext& context) {
  KeyRef key = context.open(0);
  const bool expires = key.exists && key.expiry_ms() != 0;
  if (expires) context.space.set_expiry(key, 0);
  context.reply.integer(expires ? 1 : 0);
}

// ---- the table's entries

constexpr HistoryEntry kExistsHistory[] = {
    {"3.0.3", "Several keys can be named."},
};

constexpr HistoryEntry kExpireHistory[] = {
    {"7.0.0", "`NX`, `XX`, `GT` or `LT` makes the change conditional."},
};

constexpr HistoryEntry kPttlHistory[] = {
    {"2.8.0", "A missing key gives -2."},
};

constexpr KeySpec kCopyKeys[] = {
    {.flags = key_flag::kRo | key_flag::kAccess},
    {.flags = key_flag::kOw | key_flag::kUpdate, .index = 2},
};

constexpr KeySpec kMoveKeys[] = {
    // The same name in two databases.
    {.flags = key_flag::kRw | key_flag::kAccess | key_flag::kDelete},
    {.flags = key_flag::kOw | key_flag::kUpdate},
};

constexpr KeySpec kRenameKeys[] = {
    {.flags = key_flag::kRw | key_flag::kAccess | key_flag::kDelete},
    {.flags = key_flag::kOw | key_flag::kUpdate, .index = 2},
};

constexpr KeySpec kRenamenxKeys[] = {
    {.flags = key_flag::kRw | key_flag::kAccess | key_flag::kDelete},
    {.flags = key_flag::kOw | key_flag::kInsert, .index = 2},
};

constexpr HistoryEntry kRenameHistory[] = {
    {"3.2.0", "A key may be renamed to its own name."},
};

int64_t database_in_move(Args args, uint16_t) {
  return object::parse_integer(args[2]).value_or(-1);
}

int64_t database_in_copy(Args args, uint16_t of_client) {
  int64_t database = of_client;
  for (size_t at = 3; at + 1 < args.size(); ++at) {
    if (same_name(args[at], "DB")) database = object::parse_integer(args[at + 1]).value_or(-1);
  }
  return database;
}

constexpr CommandSpec kGenericGenericCommands[] = {
    CommandSpec("copy", -3, kWrite | kDenyOom, kCopyKeys, &copy_command,
                "source:key destination:key DB=destination-db:integer? REPLACE?", "6.2.0",
                "O(N) for a value of N bytes",
                "Duplicates a key under another name, optionally in another database.",
                {.second_database = &database_in_copy, .transfers_value = true}),
    CommandSpec("move", 3, kWrite | kFast | kConstantTime, kMoveKeys, &move_command,
                "key db:integer", "1.0.0", "O(1)",
                "Transfers a key to a database that does not have it yet.",
                {.second_database = &database_in_move, .transfers_value = true}),
    CommandSpec("del", -2, kWrite, kKeysRemoved, &del_command, "key*", "1.0.0",
                "O(N+M) for N keys that hold M elements in total",
                "Removes keys and counts those that existed.",
                {.tips = kSumOverShardsTips, .per_key = "del", .combine = Combine::sum}),
    CommandSpec("exists", -2, kReadonly | kFast, kKeysExamined, &exists_command, "key*", "1.0.0",
                "O(N) for N keys", "Counts how many of the named keys exist.",
                {.tips = kSumOverShardsTips,
                 .history = kExistsHistory,
                 .per_key = "exists",
                 .combine = Combine::sum}),
    CommandSpec("expire", -3, kWrite | kFast | kConstantTime, kKeyRetimed, &expire_command,
                "key seconds:integer condition<NX|XX|GT|LT>?@7.0.0", "1.0.0", "O(1)",
                "Makes a key expire after a number of seconds.", {.history = kExpireHistory}),
    CommandSpec("expireat", -3, kWrite | kFast | kConstantTime, kKeyRetimed, &expireat_command,
                "key unix-time-seconds:unix-time condition<NX|XX|GT|LT>?@7.0.0", "1.2.0", "O(1)",
                "Makes a key expire at a time given in Unix seconds.", {.history = kExpireHistory}),
    CommandSpec("expiretime", 2, kReadonly | kFast | kConstantTime, kKeyRead, &expiretime_command,
                "key", "7.0.0", "O(1)", "Tells when a key expires, in Unix seconds."),
    CommandSpec("persist", 2, kWrite | kFast | kConstantTime, kKeyRetimed, &persist_command, "key",
                "2.2.0", "O(1)", "Keeps a key from expiring."),
    CommandSpec("pexpire", -3, kWrite | kFast | kConstantTime, kKeyRetimed, &pexpire_command,
                "key milliseconds:integer condition<NX|XX|GT|LT>?@7.0.0", "2.6.0", "O(1)",
                "Makes a key expire after a number of milliseconds.", {.history = kExpireHistory}),
    CommandSpec("pexpireat", -3, kWrite | kFast | kConstantTime, kKeyRetimed, &pexpireat_command,
                "key unix-time-milliseconds:unix-time condition<NX|XX|GT|LT>?@7.0.0", "2.6.0",
                "O(1)", "Makes a key expire at a time given in Unix milliseconds.",
                {.history = kExpireHistory}),
    CommandSpec("pexpiretime", 2, kReadonly | kFast | kConstantTime, kKeyRead, &pexpiretime_command,
                "key", "7.0.0", "O(1)", "Tells when a key expires, in Unix milliseconds."),
    CommandSpec("pttl", 2, kReadonly | kFast | kConstantTime, kKeyRead, &pttl_command, "key",
                "2.6.0", "O(1)", "Tells how many milliseconds a key has left to live.",
                {.tips = kNondeterministicTips, .history = kPttlHistory}),
    CommandSpec("rename", 3, kWrite | kConstantTime, kRenameKeys, &rename_command, "key newkey:key",
                "1.0.0", "O(1)", "Gives a key a new name, replacing any key of that name.",
                {.history = kRenameHistory, .transfers_value = true}),
    CommandSpec("renamenx", 3, kWrite | kFast | kConstantTime, kRenamenxKeys, &renamenx_command,
                "key newkey:key", "1.0.0", "O(1)",
                "Gives a key a new name, unless that name is taken.",
                {.history = kRenameHistory, .transfers_value = true}),
    CommandSpec("touch", -2, kReadonly | kFast, kKeysExamined, &touch_command, "key*", "3.2.1",
                "O(N) for N keys", "Marks keys as recently used and counts those that exist.",
                {.tips = kSumOverShardsTips, .per_key = "touch", .combine = Combine::sum}),
    CommandSpec("ttl", 2, kReadonly | kFast | kConstantTime, kKeyRead, &ttl_command, "key", "1.0.0",
                "O(1)", "Tells how many seconds a key has left to live.",
                {.tips = kNondeterministicTips, .history = kPttlHistory}),
    CommandSpec("type", 2, kReadonly | kFast | kConstantTime, kKeyExamined, &type_command, "key",
                "1.0.0", "O(1)", "Names a key's data type."),
    CommandSpec("unlink", -2, kWrite | kFast | kConstantTime, kKeysRemoved, &del_command, "key*",
                "4.0.0", "O(1) per key, plus O(M) to free their M elements",
                "Removes keys, as DEL does.",
                {.tips = kSumOverShardsTips, .per_key = "unlink", .combine = Combine::sum}),
};

constexpr CommandSpec kGenericTransactionsCommands[] = {
    CommandSpec(
        "dyn.remove", 3,
        command_flag::kWrite | kNoScript | kSkipSlowlog | kConstantTime | command_flag::kInternal,
        kKeyDeletedFrom, &del_command, "key event", "0.1.0", "O(1)",
        "Removes a key whose value another one has got. Sent by commands over several keys.",
        {.doc_flags = doc_flag::kSyscmd}),
};

}  // namespace

void register_generic_commands(CommandTable& table) {
  table.add(command_group::kGeneric, acl_category::kKeyspace, kGenericGenericCommands);
  table.add(command_group::kTransactions, acl_category::kTransaction, kGenericTransactionsCommands);
}

}  // namespace quorate::redis
