// OBJECT and MEMORY USAGE, which describe how a key is stored. Source: Redis 7.2 object.c.
//
// The reported encodings are those that Redis would choose for the same value, because client
// libraries and tests rely on them.
#include <array>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/shard_env.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/storage/store/memory/store_compression.h"

namespace quorate::redis {
namespace {

constexpr std::array<std::string_view, 8> kObjectHelp{
    "ENCODING <key>",
    "    Name the encoding that Redis would choose for the value of <key>.",
    "FREQ <key>",
    "    Read the LFU counter of <key>, which grows logarithmically with its use.",
    "IDLETIME <key>",
    "    Tell for about how many seconds <key> has not been used.",
    "REFCOUNT <key>",
    "    Return 1 if <key> exists, because values are not shared.",
};

// Opens the key without updating its access time. If it is absent, replies null and returns
// nothing.
std::optional<coordinator::KeyRef> examined(CommandContext& context) {
  coordinator::KeyRef key = examine_key(context, 0);
  if (key.exists) return key;
  context.reply.null();
  return std::nullopt;
}

void object_encoding_command(CommandContext& context) {
  const auto key = examined(context);
  if (!key) return;
  context.reply.bulk(type_ops_of(context, *key).object_encoding(context.space, *key));
}

void object_freq_command(CommandContext& context) {
  const auto key = examined(context);
  if (!key) return;
  const storage::EvictionSettings& eviction = context.env.store().core().eviction(context.db);
  if (!eviction.uses_lfu()) {
    return context.reply.error(
        "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note "
        "that when switching between policies at runtime LRU and LFU data will take some time to "
        "adjust.");
  }
  context.reply.integer(storage::lfu_counter(eviction, key->entry->access(), context.now_ms()));
}

void object_idletime_command(CommandContext& context) {
  const auto key = examined(context);
  if (!key) return;
  const storage::EvictionSettings& eviction = context.env.store().core().eviction(context.db);
  if (eviction.uses_lfu()) {
    return context.reply.error(
        "ERR An LFU maxmemory policy is selected, idle time not tracked. Please note that when "
        "switching between policies at runtime LRU and LFU data will take some time to adjust.");
  }
  context.reply.integer(storage::idle_s(eviction, key->entry->access(), context.now_ms()));
}

void object_refcount_command(CommandContext& context) {
  if (examined(context)) context.reply.integer(1);
}

void memory_usage_command(CommandContext& context) {
  const Args args = context.args;
  if (args.size() != 3) {
    if (args.size() != 5 || !same_name(args[3], "SAMPLES"))
      return context.reply.error(kSyntaxError);
    const auto samples = integer_argument(context, 4);
    if (!samples) return;
    if (*samples < 0) return context.reply.error(kSyntaxError);
  }
  const auto key = examined(context);
  if (!key) return;
  constexpr size_t kCellBytes = sizeof(storage::Cell);
  const size_t bytes =
      kCellBytes + storage::StoreCompression(context.env.store()).reported_bytes(*key->entry);
  context.reply.integer(static_cast<int64_t>(bytes));
}

// ---- the table's entries

constexpr CommandSpec kObjectSubcommands[] = {
    CommandSpec("encoding", 3, kReadonly | kConstantTime, kKeyOfSubcommand,
                &object_encoding_command, "key", "2.2.3", "O(1)",
                "Names the encoding that Redis would choose for a key's value.",
                {.tips = kNondeterministicTips}),
    CommandSpec("freq", 3, kReadonly | kConstantTime, kKeyOfSubcommand, &object_freq_command, "key",
                "4.0.0", "O(1)", "Reads a key's LFU counter.",
                {.tips = kNondeterministicTips, .on_leader = true}),
    help_spec<kObjectHelp>("6.2.0"),
    CommandSpec("idletime", 3, kReadonly | kConstantTime, kKeyOfSubcommand,
                &object_idletime_command, "key", "2.2.3", "O(1)",
                "Tells for how many seconds a key has not been used.",
                {.tips = kNondeterministicTips, .on_leader = true}),
    CommandSpec("refcount", 3, kReadonly | kConstantTime, kKeyOfSubcommand,
                &object_refcount_command, "key", "2.2.3", "O(1)",
                "Returns 1 for any existing key, because values are not shared.",
                {.tips = kNondeterministicTips}),
};

constexpr CommandSpec kMemoryUsage[] = {
    CommandSpec("usage", -3, kReadonly | kConstantTime, kKeyOfSubcommand, &memory_usage_command,
                "key SAMPLES=count:integer?", "4.0.0", "O(1)",
                "Tells how many bytes of memory a key and its value take."),
};

constexpr CommandSpec kObjectCommands[] = {
    container_spec("object", kObjectSubcommands, "2.2.3",
                   "Groups the commands that inspect a key's metadata."),
};

}  // namespace

void register_object_commands(CommandTable& table) {
  table.add(command_group::kGeneric, acl_category::kKeyspace, kObjectCommands);
  table.add_to("memory", 0, kMemoryUsage);
}

}  // namespace quorate::redis
