// The string commands. Source: Redis 7.2 t_string.c.
#include <algorithm>
#include <fmt/format.h>
#include <optional>
#include <string>

#include "quorate/engine/arguments.h"
#include "quorate/engine/index_range.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/reply_limit.h"
#include "quorate/engine/set_options.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/types/string/string_ref.h"

#include "types/command_parts.h"
#include "types/string/string_type.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;

void reply_value(CommandContext& context, const KeyRef& key) {
  if (!key.exists) return context.reply.null();
  if (key.entry->form() == storage::Form::raw && !key.entry->compressed()) [[likely]] {
    return context.reply.bulk(key.entry->payload());
  }
  std::string scratch;
  context.reply.bulk(context.space.text(key, scratch));
}

std::string value_digest(std::string_view value) {
  return fmt::format("{:016x}", XXH3_64bits(value.data(), value.size()));
}

// Returns whether the string passes the comparison, or nothing after writing an error reply.
std::optional<bool> passes(CommandContext& context, const KeyRef& key, ValueComparison comparison,
                           std::string_view expected) {
  if (!key.exists) return !comparison.equal;
  std::string scratch;
  const std::string_view value = context.space.text(key, scratch);
  if (!comparison.by_digest) return (value == expected) == comparison.equal;
  const std::string digest = value_digest(value);
  if (expected.size() == digest.size()) return same_name(expected, digest) == comparison.equal;
  return refuse(context, "ERR must be exactly 16 hexadecimal characters");
}

std::optional<bool> allows(CommandContext& context, const SetOptions& options, const KeyRef& key) {
  switch (options.condition) {
    case SetOptions::Condition::if_absent:
      return !key.exists;
    case SetOptions::Condition::if_present:
      return key.exists;
    case SetOptions::Condition::if_matching:
      return passes(context, key, options.comparison, context.args[options.match_argument]);
    case SetOptions::Condition::always:
      break;
  }
  return true;
}

// Returns 0 if the options have no time, and nothing after writing an error reply.
std::optional<uint64_t> expiry_option(CommandContext& context, const SetOptions& options) {
  if (options.time_argument == 0) return 0;
  return positive_expiry_argument(context, options.time_argument, options.time_form());
}

void set_with_options(CommandContext& context) {
  const auto options = parse_set_options(context.args);
  if (!options) return context.reply.error(kSyntaxError);
  auto expiry_ms = expiry_option(context, *options);
  if (!expiry_ms) return;
  KeyRef key = options->get ? read_key(context, 0) : context.open(0);
  const bool reads = options->get || options->condition == SetOptions::Condition::if_matching;
  if (reads && !is_of(context, key, storage::ElementType::string)) return;
  const auto allowed = allows(context, *options, key);
  if (!allowed) return;
  if (options->get) reply_value(context, key);
  if (*allowed) {
    if (options->expiry == SetOptions::Expiry::keep && key.exists) expiry_ms = key.expiry_ms();
    if (*expiry_ms == 0 || *expiry_ms > context.due_ms()) {
      context.space.put(key, context.args[2], *expiry_ms);
    } else if (key.exists) {
      context.space.remove(key);
      context.events.set_event("del");
    }
  }
  if (options->get) return;
  if (!*allowed) return context.reply.null();
  context.reply.ok();
}

// Whether a string may grow to this size. If not, it writes an error reply.
bool fits(CommandContext& context, uint64_t bytes) {
  if (bytes <= static_cast<uint64_t>(context.env.settings().bulk_bytes_max)) return true;
  context.reply.error(kStringTooLong);
  return false;
}

void remove_if_matching(CommandContext& context, KeyRef& key, ValueComparison comparison) {
  const auto removes = key.exists ? passes(context, key, comparison, context.args.back()) : false;
  if (!removes) return;
  if (*removes) context.space.remove(key);
  context.reply.integer(*removes ? 1 : 0);
}

void set_with_expiry(CommandContext& context, TimeForm form) {
  const auto expiry_ms = positive_expiry_argument(context, 2, form);
  if (!expiry_ms) return;
  KeyRef key = context.open(0);
  context.space.put(key, context.args[3], *expiry_ms);
  context.reply.ok();
}

void get_command(CommandContext& context) {
  if (const auto key = read_string(context, 0)) reply_value(context, *key);
}

void set_command(CommandContext& context) {
  if (context.args.size() != 3) return set_with_options(context);
  KeyRef key = context.open(0);
  context.space.put(key, context.args[2], 0);
  context.reply.ok();
}

