// The hash commands. Source: Redis 7.2 t_hash.c; for the expiry of fields and for HGETEX,
// HSETEX and HGETDEL, the replies of Redis 8.8.
#include <algorithm>
#include <cmath>
#include <optional>
#include <string>

#include "quorate/dispatch/notifications/key_events.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/reply_limit.h"
#include "quorate/engine/set_options.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/types/hash/hash_ref.h"

#include "types/command_parts.h"
#include "types/hash/hash_type.h"
#include "types/named_elements.h"

namespace quorate::redis {
namespace {

void reply_field(CommandContext& context, HashRef& hash, std::string_view field) {
  std::string scratch;
  context.reply.bulk_or_null(hash.get(field, scratch));
}

enum class Parts : uint8_t { fields = 1, values = 2, both = 3 };

void reply_all(CommandContext& context, Parts parts) {
  const auto hash = read_as<HashRef>(context);
  if (!hash) return;
  ReplyWriter& reply = context.reply;
  size_t live = hash->size();
  const bool some_expire = hash->exists() && hash->elements().next_expiry_ms() <= context.due_ms();
  if (some_expire) {
    live = 0;
    hash->visit([&](std::string_view, std::string_view, uint64_t) { return ++live != 0; });
  }
  if (parts == Parts::both) {
    reply.map(live);
  } else {
    reply.array(live);
  }
  hash->visit([&](std::string_view field, std::string_view value, uint64_t) {
    if (parts != Parts::values) reply.bulk(field);
    if (parts != Parts::fields) reply.bulk(value);
    return true;
  });
}

// Runs HSET or HMSET. Returns the number of new fields, or nothing after writing an error reply.
std::optional<int64_t> set_pairs(CommandContext& context) {
  if (context.args.size() % 2 != 0) {
    reply_wrong_arity(context);
    return std::nullopt;
  }
  auto hash = open_as<HashRef>(context);
  if (!hash) return std::nullopt;
  int64_t fresh = 0;
  for (size_t i = 2; i < context.args.size(); i += 2) {
    fresh += hash->set(context.args[i], context.args[i + 1]) ? 1 : 0;
  }
  return fresh;
}

// ---- FIELDS numfields field [field …]

constexpr std::string_view kFieldsMissing = "ERR missing FIELDS argument";
constexpr std::string_view kFieldsRepeated = "ERR FIELDS keyword specified multiple times";

std::string unknown_field_option(std::string_view word) {
  word = word.substr(0, word.find('\0'));
  return "ERR unknown argument: " + std::string(word.substr(0, word.find_last_not_of("\r\n") + 1));
}

// Parses the FIELDS clause of a command without options. Returns nothing after writing an error
// reply.
std::optional<Args> fields_argument(CommandContext& context) {
  if (!same_name(context.args[2], "FIELDS")) {
    return refuse(context, "ERR Mandatory argument FIELDS is missing or not at the right position");
  }
  const int64_t count = object::parse_integer(context.args[3]).value_or(0);
  if (count < 1) return refuse(context, "ERR Number of fields must be a positive integer");
  const Args fields = context.args.subspan(4);
  if (fields.size() == static_cast<size_t>(count)) return fields;
  return refuse(context, "ERR The `numfields` parameter must match the number of arguments");
}

// The same for a clause at `at` that options may follow, in which each field has `width` arguments.
std::optional<Args> fields_among_options(CommandContext& context, size_t at, size_t width,
                                         std::string_view bad_count) {
  if (at + 1 == context.args.size()) return refuse(context, wrong_arity_text(context.spec));
  const int64_t count = object::parse_integer(context.args[at + 1]).value_or(0);
  if (count < 1 || count > INT32_MAX) return refuse(context, bad_count);
  const Args rest = context.args.subspan(at + 2);
  const size_t words = static_cast<size_t>(count) * width;
  if (words > rest.size()) return refuse(context, "ERR wrong number of arguments");
  return rest.first(words);
}

// Replies with an array, calling reply_one(field) for each element.
template <class ReplyOne>
void reply_each(CommandContext& context, Args fields, ReplyOne&& reply_one) {
  context.reply.array(fields.size());
  for (const std::string_view field : fields) reply_one(field);
}

// ---- expiry of fields

constexpr int64_t kNoField = -2, kNoFieldExpiry = -1;
constexpr int64_t kFieldExpiryMaxMs = (int64_t{1} << 46) - 1;

// Parses an expiry time. Returns nothing after writing an error reply.
std::optional<uint64_t> field_expiry_argument(CommandContext& context, size_t at, TimeForm form) {
  const auto number = integer_argument(context, at);
  if (!number) return std::nullopt;
  if (*number < 0) return refuse(context, "ERR invalid expire time, must be >= 0");
  const int64_t unit = form.unit == TimeForm::Unit::seconds ? 1000 : 1;
  const int64_t base =
      form.from == TimeForm::From::now ? static_cast<int64_t>(context.now_ms()) : 0;
  if (*number > (kFieldExpiryMaxMs - base) / unit) {
    reply_invalid_expire_time(context);
    return std::nullopt;
  }
  return static_cast<uint64_t>(std::max<int64_t>(*number * unit + base, 1));  // 0 means never.
}

// Whether NX, XX, GT or LT allows a field that expires at `before` (0: never) to expire at `after`.
bool condition_allows(std::string_view condition, uint64_t before, uint64_t after) {
  if (same_name(condition, "NX")) return before == 0;
  if (same_name(condition, "XX")) return before != 0;
  if (same_name(condition, "GT")) return before != 0 && after > before;
  if (same_name(condition, "LT")) return before == 0 || after < before;
  return true;
}

// Sets the field's expiry, or clears it for 0. If the time is past, it removes the field and
// returns true.
bool expire_at(CommandContext& context, HashRef& hash, std::string_view field, uint64_t expiry_ms) {
  const bool past = expiry_ms != 0 && expiry_ms <= context.due_ms();
  if (past) {
    static_cast<void>(hash.remove(field));
  } else {
    hash.set_expiry(field, expiry_ms);
  }
  return past;
}

bool is_one_of(std::string_view word, std::initializer_list<std::string_view> options) {
  return std::ranges::any_of(options, [word](auto option) { return same_name(word, option); });
}

std::string_view field_expiry_event(const CommandContext& context, uint64_t expiry_ms) {
  if (expiry_ms == 0) return "hpersist";
  return expiry_ms <= context.due_ms() ? "hdel" : "hexpire";
}

void expire_fields(CommandContext& context, TimeForm form) {
  auto hash = open_as<HashRef>(context);
  if (!hash) return;
  const auto expiry_ms = field_expiry_argument(context, 2, form);
  if (!expiry_ms) return;
  std::string_view condition;
  bool conflicting = false;
  std::optional<Args> fields;
  for (size_t at = 3; at < context.args.size(); ++at) {
    const std::string_view word = context.args[at];
    if (is_one_of(word, {"NX", "XX", "GT", "LT"})) {
      conflicting = conflicting || (!condition.empty() && !same_name(word, condition));
      condition = word;
      continue;
    }
    if (!same_name(word, "FIELDS")) return context.reply.error(unknown_field_option(word));
    if (fields) return context.reply.error(kFieldsRepeated);
    if (at + 2 >= context.args.size()) {
      return context.reply.error("ERR FIELDS requires at least numfields and one field argument");
    }
    fields =
        fields_among_options(context, at, 1, "ERR Parameter `numFields` should be greater than 0");
    if (!fields) return;
    at += 1 + fields->size();
  }
  if (!fields) return context.reply.error(kFieldsMissing);
  if (conflicting) return context.reply.error("ERR Multiple condition flags specified");
  reply_each(context, *fields, [&](std::string_view field) {
    const auto before = hash->expiry_ms(field);
    if (!before) return context.reply.integer(kNoField);
    if (!condition_allows(condition, *before, *expiry_ms)) return context.reply.integer(0);
    context.reply.integer(expire_at(context, *hash, field, *expiry_ms) ? 2 : 1);
  });
  context.events.set_event(field_expiry_event(context, *expiry_ms));
}

void reply_field_expiries(CommandContext& context, TimeForm form) {
  auto hash = read_as<HashRef>(context);
  if (!hash) return;
  const auto fields = fields_argument(context);
  if (!fields) return;
  reply_each(context, *fields, [&](std::string_view field) {
    const auto expiry_ms = hash->expiry_ms(field);
    if (!expiry_ms) return context.reply.integer(kNoField);
    if (*expiry_ms == 0) return context.reply.integer(kNoFieldExpiry);
    const uint64_t ms =
        *expiry_ms - (form.from == TimeForm::From::now ? context.now_ms() : uint64_t{0});
    const bool seconds = form.unit == TimeForm::Unit::seconds;
    context.reply.integer(static_cast<int64_t>(seconds ? (ms + 999) / 1000 : ms));
  });
}

// The arguments of HGETEX and HSETEX.
struct FieldOptions {
  std::optional<uint64_t> expiry_ms;  // 0: PERSIST
  bool keep_expiry = false;
  std::optional<bool> fields_must_exist, key_must_exist;  // FXX or FNX, and XX or NX
  Args fields;
};

enum class FieldCommand : uint8_t { get, set };

// Returns nothing after writing an error reply.
std::optional<FieldOptions> field_options(CommandContext& context, FieldCommand command) {
  FieldOptions options;
  const Args args = context.args;
  const bool sets = command == FieldCommand::set;
  const std::string_view timeless = sets ? "KEEPTTL" : "PERSIST";
  for (size_t at = 2; at < args.size(); ++at) {
    const std::string_view word = args[at];
    const auto form = time_form_named(word);
    if ((form || same_name(word, timeless)) && (options.expiry_ms || options.keep_expiry)) {
      return refuse(context, "ERR Only one of EX, PX, EXAT, PXAT or " + std::string(timeless) +
                                 " arguments can be specified");
    }
    if (same_name(word, "FIELDS")) {
      if (!options.fields.empty()) return refuse(context, kFieldsRepeated);
      const auto fields =
          fields_among_options(context, at, sets ? 2 : 1, "ERR invalid number of fields");
      if (!fields) return std::nullopt;
      options.fields = *fields;
      at += 1 + fields->size();
    } else if (sets && is_one_of(word, {"FNX", "FXX"})) {
      if (options.fields_must_exist) {
        return refuse(context, "ERR Only one of FXX or FNX arguments can be specified");
      }
      options.fields_must_exist = same_name(word, "FXX");
    } else if (sets && !options.key_must_exist && is_one_of(word, {"NX", "XX"})) {
      options.key_must_exist = same_name(word, "XX");
    } else if (same_name(word, timeless)) {
      options.keep_expiry = sets;
      if (!sets) options.expiry_ms = 0;
    } else if (form) {
      if (++at == args.size()) return refuse(context, "ERR missing expire time");
      options.expiry_ms = field_expiry_argument(context, at, *form);
      if (!options.expiry_ms) return std::nullopt;
    } else {
      return refuse(context, unknown_field_option(word));
    }
  }
  if (options.fields.empty()) return refuse(context, kFieldsMissing);
  return options;
}

void hget_command(CommandContext& context) {
  if (auto hash = read_as<HashRef>(context)) reply_field(context, *hash, context.args[2]);
}

void hmget_command(CommandContext& context) {
  auto hash = read_as<HashRef>(context);
  if (!hash) return;
  const Args fields = context.args.subspan(2);
  const auto write = [&](size_t i) { reply_field(context, *hash, fields[i]); };
  reply_bounded_array(context, fields.size(), write, [&](size_t i) {
    std::string scratch;
    return hash->get(fields[i], scratch).value_or("").size();
  });
}

void hexists_command(CommandContext& context) {
  if (auto hash = read_as<HashRef>(context))
    context.reply.integer(hash->has(context.args[2]) ? 1 : 0);
}

void hstrlen_command(CommandContext& context) {
  auto hash = read_as<HashRef>(context);
  if (!hash) return;
  std::string scratch;
  const auto value = hash->get(context.args[2], scratch);
  context.reply.integer(static_cast<int64_t>(value ? value->size() : 0));
}

void hlen_command(CommandContext& context) {
  if (const auto hash = read_as<HashRef>(context)) {
    context.reply.integer(static_cast<int64_t>(hash->live_size()));
  }
}

void hgetall_command(CommandContext& context) { reply_all(context, Parts::both); }
void hkeys_command(CommandContext& context) { reply_all(context, Parts::fields); }
void hvals_command(CommandContext& context) { reply_all(context, Parts::values); }

void hset_command(CommandContext& context) {
  if (const auto fresh = set_pairs(context)) context.reply.integer(*fresh);
}

void hmset_command(CommandContext& context) {
  if (set_pairs(context)) context.reply.ok();
}

void hsetnx_command(CommandContext& context) {
  auto hash = open_as<HashRef>(context);
  if (!hash) return;
  const bool absent = !hash->has(context.args[2]);
  if (absent) hash->set(context.args[2], context.args[3]);
  context.reply.integer(absent ? 1 : 0);
}

void hincrby_command(CommandContext& context) {
  const auto amount = integer_argument(context, 3);
  if (!amount) return;
  auto hash = open_as<HashRef>(context);
  if (!hash) return;
  const auto sum = hash->increment(context.args[2], *amount);
  if (sum) return context.reply.integer(*sum);
  const bool overflow = sum.error() == object::CounterError::overflow;
  context.reply.error(overflow ? kWouldOverflow : "ERR hash value is not an integer");
}

void hincrbyfloat_command(CommandContext& context) {
  const auto amount = parse_float(context.args[3]);
  if (!amount) return context.reply.error(kNotAFloat);
  if (std::isinf(*amount)) return context.reply.error("ERR value is NaN or Infinity");
  auto hash = open_as<HashRef>(context);
  if (!hash) return;
  std::string scratch;
  const auto text = hash->get(context.args[2], scratch);
  const auto before = text ? parse_float(*text) : std::optional(0.0L);
  if (!before) return context.reply.error("ERR hash value is not a float");
  const long double sum = *before + *amount;
  if (!std::isfinite(sum)) {
    return context.reply.error("ERR increment would produce NaN or Infinity");
  }
  const std::string after = float_text(sum);
  hash->set_sum(context.args[2], after);
  context.reply.bulk(after);
}

void hrandfield_command(CommandContext& context) { reply_random(context, kHashElements); }

void hscan_command(CommandContext& context) { reply_scan(context, kHashElements); }

void hexpire_command(CommandContext& context) { expire_fields(context, kSecondsFromNow); }
void hpexpire_command(CommandContext& context) { expire_fields(context, kMillisecondsFromNow); }
void hexpireat_command(CommandContext& context) { expire_fields(context, kUnixSeconds); }
void hpexpireat_command(CommandContext& context) { expire_fields(context, kUnixMilliseconds); }

void httl_command(CommandContext& context) { reply_field_expiries(context, kSecondsFromNow); }
void hpttl_command(CommandContext& context) { reply_field_expiries(context, kMillisecondsFromNow); }
void hexpiretime_command(CommandContext& context) { reply_field_expiries(context, kUnixSeconds); }
void hpexpiretime_command(CommandContext& context) {
  reply_field_expiries(context, kUnixMilliseconds);
}

void hpersist_command(CommandContext& context) {
  auto hash = open_as<HashRef>(context);
  if (!hash) return;
  const auto fields = fields_argument(context);
  if (!fields) return;
  reply_each(context, *fields, [&](std::string_view field) {
    const auto expiry_ms = hash->expiry_ms(field);
    const bool expires = expiry_ms && *expiry_ms != 0;
    if (expires) hash->set_expiry(field, 0);
    context.reply.integer(expires ? 1 : expiry_ms ? kNoFieldExpiry : kNoField);
  });
}

void hgetdel_command(CommandContext& context) {
  auto hash = read_as<HashRef>(context);
  if (!hash) return;
  const auto fields = fields_argument(context);
  if (!fields) return;
  reply_each(context, *fields, [&](std::string_view field) {
    reply_field(context, *hash, field);
    hash->remove(field);
  });
}

bool exceeds_reply_limit(const CommandContext& context, HashRef& hash, Args fields) {
  if (fields.size() == 1) return false;
  std::string scratch;
  size_t bytes = 0;
  return std::ranges::any_of(fields, [&](std::string_view field) {
    bytes += hash.get(field, scratch).value_or("").size();
    return bytes > reply_bytes_max(context.env);
  });
}

void hgetex_command(CommandContext& context) {
  auto hash = read_as<HashRef>(context);
  if (!hash) return;
  const auto options = field_options(context, FieldCommand::get);
  if (!options) return;
  if (exceeds_reply_limit(context, *hash, options->fields))
    return context.reply.error(kReplyTooLarge);
  reply_each(context, options->fields, [&](std::string_view field) {
    reply_field(context, *hash, field);
    const auto before = hash->expiry_ms(field);
    const auto& after = options->expiry_ms;
    if (before && after && *before != *after) expire_at(context, *hash, field, *after);
  });
  context.events.set_event(field_expiry_event(context, options->expiry_ms.value_or(0)));
}

void hsetex_command(CommandContext& context) {
  const auto options = field_options(context, FieldCommand::set);
  if (!options) return;
  const Args fields = options->fields;
  auto hash = open_as<HashRef>(context);
  if (!hash) return;
  if (options->key_must_exist == !hash->exists()) return context.reply.integer(0);
  for (size_t i = 0; i < fields.size() && options->fields_must_exist; i += 2) {
    if (hash->has(fields[i]) != *options->fields_must_exist) return context.reply.integer(0);
  }
  for (size_t i = 0; i < fields.size(); i += 2) {
    const std::string_view field = fields[i];
    const uint64_t expiry_ms =
        options->keep_expiry ? hash->expiry_ms(field).value_or(0) : options->expiry_ms.value_or(0);
    // As in Redis, a field is set even if its deadline has passed, which the events show.
    const bool is_due = expiry_ms != 0 && expiry_ms <= context.due_ms();
    hash->set(field, fields[i + 1], is_due ? 0 : expiry_ms);
    if (!is_due) continue;
    hash->remove(field);
    context.events.add_field(field);
  }
  if (options->expiry_ms) context.events.also(field_expiry_event(context, *options->expiry_ms));
  context.reply.integer(1);
}

// ---- the table's entries

constexpr KeySpec kKeyFilled[] = {{.flags = key_flag::kRw | key_flag::kInsert}};

constexpr HistoryEntry kHdelHistory[] = {{"2.4.0", "One call can erase several fields."}};

constexpr HistoryEntry kHsetHistory[] = {{"4.0.0", "One call can write several fields."}};

constexpr CommandSpec kHashCommands[] = {
    CommandSpec("hdel", -3, kWrite | kFast | kNamesElement, kKeyDeletedFrom,
                &remove_command<HashRef>, "key field*", "2.0.0",
                "O(F) B+ tree deletions for F given fields.",
                "Erases fields of a hash and returns how many existed.", {.history = kHdelHistory}),
    CommandSpec("hexists", 3, kReadonly | kFast | kConstantTime | kNamesElement, kKeyExamined,
                &hexists_command, "key field", "2.0.0", "O(1)", "Tests a hash for one field."),
    CommandSpec(
        "hexpire", -6, kWrite | kDenyOom | kFast, kKeyRetimed, &hexpire_command,
        "key seconds:integer condition<NX|XX|GT|LT>? FIELDS=fields(numfields:integer field*)",
        "7.4.0", "O(F) B+ tree operations for F given fields.",
        "Gives hash fields a TTL in seconds."),
    CommandSpec("hexpireat", -6, kWrite | kDenyOom | kFast, kKeyRetimed, &hexpireat_command,
                "key unix-time-seconds:unix-time condition<NX|XX|GT|LT>? "
                "FIELDS=fields(numfields:integer field*)",
                "7.4.0", "O(F) B+ tree operations for F given fields.",
                "Schedules hash fields to expire at a Unix time in seconds."),
    CommandSpec("hexpiretime", -5, kReadonly | kFast, kKeyRead, &hexpiretime_command,
                "key FIELDS=fields(numfields:integer field*)", "7.4.0",
                "O(F) B+ tree operations for F given fields.",
                "Reports when each given hash field expires, in Unix seconds."),
    CommandSpec("hget", 3, kReadonly | kFast | kConstantTime | kNamesElement, kKeyRead,
                &hget_command, "key field", "2.0.0", "O(1)",
                "Reads one hash field, or replies with null if it is missing."),
    CommandSpec("hgetall", 2, kReadonly, kKeyRead, &hgetall_command, "key", "2.0.0",
                "O(N) for a hash of N fields.", "Reads a whole hash as field-value pairs.",
                {.tips = kNondeterministicOrderTips}),
    CommandSpec("hgetdel", -5, kWrite | kFast, kKeyTaken, &hgetdel_command,
                "key FIELDS=fields(numfields:integer field*)", "8.0.0",
                "O(F) B+ tree operations for F given fields.",
                "Reads hash fields and erases them in one step."),
    CommandSpec(
        "hgetex", -5, kWrite | kFast, kKeyModified, &hgetex_command,
        "key "
        "expiration<EX=seconds:integer|PX=milliseconds:integer|EXAT=unix-time-seconds:unix-time|"
        "PXAT=unix-time-milliseconds:unix-time|PERSIST>? FIELDS=fields(numfields:integer field*)",
        "8.0.0", "O(F) B+ tree operations for F given fields.",
        "Reads hash fields, and can set or remove their TTLs."),
    CommandSpec("hincrby", 4, kWrite | kDenyOom | kFast | kConstantTime | kNamesElement,
                kKeyModified, &hincrby_command, "key field increment:integer", "2.0.0", "O(1)",
                "Adds an integer to a hash field, treating a missing field as 0."),
    CommandSpec("hincrbyfloat", 4, kWrite | kDenyOom | kFast | kConstantTime | kNamesElement,
                kKeyModified, &hincrbyfloat_command, "key field increment:double", "2.6.0", "O(1)",
                "Adds a floating-point amount to a hash field, treating a missing field as 0."),
    CommandSpec("hkeys", 2, kReadonly, kKeyRead, &hkeys_command, "key", "2.0.0",
                "O(N) for a hash of N fields.", "Lists a hash's field names.",
                {.tips = kNondeterministicOrderTips, .on_leader = true}),
    CommandSpec("hlen", 2, kReadonly | kFast | kConstantTime, kKeyExamined, &hlen_command, "key",
                "2.0.0", "O(1)", "Counts a hash's fields."),
    CommandSpec("hmget", -3, kReadonly | kFast | kNamesElement, kKeyRead, &hmget_command,
                "key field*", "2.0.0", "O(F) B+ tree operations for F given fields.",
                "Reads the given hash fields, with null for each missing one."),
    CommandSpec(
        "hmset", -4, kWrite | kDenyOom | kFast | kNamesElement, kKeyUpdated, &hmset_command,
        "key data(field value)*", "2.0.0", "O(F) B+ tree operations for F given fields.",
        "Writes hash fields as HSET does, but replies with OK.",
        {.doc_flags = doc_flag::kDeprecated, .deprecated_since = "4.0.0", .replaced_by = "`HSET`"}),
    CommandSpec("hpersist", -5, kWrite | kFast, kKeyRetimed, &hpersist_command,
                "key FIELDS=fields(numfields:integer field*)", "7.4.0",
                "O(F) B+ tree operations for F given fields.",
                "Clears the TTLs of hash fields, so that they no longer expire."),
    CommandSpec(
        "hpexpire", -6, kWrite | kDenyOom | kFast, kKeyRetimed, &hpexpire_command,
        "key milliseconds:integer condition<NX|XX|GT|LT>? FIELDS=fields(numfields:integer field*)",
        "7.4.0", "O(F) B+ tree operations for F given fields.",
        "Gives hash fields a TTL in milliseconds."),
    CommandSpec("hpexpireat", -6, kWrite | kDenyOom | kFast, kKeyRetimed, &hpexpireat_command,
                "key unix-time-milliseconds:unix-time condition<NX|XX|GT|LT>? "
                "FIELDS=fields(numfields:integer field*)",
                "7.4.0", "O(F) B+ tree operations for F given fields.",
                "Schedules hash fields to expire at a Unix time in milliseconds."),
    CommandSpec("hpexpiretime", -5, kReadonly | kFast, kKeyRead, &hpexpiretime_command,
                "key FIELDS=fields(numfields:integer field*)", "7.4.0",
                "O(F) B+ tree operations for F given fields.",
                "Reports when each given hash field expires, in Unix milliseconds."),
    CommandSpec("hpttl", -5, kReadonly | kFast, kKeyRead, &hpttl_command,
                "key FIELDS=fields(numfields:integer field*)", "7.4.0",
                "O(F) B+ tree operations for F given fields.",
                "Reports how many milliseconds each given hash field has left to live.",
                {.tips = kNondeterministicTips}),
    CommandSpec("hrandfield", -2, kReadonly, kKeyRead, &hrandfield_command,
                "key options(count:integer WITHVALUES?)?", "6.2.0",
                "O(M) lookups for a sample of M fields.",
                "Samples a hash at random, allowing repeats if the count is negative.",
                {.tips = kNondeterministicTips}),
    CommandSpec("hscan", -3, kReadonly | kConstantTime, kKeyRead, &hscan_command,
                "key cursor:integer MATCH=pattern:pattern? COUNT=count:integer? NOVALUES?", "2.8.0",
                "O(1) per call at a fixed COUNT, so a full scan of N fields takes O(N).",
                "Returns the next page of a hash's contents and a cursor to continue from.",
                {.tips = kNondeterministicTips, .on_leader = true}),
    CommandSpec("hset", -4, kWrite | kDenyOom | kFast | kConstantTime | kNamesElement, kKeyUpdated,
                &hset_command, "key data(field value)*", "2.0.0",
                "O(1) B+ tree operations per field.",
                "Writes hash fields and returns how many were new.", {.history = kHsetHistory}),
    CommandSpec("hsetex", -6, kWrite | kDenyOom | kFast, kKeyUpdated, &hsetex_command,
                "key key-condition<NX|XX>? condition<FNX|FXX>? "
                "expiration<EX=seconds:integer|PX=milliseconds:integer|EXAT=unix-time-seconds:unix-"
                "time|PXAT=unix-time-milliseconds:unix-time|KEEPTTL>? "
                "FIELDS=fields(numfields:integer data(field value)*)",
                "8.0.0", "O(F) B+ tree operations for F given fields.",
                "Writes hash fields, with an optional condition and TTL."),
    CommandSpec("hsetnx", 4, kWrite | kDenyOom | kFast | kConstantTime | kNamesElement, kKeyFilled,
                &hsetnx_command, "key field value", "2.0.0", "O(1)",
                "Writes a hash field unless it already exists."),
    CommandSpec("hstrlen", 3, kReadonly | kFast | kConstantTime | kNamesElement, kKeyExamined,
                &hstrlen_command, "key field", "3.2.0", "O(1)",
                "Reports how many bytes a hash field's value has."),
    CommandSpec("httl", -5, kReadonly | kFast, kKeyRead, &httl_command,
                "key FIELDS=fields(numfields:integer field*)", "7.4.0",
                "O(F) B+ tree operations for F given fields.",
                "Reports how many seconds each given hash field has left to live.",
                {.tips = kNondeterministicTips}),
    CommandSpec("hvals", 2, kReadonly, kKeyRead, &hvals_command, "key", "2.0.0",
                "O(N) for a hash of N fields.", "Lists a hash's values without their field names.",
                {.tips = kNondeterministicOrderTips, .on_leader = true}),
};

}  // namespace

ConstList<CommandSpec> hash_commands() { return kHashCommands; }

}  // namespace quorate::redis
