// DUMP and RESTORE. Source: Redis 7.2 cluster.c.
#include <algorithm>
#include <boost/unordered/unordered_flat_set.hpp>
#include <optional>
#include <string>

#include "quorate/redis/engine/shard_engine.h"
#include "quorate/redis/table/command_table.h"
#include "quorate/storage/eviction.h"

#include "redis/engine/arguments.h"
#include "redis/engine/read_key.h"
#include "redis/outgoing/change_outlets.h"
#include "redis/rdb/dump_payload.h"
#include "redis/rdb/rdb_file.h"
#include "redis/rdb/rdb_keys.h"
#include "redis/rdb/rdb_reader.h"
#include "redis/table/spec_parts.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;

struct RestoreOptions {
  bool replace = false;
  bool from_epoch = false;
  std::optional<int64_t> idle_s, frequency;
};

// The number behind an option; nothing if it is none from 0 to `most`: then the error is written.
std::optional<int64_t> option_value(CommandContext& context, size_t at, int64_t most,
                                    std::string_view error) {
  const auto value = integer_argument(context, at);
  if (!value || (*value >= 0 && *value <= most)) return value;
  context.reply.error(error);
  return std::nullopt;
}

// Nothing: the error is written.
std::optional<RestoreOptions> restore_options(CommandContext& context) {
  const Args args = context.args;
  RestoreOptions options;
  for (size_t at = 4; at < args.size(); ++at) {
    const bool has_value = at + 1 < args.size();
    if (same_name(args[at], "REPLACE")) {
      options.replace = true;
    } else if (same_name(args[at], "ABSTTL")) {
      options.from_epoch = true;
    } else if (same_name(args[at], "IDLETIME") && has_value && !options.frequency) {
      options.idle_s =
          option_value(context, ++at, INT64_MAX, "ERR Invalid IDLETIME value, must be >= 0");
      if (!options.idle_s) return std::nullopt;
    } else if (same_name(args[at], "FREQ") && has_value && !options.idle_s) {
      options.frequency =
          option_value(context, ++at, UINT8_MAX, "ERR Invalid FREQ value, must be >= 0 and <= 255");
      if (!options.frequency) return std::nullopt;
    } else {
      context.reply.error(kSyntaxError);
      return std::nullopt;
    }
  }
  return options;
}

// Looks at a whole value before any of it is kept: Redis takes no empty collection and none in
// which something stands twice.
class ValueCheck final : public RdbVisitor {
 public:
  explicit ValueCheck(uint64_t text_bytes_max) : text_bytes_max_(text_bytes_max) {}

  bool passed() const { return good_ && parts_ > 0; }

  void type(ValueType type) override { type_ = type; }
  void string(std::string_view text) override { count(text); }
  void element(std::string_view text) override {
    type_ == ValueType::set ? name(text) : count(text);
  }
  void member(std::string_view text, double) override { name(text); }
  void field(std::string_view text, std::string_view value, uint64_t) override {
    name(text);
    count(value);
  }
  void stream(StreamValue&& value) override {
    ++parts_;
    for (const StreamGroup& group : value.groups) {
      good_ = good_ && group.name.size() <= coordinator::StreamRef::kGroupBytesMax;
    }
  }

 private:
  void count(std::string_view text) {
    ++parts_;
    if (text.size() > text_bytes_max_) good_ = false;
  }
  void name(std::string_view text) {
    count(text);
    if (good_ && !names_.emplace(text).second) good_ = false;
  }

  uint64_t text_bytes_max_;
  ValueType type_{};
  uint64_t parts_ = 0;
  bool good_ = true;
  boost::unordered_flat_set<std::string> names_;
};

bool is_restorable(CommandContext& context, const OpenPayload& payload) {
  RdbInput input(payload.value);
  const RdbEncoding encoding = encoding_in(payload.dialect, input.byte());
  ValueCheck check(static_cast<uint64_t>(context.engine.settings().bulk_bytes_max));
  if (input.ok()) read_value(input, encoding, check);
  return input.ok() && check.passed();
}

void set_access(CommandContext& context, const KeyRef& key, const RestoreOptions& options) {
  const storage::EvictionSettings& eviction = context.engine.store().settings().eviction;
  const uint64_t now_ms = context.now_ms();
  if (eviction.uses_lfu() && options.frequency) {
    // The minute, and the counter below it.
    const uint32_t minute = storage::initial_access(eviction, now_ms) & ~uint32_t{UINT8_MAX};
    key.entry->set_access(minute | static_cast<uint32_t>(*options.frequency));
  } else if (!eviction.uses_lfu() && options.idle_s) {
    constexpr int64_t kIdleMaxS = storage::Entry::kAccessMax / 2;  // so that it can still age
    const auto idle_s = static_cast<uint32_t>(std::min(*options.idle_s, kIdleMaxS));
    key.entry->set_access(storage::initial_access(eviction, now_ms) - idle_s);
  }
}

