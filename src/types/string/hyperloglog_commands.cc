// The HyperLogLog commands. Source: Redis 7.2 hyperloglog.c.
//
// PFCOUNT stores no estimate in the value: it only reads, so every replica may run it.
#include <string>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/object/hyperloglog.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

#include "types/command_parts.h"
#include "types/string/string_type.h"

namespace quorate::redis {
namespace {

namespace hyperloglog = object::hyperloglog;
using coordinator::KeyRef;

struct Counted {
  KeyRef key;
  std::string_view value;  // Empty if the key does not exist.
};

// Reads and validates the HyperLogLog in a string key. Returns nothing after writing an error
// reply, or if `key` is empty because one has been written already.
std::optional<Counted> counted_in(CommandContext& context, const std::optional<KeyRef>& key,
                                  std::string& scratch) {
  if (!key) return std::nullopt;
  Counted found{*key, text_of(context, *key, scratch)};
  if (!key->exists) return found;
  if (!hyperloglog::has_header(found.value)) {
    return refuse(context, "WRONGTYPE Key is not a valid HyperLogLog string value.");
  }
  if (!hyperloglog::is_intact(found.value)) {
    return refuse(context, "INVALIDOBJ Corrupted HLL object detected");
  }
  return found;
}

struct Merged {
  hyperloglog::Registers registers{};
  bool dense = false;  // At least one of the values was dense.
};

// Merges the registers of all keys. Returns false after writing an error reply.
bool merge_keys(CommandContext& context, Merged& merged) {
  for (size_t i = 0; i < context.keys.size(); ++i) {
    std::string scratch;
    const auto found = counted_in(context, read_string(context, i), scratch);
    if (!found) return false;
    if (!found->key.exists) continue;
    hyperloglog::merge(merged.registers, found->value);
    merged.dense |= hyperloglog::is_dense(found->value);
  }
  return true;
}

void reply_registers(CommandContext& context, std::string_view value) {
  hyperloglog::Registers registers{};
  hyperloglog::merge(registers, value);
  context.reply.array(registers.size());
  for (const uint8_t rank : registers) context.reply.integer(rank);
}

void make_dense(CommandContext& context, Counted& found) {
  const bool sparse = !hyperloglog::is_dense(found.value);
  if (sparse) {
    hyperloglog::Registers registers{};
    hyperloglog::merge(registers, found.value);
    context.space.put(found.key, hyperloglog::encode(registers, hyperloglog::Encoding::dense),
                      found.key.expiry_ms());
  }
  context.reply.integer(sparse ? 1 : 0);
}

void pfadd_command(CommandContext& context) {
  std::string scratch;
  auto found = counted_in(context, open_string(context, 0), scratch);
  if (!found) return;
  const bool fresh = !found->key.exists;
  auto after =
      hyperloglog::with(fresh ? hyperloglog::kEmpty : found->value, context.args.subspan(2));
  if (fresh && !after) after = hyperloglog::kEmpty;
  if (after) context.space.put(found->key, *after, fresh ? 0 : found->key.expiry_ms());
  context.reply.integer(after ? 1 : 0);
}

void pfcount_command(CommandContext& context) {
  uint64_t elements = 0;
  if (context.keys.size() == 1) {
    std::string scratch;
    const auto found = counted_in(context, read_string(context, 0), scratch);
    if (!found) return;
    if (found->key.exists) elements = hyperloglog::estimate(found->value);
  } else {
    Merged merged;
    if (!merge_keys(context, merged)) return;
    elements = hyperloglog::estimate(merged.registers);
  }
  context.reply.integer(static_cast<int64_t>(elements));
}

void pfmerge_command(CommandContext& context) {
  using hyperloglog::Encoding;
  Merged merged;
  if (!merge_keys(context, merged)) return;
  KeyRef to = context.open(0);
  context.space.put(
      to, hyperloglog::encode(merged.registers, merged.dense ? Encoding::dense : Encoding::smaller),
      to.exists ? to.expiry_ms() : 0);
  context.reply.ok();
}

void pfdebug_command(CommandContext& context) {
  const std::string_view what = context.args[1];
  std::string scratch;
  auto found = counted_in(context, read_string(context, 0), scratch);
  if (!found) return;
  if (!found->key.exists) return context.reply.error("ERR The specified key does not exist");
  const bool dense = hyperloglog::is_dense(found->value);
  if (same_name(what, "GETREG")) return reply_registers(context, found->value);
  if (same_name(what, "ENCODING")) return context.reply.simple(dense ? "dense" : "sparse");
  if (same_name(what, "TODENSE")) return make_dense(context, *found);
  if (!same_name(what, "DECODE")) {
    return context.reply.error("ERR Unknown PFDEBUG subcommand '" + std::string(what) + "'");
  }
  if (dense) return context.reply.error("ERR HLL encoding is not sparse");
  context.reply.bulk(hyperloglog::describe_runs(found->value));
}

// ---- the table's entries

constexpr KeySpec kPfcountKeys[] = {
    {.flags = key_flag::kRw | key_flag::kAccess,
     .last_key = -1,
     .notes = "Flagged RW for compatibility, although the key is only read."},
};

constexpr KeySpec kPfmergeKeys[] = {
    {.flags = key_flag::kRw | key_flag::kAccess | key_flag::kInsert},
    {.flags = key_flag::kRo | key_flag::kAccess, .index = 2, .last_key = -1},
};

constexpr KeySpec kPfdebugKeys[] = {
    {.flags = key_flag::kRw | key_flag::kAccess, .index = 2},
};

constexpr CommandSpec kHyperloglogCommands[] = {
    CommandSpec("pfadd", -2, kWrite | kDenyOom | kFast | kConstantTime, kKeyAppended,
                &pfadd_command, "key element?*", "2.8.9", "O(1) per element.",
                "Records elements in a HyperLogLog and reports whether it changed."),
    CommandSpec(
        "pfcount", -2, kReadonly | kConstantTime, kPfcountKeys, &pfcount_command, "key*", "2.8.9",
        "O(1) per key, since a HyperLogLog has a fixed number of registers.",
        "Estimates how many distinct elements the given HyperLogLogs have recorded together."),
    CommandSpec("pfdebug", 3, kWrite | kDenyOom | kAdmin, kPfdebugKeys, &pfdebug_command,
                "subcommand key", "2.8.9", "N/A",
                "Shows the registers or encoding of a HyperLogLog, or makes it dense.",
                {.doc_flags = doc_flag::kSyscmd}),
    CommandSpec("pfmerge", -2, kWrite | kDenyOom, kPfmergeKeys, &pfmerge_command,
                "destkey:key sourcekey:key?*", "2.8.9",
                "O(K) passes over the registers for K keys.",
                "Makes the destination HyperLogLog the union of itself and the sources."),
};

}  // namespace

ConstList<CommandSpec> hyperloglog_commands() { return kHyperloglogCommands; }

}  // namespace quorate::redis
