// DUMP and RESTORE, and DYN.DUMP and DYN.RESTORE, which transfer large values in pieces. Source:
// Redis 7.2 cluster.c.
#include <optional>
#include <string>

#include "quorate/dispatch/transactions/key_lock.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/sketch_limit.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/psync/master/change_feeds.h"
#include "quorate/rdb/dump_payload.h"
#include "quorate/rdb/rdb_file.h"
#include "quorate/rdb/rdb_ops.h"
#include "quorate/rdb/rdb_reader.h"
#include "quorate/rdb/value_check.h"
#include "quorate/storage/table/eviction.h"
#include "quorate/storage/value/element_ranges.h"
#include "quorate/types/stream/stream_ref.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;

struct RestoreOptions {
  bool replace = false;
  bool from_epoch = false;
  std::optional<int64_t> idle_s, frequency;
};

// Parses an option's value, from 0 to `most`. Returns nothing after writing an error reply.
std::optional<int64_t> option_value(CommandContext& context, size_t at, int64_t most,
                                    std::string_view error) {
  const auto value = integer_argument(context, at);
  if (!value || (*value >= 0 && *value <= most)) return value;
  return refuse(context, error);
}

// Returns nothing after writing an error reply.
std::optional<RestoreOptions> restore_options(CommandContext& context, size_t first) {
  const Args args = context.args;
  RestoreOptions options;
  for (size_t at = first; at < args.size(); ++at) {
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
      return refuse(context, kSyntaxError);
    }
  }
  return options;
}

static_assert(ValueCheck::kGroupBytesMax == StreamRef::kGroupBytesMax);

constexpr std::string_view kBadDataFormat = "ERR Bad data format";

// Returns ValueCheck::names(), or the error reply.
std::expected<size_t, std::string_view> check_value(CommandContext& context,
                                                    const OpenPayload& payload) {
  RdbInput input(payload.value);
  const RdbEncoding encoding = encoding_in(payload.dialect, input.byte());
  const TypeOps* const type = type_with_encoding(context.env.commands().types(), encoding, input);
  if (type == nullptr) return std::unexpected(kBadDataFormat);
  ValueCheck check(context.env.commands().types(),
                   static_cast<uint64_t>(context.env.settings().bulk_bytes_max),
                   ValueCheck::Duplicates::refused);
  if (input.ok()) read_value(input, encoding, check);
  if (!input.ok() || check.is_empty() || !check.refusal().empty())
    return std::unexpected(kBadDataFormat);
  if (check.sketch_bytes() > kSketchBytesMax)
    return std::unexpected("ERR the filter or sketch exceeds 512 MiB");
  return check.names();
}

void set_access(CommandContext& context, const KeyRef& key, const RestoreOptions& options) {
  const storage::EvictionSettings& eviction = context.env.store().core().eviction(context.db);
  const uint64_t now_ms = context.now_ms();
  if (eviction.uses_lfu() && options.frequency) {
    // The high bits hold the minute, and the low byte the counter.
    const uint32_t minute = storage::initial_access(eviction, now_ms) & ~uint32_t{UINT8_MAX};
    key.entry->set_access(minute | static_cast<uint32_t>(*options.frequency));
  } else if (!eviction.uses_lfu() && options.idle_s) {
    const auto idle_s = static_cast<uint64_t>(*options.idle_s);
    key.entry->set_access(storage::access_after_idling(eviction, idle_s, now_ms));
  }
}

// A time that overflows int64_t counts as past, as it does in Redis.
bool is_past_expiry(const CommandContext& context, uint64_t expiry_ms) {
  return expiry_ms > INT64_MAX || (expiry_ms != 0 && expiry_ms <= context.due_ms());
}

void fill_key(CommandContext& context, const OpenPayload& payload, uint64_t expiry_ms,
              const RestoreOptions& options) {
  RdbInput input(payload.value);
  const RdbEncoding encoding = encoding_in(payload.dialect, input.byte());
  const TypeOps* const type = type_with_encoding(context.env.commands().types(), encoding, input);
  if (type == nullptr) return;  // check_value() has refused it.
  const KeyRef key =
      read_into_key(type->rdb, input, encoding, context.space, context.keys[0], expiry_ms);
  if (key.exists) set_access(context, key, options);
}

void dump_command(CommandContext& context) {
  const KeyRef key = read_key(context, 0);
  if (!key.exists || is_empty_array(context.space, key)) return context.reply.null();
  RdbOutput output;
  const RdbOps& rdb = type_ops_of(context, key).rdb;
  const RdbEncoding encoding = rdb.encoding(context.space, key);
  output.encoding(encoding);
  rdb.write(output, context.space, key, encoding);
  context.reply.bulk(seal_payload(output.take()));
}

// ---- DYN.DUMP

struct DumpOptions {
  bool early = false, small = false;
  std::optional<std::string_view> cursor;
};