void restore(CommandContext& context, KeyRef old, const OpenPayload& payload, uint64_t expiry_ms,
             const RestoreOptions& options) {
  if (old.exists) context.space.remove(old);
  // A moment beyond what Redis can say is past there, too.
  const bool past = expiry_ms > INT64_MAX || (expiry_ms != 0 && expiry_ms <= context.due_ms());
  if (past) return;
  RdbInput input(payload.value);
  const RdbEncoding encoding = encoding_in(payload.dialect, input.byte());
  KeyFiller filler(context.space, context.keys[0], expiry_ms);
  read_value(input, encoding, filler);
  const KeyRef key = filler.finish();
  if (key.exists) set_access(context, key, options);
}

void dump_command(CommandContext& context) {
  const KeyRef key = read_key(context, 0);
  if (!key.exists) return context.reply.null();
  RdbOutput output;
  const RdbEncoding encoding = encoding_of(context.space, key);
  output.encoding(encoding);
  write_value(output, context.space, key, encoding);
  context.reply.bulk(seal_payload(output.take()));
}

// The key as it stands in an RDB file; EARLY: in one of version 9.
void dyn_dump_command(CommandContext& context) {
  const bool early = context.args.size() == 3 && same_name(context.args[2], "EARLY");
  if (context.args.size() > 2 && !early) return context.reply.error(kSyntaxError);
  const KeyRef key = context.open(0);  // no hit: clients have no part in it
  if (!key.exists) return context.reply.null();
  const RdbEncoding own = encoding_of(context.space, key);
  const RdbEncoding encoding = early ? early_encoding(own) : own;
  if (encoding != own) context.engine.outlets().note_details(context.keys[0]);
  RdbOutput output;
  begin_key(output, {.name = std::string(context.keys[0].name),
                     .encoding = encoding,
                     .expiry_ms = key.entry->expiry_ms()});
  write_value(output, context.space, key, encoding);
  context.reply.bulk(output.take());
}

void restore_command(CommandContext& context) {
  const auto options = restore_options(context);
  if (!options) return;
  const KeyRef old = context.open(0);
  if (old.exists && !options->replace) {
    return context.reply.error("BUSYKEY Target key name already exists.");
  }
  const auto ttl_ms = option_value(context, 2, INT64_MAX, "ERR Invalid TTL value, must be >= 0");
  if (!ttl_ms) return;
  const auto payload = open_payload(context.args[3]);
  if (!payload) return context.reply.error("ERR DUMP payload version or checksum are wrong");
  if (!is_restorable(context, *payload)) return context.reply.error("ERR Bad data format");
  const uint64_t from_ms = *ttl_ms == 0 || options->from_epoch ? 0 : context.now_ms();
  restore(context, old, *payload, from_ms + static_cast<uint64_t>(*ttl_ms), *options);
  context.reply.ok();
}

// ---- the table's entries

using command_flag::kAsking;
using command_flag::kDenyOom;
using command_flag::kReadonly;
using command_flag::kWrite;

constexpr CommandSpec kDumpGenericCommands[] = {
    CommandSpec("dump", 2, kReadonly, kKeyRead, &dump_command, "key", "2.6.0",
                "O(1) to access the key and additional O(N*M) to serialize it, where N is the "
                "number of Redis objects composing the value and M their average size. For small "
                "string values the time complexity is thus O(1)+O(1*M) where M is small, so simply "
                "O(1).",
                "Returns a serialized representation of the value stored at a key.",
                {.tips = kNondeterministicTips}),
    CommandSpec("restore", -4, kWrite | kDenyOom, kKeyOverwritten, &restore_command, kRestoreSyntax,
                "2.6.0", kRestoreComplexity,
                "Creates a key from the serialized representation of a value.",
                {.categories = acl_category::kKeyspace | acl_category::kDangerous,
                 .history = kRestoreHistory}),
};

constexpr CommandSpec kDumpServerCommands[] = {
    CommandSpec("restore-asking", -4, kWrite | kDenyOom | kAsking, kKeyOverwritten,
                &restore_command, kRestoreSyntax, "3.0.0", kRestoreComplexity,
                "An internal command for migrating keys in a cluster.",
                {.categories = acl_category::kKeyspace | acl_category::kDangerous,
                 .history = kRestoreHistory,
                 .doc_flags = doc_flag::kSyscmd}),
};

constexpr CommandSpec kDumpDynamoCommands[] = {
    CommandSpec("dyn.dump", -2, kReadonly, kKeyRead, &dyn_dump_command, "key EARLY?", "0.1.0",
                "O(N) where N is the number of elements",
                "Returns a key with its expiry and value as it stands in an RDB file."),
};

}  // namespace

void register_dump_commands(CommandTable& table) {
  table.add("generic", acl_category::kKeyspace, kDumpGenericCommands);
  table.add("server", 0, kDumpServerCommands);
  table.add("dynamo", 0, kDumpDynamoCommands);
}

}  // namespace quorate::redis