void setnx_command(CommandContext& context) {
  KeyRef key = context.open(0);
  const bool absent = !key.exists;
  if (absent) context.space.put(key, context.args[2], 0);
  context.reply.integer(absent ? 1 : 0);
}

void setex_command(CommandContext& context) { set_with_expiry(context, kSecondsFromNow); }
void psetex_command(CommandContext& context) { set_with_expiry(context, kMillisecondsFromNow); }

void getset_command(CommandContext& context) {
  auto key = read_string(context, 0);
  if (!key) return;
  reply_value(context, *key);
  context.space.put(*key, context.args[2], 0);
}

void getdel_command(CommandContext& context) {
  auto key = read_string(context, 0);
  if (!key) return;
  reply_value(context, *key);
  if (key->exists) context.space.remove(*key);
}

void getex_command(CommandContext& context) {
  const auto options = parse_getex_options(context.args);
  if (!options) return context.reply.error(kSyntaxError);
  const auto found = read_string(context, 0);
  if (!found) return;
  KeyRef key = *found;
  if (!key.exists) return context.reply.null();
  if (options->time_argument == 0) {
    reply_value(context, key);
    const bool persist = options->expiry == SetOptions::Expiry::persist;
    if (persist && key.expiry_ms() != 0) context.space.set_expiry(key, 0);
    return;
  }
  const auto expiry_ms = expiry_option(context, *options);
  if (!expiry_ms) return;
  reply_value(context, key);
  if (*expiry_ms <= context.due_ms()) {
    context.space.remove(key);
  } else {
    context.space.set_expiry(key, *expiry_ms);
  }
}

void mget_command(CommandContext& context) {
  const auto is_string = [](const KeyRef& key) {
    return key.exists && key.type() == storage::ElementType::string;
  };
  const auto write = [&](size_t i) {
    const KeyRef key = read_key(context, i);
    if (is_string(key)) {
      reply_value(context, key);
    } else {
      context.reply.null();
    }
  };
  reply_bounded_array(context, context.keys.size(), write, [&](size_t i) -> size_t {
    const KeyRef key = context.space.open(context.keys[i], coordinator::KeySpace::Touch::no);
    std::string scratch;
    return is_string(key) ? context.space.text(key, scratch).size() : 0;
  });
}

void mset_command(CommandContext& context) {
  if (context.args.size() % 2 == 0) return reply_wrong_arity(context);
  for (size_t i = 0; i < context.keys.size(); ++i) {
    KeyRef key = context.open(i);
    context.space.put(key, context.args[2 * i + 2], 0);
  }
  context.reply.ok();
}

void msetnx_command(CommandContext& context) {
  if (context.args.size() % 2 == 0) return reply_wrong_arity(context);
  for (size_t i = 0; i < context.keys.size(); ++i) {
    if (context.open(i).exists) return context.reply.integer(0);
  }
  for (size_t i = 0; i < context.keys.size(); ++i) {
    const std::string_view value = context.args[2 * i + 2];
    if (context.is_away(i)) {
      context.then({"set", std::string(context.keys[i].name), std::string(value)});
      continue;
    }
    KeyRef key = context.open(i);
    context.space.put(key, value, 0);
  }
  context.reply.integer(1);
}

// MSETEX numkeys key value [key value …] [NX|XX] [EX … | KEEPTTL]
void msetex_command(CommandContext& context) {
  const Args args = context.args;
  const auto count = object::parse_integer(args[1]);
  if (!count || *count <= 0 || *count > INT32_MAX) {
    return context.reply.error("ERR invalid numkeys value");
  }
  const size_t options_begin = 2 + 2 * static_cast<size_t>(*count);
  if (args.size() < options_begin) {
    return context.reply.error("ERR wrong number of key-value pairs");
  }
  const auto options = parse_set_options(args, options_begin);
  using Condition = SetOptions::Condition;
  if (!options || options->get || options->condition == Condition::if_matching) {
    return context.reply.error(kSyntaxError);
  }
  const auto expiry_ms = expiry_option(context, *options);
  if (!expiry_ms) return;
  const bool keeps = options->expiry == SetOptions::Expiry::keep;
  for (size_t i = 0; i < context.keys.size() && options->condition != Condition::always; ++i) {
    const bool wanted = options->condition == Condition::if_present;
    if (context.open(i).exists != wanted) return context.reply.integer(0);
  }
  for (size_t i = 0; i < context.keys.size(); ++i) {
    const std::string_view value = args[2 * i + 3];
    if (context.is_away(i)) {
      std::vector<std::string> set{"set", std::string(context.keys[i].name), std::string(value)};
      if (keeps) set.emplace_back("KEEPTTL");
      if (*expiry_ms != 0) set.insert(set.end(), {"PXAT", std::to_string(*expiry_ms)});
      context.then(std::move(set));
      continue;
    }
    KeyRef key = context.open(i);
    context.space.put(key, value, keeps && key.exists ? key.expiry_ms() : *expiry_ms);
  }
  context.reply.integer(1);
}