std::optional<DumpOptions> dump_options(Args args) {
  DumpOptions options;
  size_t at = 2;
  options.early = at < args.size() && same_name(args[at], "EARLY");
  if (options.early) ++at;
  options.small = at + 1 == args.size() && same_name(args[at], "SMALL");
  if (at + 2 == args.size() && same_name(args[at], "FROM")) options.cursor = args[at + 1];
  if (at != args.size() && !options.small && !options.cursor) return std::nullopt;
  return options;
}

// The reply has four parts: the key's header (only if the cursor is empty), the number of items,
// their bytes, and the next cursor, which is empty after the last piece. A cursor consists of the
// encoding and the bound at which the piece begins.
void dump_piece(CommandContext& context, const KeyRef& key, RdbEncoding encoding,
                std::string_view cursor) {
  RdbOutput head, body;
  storage::ElementRange range;
  if (cursor.empty()) {
    write_piece_head(head, key.key.name, encoding, key.expiry_ms());
  } else {
    const auto begun = static_cast<RdbEncoding>(cursor.front());
    if (type_of(begun) != type_of(encoding)) return context.reply.error("ERR invalid cursor");
    encoding = begun;
    range.from = cursor.substr(1);
  }
  const TypeOps& type = type_ops_of(context, key);
  const storage::Collection& elements = context.space.elements(key);
  const auto cut = storage::measure(elements.tree(), range, 2 * piece_bytes(context.env)).cut;
  range.until = cut.value_or("");
  RdbPiece piece(context.space, type);
  storage::visit_range(elements.tree(), range, [&](const storage::ElementView& element) {
    if (!elements.is_shown(element)) return;
    if (piece.is_metadata(element)) return piece.add_metadata(element);
    piece.add(element);
  });
  const uint64_t items = piece.write(body, encoding, cursor.empty());
  if (!cut) type.rdb.write_tail(body, context.space, key, encoding, 0);
  context.reply.array(4);
  context.reply.bulk(head.take());
  context.reply.integer(static_cast<int64_t>(items));
  context.reply.bulk(body.take());
  context.reply.bulk(cut ? static_cast<char>(encoding) + *cut : std::string());
}

// Returns the key as it is encoded in an RDB file. EARLY selects RDB version 9. With SMALL, the
// reply for a large collection is an integer instead: the version of a list or stream, and
// otherwise 0. FROM returns one piece of a collection.
void dyn_dump_command(CommandContext& context) {
  const auto options = dump_options(context.args);
  if (!options) return context.reply.error(kSyntaxError);
  const KeyRef key = context.open(0);  // This internal read is not counted as a keyspace hit.
  if (!key.exists || is_empty_array(context.space, key)) return context.reply.null();
  const TypeOps& type = type_ops_of(context, key);
  if (options->cursor && !is_divisible(type.rdb.rdb9_encoding)) return context.reply.null();
  const bool in_pieces =
      options->cursor || (options->small && is_dumped_in_pieces(context.space, key));
  const RdbEncoding own = in_pieces ? type.rdb.encoding_of_pieces(context.space, key)
                                    : type.rdb.encoding(context.space, key);
  const RdbEncoding encoding = options->early ? type.rdb.rdb9_encoding : own;
  if (options->cursor) return dump_piece(context, key, encoding, *options->cursor);
  if (encoding != own) engine_of(context).change_feeds().note_details(context.keys[0]);
  if (in_pieces) {
    return context.reply.integer(
        type.ordered ? static_cast<int64_t>(context.space.version(key) >> 1) : 0);
  }
  RdbOutput output;
  begin_key(
      output,
      {.name = std::string(key.key.name), .encoding = encoding, .expiry_ms = key.expiry_ms()});
  type.rdb.write(output, context.space, key, encoding);
  context.reply.bulk(output.take());
}

// ---- RESTORE and DYN.RESTORE

struct RestoreValue {
  OpenPayload payload{};
  uint64_t expiry_ms = 0;
  size_t names = 0;  // ValueCheck::names()
};

// Returns nothing after writing an error reply.
std::optional<RestoreValue> value_to_restore(CommandContext& context,
                                             const RestoreOptions& options) {
  const auto ttl_ms = option_value(context, 2, INT64_MAX, "ERR Invalid TTL value, must be >= 0");
  if (!ttl_ms) return std::nullopt;
  const auto payload = open_payload(context.args[3]);
  constexpr std::string_view kBadSeal = "ERR DUMP payload version or checksum are wrong";
  const auto names = payload ? check_value(context, *payload) : std::unexpected(kBadSeal);
  if (!names) {
    return refuse(context, names.error());
  }
  const uint64_t from_ms = *ttl_ms == 0 || options.from_epoch ? 0 : context.now_ms();
  return RestoreValue{*payload, from_ms + static_cast<uint64_t>(*ttl_ms), *names};
}