void delex_command(CommandContext& context) {
  const Args args = context.args;
  if (args.size() == 2) {
    coordinator::KeyRef key = context.open(0);
    context.reply.integer(key.exists ? 1 : 0);
    if (key.exists) context.space.remove(key);
    return;
  }
  if (args.size() != 4) return reply_wrong_arity(context);
  KeyRef key = context.open(0);
  if (!key.exists) return context.reply.integer(0);
  if (key.type() != storage::ElementType::string) {
    return context.reply.error("ERR Key should be of string type if conditions are specified");
  }
  const auto comparison = ValueComparison::named(args[2]);
  if (comparison) return remove_if_matching(context, key, *comparison);
  context.reply.error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
}

void delifeq_command(CommandContext& context) {
  if (auto key = open_string(context, 0)) remove_if_matching(context, *key, {});
}

void digest_command(CommandContext& context) {
  const auto key = read_string(context, 0);
  if (!key) return;
  if (!key->exists) return context.reply.null();
  std::string scratch;
  context.reply.bulk(value_digest(context.space.text(*key, scratch)));
}

void getrange_command(CommandContext& context) {
  const auto first = integer_argument(context, 2);
  const auto last = first ? integer_argument(context, 3) : std::nullopt;
  if (!last) return;
  const auto string = read_as<StringRef>(context);
  if (!string) return;
  const IndexRange named{*first, *last};
  const IndexRange range = named.within(static_cast<int64_t>(string->size()));
  if (named.reversed_at_end() || range.empty()) return context.reply.bulk("");
  std::string scratch;
  context.reply.bulk(string->read(static_cast<uint64_t>(range.first),
                                  static_cast<uint64_t>(range.size()), scratch));
}

void setrange_command(CommandContext& context) {
  const std::string_view part = context.args[3];
  const auto offset = integer_argument(context, 2);
  if (!offset) return;
  if (*offset < 0) return context.reply.error("ERR offset is out of range");
  auto string = open_as<StringRef>(context);
  if (!string) return;
  const uint64_t size = string->size();
  if (part.empty()) return context.reply.integer(static_cast<int64_t>(size));
  const uint64_t end = static_cast<uint64_t>(*offset) + part.size();
  if (!fits(context, end)) return;
  string->write(static_cast<uint64_t>(*offset), part);
  context.reply.integer(static_cast<int64_t>(std::max(size, end)));
}

void append_command(CommandContext& context) {
  const std::string_view addition = context.args[2];
  auto string = open_as<StringRef>(context);
  if (!string) return;
  const uint64_t size = string->size();
  if (!fits(context, size + addition.size())) return;
  string->write(size, addition);
  context.reply.integer(static_cast<int64_t>(size + addition.size()));
}

void strlen_command(CommandContext& context) {
  const auto string = read_as<StringRef>(context);
  if (string) context.reply.integer(static_cast<int64_t>(string->size()));
}

// ---- the table's entries

// With GET, SET also returns the old value; a comparison reads it too.
Bits set_key_flags(Args args) {
  for (size_t at = 3; at < args.size(); ++at) {
    if (same_name(args[at], "GET") || ValueComparison::named(args[at]))
      return key_flag::kRw | key_flag::kAccess | key_flag::kUpdate;
  }
  return key_flag::kOw | key_flag::kUpdate;
}

// Without a condition it is DEL.
Bits delex_key_flags(Args args) {
  return args.size() == 2 ? key_flag::kRm | key_flag::kDelete
                          : key_flag::kRw | key_flag::kAccess | key_flag::kDelete;
}

constexpr KeySpec kDelexKeys[] = {
    {.flags = key_flag::kRw | key_flag::kDelete | key_flag::kVariableFlags},
};

constexpr KeySpec kDelifeqKeys[] = {
    {.flags = key_flag::kRm | key_flag::kAccess | key_flag::kDelete},
};

constexpr KeySpec kMsetnxKeys[] = {
    {.flags = key_flag::kOw | key_flag::kInsert, .last_key = -1, .key_step = 2},
};

constexpr KeySpec kGetexKeys[] = {
    {.flags = key_flag::kRw | key_flag::kAccess | key_flag::kUpdate,
     .notes = "Setting or removing the TTL counts as a write."},
};

constexpr std::string_view kMgetTips[] = {
    "request_policy:multi_shard",
};

constexpr std::string_view kMsetTips[] = {
    "request_policy:multi_shard",
    "response_policy:all_succeeded",
};

constexpr KeySpec kMsetexKeys[] = {
    {.flags = key_flag::kOw | key_flag::kUpdate, .find = KeySpec::Find::keynum, .key_step = 2}};

constexpr std::string_view kMsetnxTips[] = {
    "request_policy:multi_shard",
    "response_policy:agg_min",
};

constexpr KeySpec kSetKeys[] = {
    {.flags = key_flag::kRw | key_flag::kAccess | key_flag::kUpdate | key_flag::kVariableFlags,
     .notes = "`GET` and the comparisons read the old value."},
};

constexpr HistoryEntry kSetHistory[] = {
    {"2.6.12", "`EX` and `PX` set a TTL, and `NX` and `XX` make the write conditional."},
    {"6.0.0", "`KEEPTTL` preserves the key's TTL."},
    {"6.2.0", "`GET` returns the old value, and `EXAT` and `PXAT` take a Unix time."},
    {"7.0.0", "`GET` no longer conflicts with `NX`."},
    {"8.4.0",
     "The write can depend on the old value (`IFEQ`, `IFNE`) or its digest (`IFDEQ`, `IFDNE`)."},
};

constexpr std::string_view kGetrangeComplexity = "O(B) for B bytes in the reply.";