void restore_key(CommandContext& context, size_t first_option) {
  const auto options = restore_options(context, first_option);
  if (!options) return;
  KeyRef old = context.open(0);
  if (old.exists && !options->replace) {
    return context.reply.error("BUSYKEY Target key name already exists.");
  }
  const auto value = value_to_restore(context, *options);
  if (!value) return;
  if (old.exists) context.space.remove(old);
  if (!is_past_expiry(context, value->expiry_ms)) {
    fill_key(context, value->payload, value->expiry_ms, *options);
  }
  context.reply.ok();
}

void restore_command(CommandContext& context) { restore_key(context, 4); }

void add_piece(CommandContext& context, const RestoreOptions& options) {
  const auto value = value_to_restore(context, options);
  if (!value) return;
  const RdbEncoding encoding =
      encoding_in(value->payload.dialect, static_cast<uint8_t>(value->payload.value.front()));
  // All fields of the earlier pieces may have expired.
  const bool expiring = encoding == RdbEncoding::hash_expiring;
  KeyRef key = context.open(0);
  if (!key.exists && !expiring) {
    return context.reply.error("ERR the key was removed before its last piece");
  }
  if (!is_divisible(encoding) ||
      (key.exists && type_of(encoding) != type_ops_of(context, key).rdb.value_type)) {
    return context.reply.error(kBadDataFormat);
  }
  if (is_past_expiry(context, value->expiry_ms)) {
    if (key.exists) context.space.remove(key);
    return context.reply.ok();
  }
  const size_t before = key.exists ? context.space.size(key) : 0;
  fill_key(context, value->payload, value->expiry_ms, options);
  key = context.open(0);
  const bool repeats = !expiring && key.exists && context.space.size(key) < before + value->names;
  if (repeats) {
    context.reply.error(kBadDataFormat);
  } else {
    context.reply.ok();
  }
}

// The session holds a lock on the key from the first piece to the last (piece_restore.h).
void dyn_restore_command(CommandContext& context) {
  constexpr size_t kFirstOption = 5;
  const std::string_view position = context.args[4];
  if (same_name(position, "FIRST")) return restore_key(context, kFirstOption);
  if (!same_name(position, "NEXT") && !same_name(position, "LAST")) {
    return context.reply.error(kSyntaxError);
  }
  if (const auto options = restore_options(context, kFirstOption)) add_piece(context, *options);
}

// ---- the table's entries

constexpr CommandSpec kDumpGenericCommands[] = {
    CommandSpec("dump", 2, kReadonly | kConstantTime, kKeyRead, &dump_command, "key", "2.6.0",
                "O(1) lookup, plus O(N) to encode a value of N bytes",
                "Encodes a key's value as a payload for RESTORE.", {.tips = kNondeterministicTips}),
    CommandSpec("restore", -4, kWrite | kDenyOom, kKeyOverwritten, &restore_command, kRestoreSyntax,
                "2.6.0", kRestoreComplexity, "Decodes a DUMP payload and stores it under a key.",
                {.categories = acl_category::kKeyspace | acl_category::kDangerous,
                 .history = kRestoreHistory,
                 .restores = true}),
};

constexpr CommandSpec kDumpServerCommands[] = {
    CommandSpec("restore-asking", -4, kWrite | kDenyOom | kAsking, kKeyOverwritten,
                &restore_command, kRestoreSyntax, "3.0.0", kRestoreComplexity,
                "Acts as ASKING followed by RESTORE.",
                {.categories = acl_category::kKeyspace | acl_category::kDangerous,
                 .history = kRestoreHistory,
                 .doc_flags = doc_flag::kSyscmd,
                 .restores = true}),
};

constexpr CommandSpec kDumpDynamoCommands[] = {
    CommandSpec("dyn.dump", -2, kReadonly, kKeyRead, &dyn_dump_command,
                "key EARLY? part<SMALL|FROM=cursor>?", "0.1.0", "O(N) for N elements",
                "Returns a key with its expiry and value as it stands in an RDB file."),
    CommandSpec(
        "dyn.restore", -5, kWrite | kDenyOom | kNoMulti | kNoScript, kKeyOverwritten,
        &dyn_restore_command,
        "key ttl:integer serialized-value position<FIRST|NEXT|LAST> REPLACE? ABSTTL? "
        "IDLETIME=seconds:integer? FREQ=frequency:integer?",
        "0.12.1", "O(N) for N elements in the piece",
        "Restores a collection in pieces. The key is locked from the first to the last.",
        {.categories = acl_category::kKeyspace | acl_category::kDangerous, .restores = true}),
};

}  // namespace

void register_dump_commands(CommandTable& table) {
  table.add(command_group::kGeneric, acl_category::kKeyspace, kDumpGenericCommands);
  table.add(command_group::kServer, 0, kDumpServerCommands);
  table.add(command_group::kDynamo, 0, kDumpDynamoCommands);
}

}  // namespace quorate::redis