constexpr CommandSpec kStringCommands[] = {
    CommandSpec("append", 3, kWrite | kDenyOom | kFast | kConstantTime, kKeyAppended,
                &append_command, "key value", "2.0.0",
                "O(1) for a short suffix, since a long string is stored in pieces. The first "
                "partial write splits it, in linear time.",
                "Extends a string at its end and returns the new length."),
    CommandSpec("delex", -2, kWrite | kFast | kConstantTime, kDelexKeys, &delex_command,
                "key "
                "condition<IFEQ=ifeq-value|IFNE=ifne-value|IFDEQ=ifdeq-digest:integer|IFDNE=ifdne-"
                "digest:integer>?",
                "8.4.0", "O(1)",
                "Deletes a key, optionally only if its value or digest passes a comparison.",
                {.key_flags = &delex_key_flags}),
    CommandSpec("delifeq", 3, kWrite | kConstantTime, kDelifeqKeys, &delifeq_command, "key value",
                "9.0.0", "O(1)", "Performs an atomic compare-and-delete on a string."),
    CommandSpec("digest", 2, kReadonly | kFast, kKeyRead, &digest_command, "key", "8.4.0",
                "O(B) for a string of B bytes.",
                "Hashes a string into the digest that IFDEQ and IFDNE compare."),
    CommandSpec("get", 2, kReadonly | kFast | kConstantTime, kKeyRead, &get_command, "key", "1.0.0",
                "O(1)", "Reads a string, or replies with null for a missing key."),
    CommandSpec("getdel", 2, kWrite | kFast | kConstantTime, kKeyTaken, &getdel_command, "key",
                "6.2.0", "O(1)", "Reads a string and deletes its key in one step."),
    CommandSpec("getex", -2, kWrite | kFast | kConstantTime, kGetexKeys, &getex_command,
                "key "
                "expiration<EX=seconds:integer|PX=milliseconds:integer|EXAT=unix-time-seconds:unix-"
                "time|PXAT=unix-time-milliseconds:unix-time|PERSIST>?",
                "6.2.0", "O(1)", "Reads a string, and can set or remove its TTL."),
    CommandSpec("getrange", 4, kReadonly, kKeyRead, &getrange_command,
                "key start:integer end:integer", "2.4.0", kGetrangeComplexity,
                "Reads the bytes between two offsets of a string."),
    CommandSpec("getset", 3, kWrite | kDenyOom | kFast | kConstantTime, kKeyModified,
                &getset_command, "key value", "1.0.0", "O(1)",
                "Replaces a string and replies with the old one.",
                {.doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "6.2.0",
                 .replaced_by = "`SET key value GET`"}),
    CommandSpec("mget", -2, kReadonly | kFast, kKeysRead, &mget_command, "key*", "1.0.0",
                "O(K) for K keys.",
                "Reads several strings, with null for each key that holds none.",
                {.tips = kMgetTips, .per_key = "mget", .combine = Combine::array}),
    CommandSpec("mset", -3, kWrite | kDenyOom, kKeysOverwritten, &mset_command, "data(key value)*",
                "1.0.1", "O(K) for K keys.",
                "Writes several strings, replacing whatever their keys held.",
                {.tips = kMsetTips, .per_key = "set", .combine = Combine::ok}),
    CommandSpec("msetex", -4, kWrite | kDenyOom, kMsetexKeys, &msetex_command,
                "numkeys:integer data(key value)* condition<NX|XX>? "
                "expiration<EX=seconds:integer|PX=milliseconds:integer|EXAT=unix-time-seconds:unix-"
                "time|PXAT=unix-time-milliseconds:unix-time|KEEPTTL>?",
                "8.4.0", "O(K) for K keys.",
                "Writes several strings, and can give them all the same TTL.", {.tips = kMsetTips}),
    CommandSpec("msetnx", -3, kWrite | kDenyOom, kMsetnxKeys, &msetnx_command, "data(key value)*",
                "1.0.1", "O(K) for K keys.",
                "Writes several strings, or none if any of the keys exists.",
                {.tips = kMsetnxTips}),
    CommandSpec("psetex", 4, kWrite | kDenyOom | kConstantTime, kKeyOverwritten, &psetex_command,
                "key milliseconds:integer value", "2.6.0", "O(1)",
                "Writes a string with a TTL in milliseconds.",
                {.doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "2.6.12",
                 .replaced_by = "`SET key value PX milliseconds`"}),
    CommandSpec(
        "set", -3, kWrite | kDenyOom | kConstantTime, kSetKeys, &set_command,
        "key value condition<NX|XX|IFEQ=ifeq-value@8.4.0|IFNE=ifne-value@8.4.0|"
        "IFDEQ=ifdeq-digest:integer@8.4.0|IFDNE=ifdne-digest:integer@8.4.0>?@2.6.12 GET?@6.2.0 "
        "expiration<EX=seconds:integer@2.6.12|PX=milliseconds:integer@2.6.12|EXAT=unix-time-"
        "seconds:unix-time@6.2.0|PXAT=unix-time-milliseconds:unix-time@6.2.0|KEEPTTL@6.0.0>?",
        "1.0.0", "O(1)", "Writes a string to a key, with an optional condition and TTL.",
        {.key_flags = &set_key_flags, .history = kSetHistory}),
    CommandSpec("setex", 4, kWrite | kDenyOom | kConstantTime, kKeyOverwritten, &setex_command,
                "key seconds:integer value", "2.0.0", "O(1)",
                "Writes a string with a TTL in seconds.",
                {.doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "2.6.12",
                 .replaced_by = "`SET key value EX seconds`"}),
    CommandSpec("setnx", 3, kWrite | kDenyOom | kFast | kConstantTime, kKeyInserted, &setnx_command,
                "key value", "1.0.0", "O(1)", "Writes a string unless its key already exists.",
                {.doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "2.6.12",
                 .replaced_by = "`SET key value NX`"}),
    CommandSpec("setrange", 4, kWrite | kDenyOom | kConstantTime, kKeyRetimed, &setrange_command,
                "key offset:integer value", "2.2.0",
                "O(1) for a short value, since a long string is stored in pieces. The first "
                "partial write splits it, in linear time.",
                "Writes bytes into a string at an offset, filling any gap with zeros."),
    CommandSpec("strlen", 2, kReadonly | kFast | kConstantTime, kKeyExamined, &strlen_command,
                "key", "2.2.0", "O(1)", "Reports how many bytes a string has."),
    CommandSpec("substr", 4, kReadonly, kKeyRead, &getrange_command,
                "key start:integer end:integer", "1.0.0", kGetrangeComplexity,
                "Acts as GETRANGE, under that command's older name.",
                {.doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "2.0.0",
                 .replaced_by = "`GETRANGE`"}),
};

}  // namespace

ConstList<CommandSpec> string_commands() { return kStringCommands; }

}  // namespace quorate::redis
