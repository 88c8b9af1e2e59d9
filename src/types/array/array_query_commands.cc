// ARSCAN, ARGREP and AROP, which visit the values in a range of an array. Their cost depends on the
// number of those values, and not on the size of the range. They reply as Redis 8.8 does.
#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/rdb/rdb_array.h"

#include "types/array/array_arguments.h"
#include "types/array/array_filter.h"
#include "types/array/array_ref.h"
#include "types/array/array_type.h"
#include "types/command_parts.h"

namespace quorate::redis {
namespace {

void reply_array_item(ReplyWriter& reply, uint64_t index, std::string_view value) {
  reply.array(2);
  reply_unsigned(reply, index);
  reply.bulk(value);
}

void arscan_command(CommandContext& context) {
  const Args args = context.args;
  const auto span = array_span_argument(context, 2);
  if (!span) return;
  if (args.size() != 4 && args.size() != 6) return reply_wrong_arity(context);
  if (args.size() == 6 && !same_name(args[4], "LIMIT")) return context.reply.error(kSyntaxError);
  const auto limit = args.size() == 6 ? array_limit_argument(context, 5) : SIZE_MAX;
  if (!limit) return;
  const auto array = read_as<ArrayRef>(context);
  if (!array) return;
  size_t left = std::min(*limit, array->count(*span));
  context.reply.array(left);
  array->visit(*span, [&](uint64_t index, std::string_view value) {
    reply_array_item(context.reply, index, value);
    return --left > 0;
  });
}

// ---- ARGREP

struct ArrayGrepOptions {
  size_t limit = SIZE_MAX;
  bool with_values = false;
};

std::optional<uint64_t> array_bound_argument(CommandContext& context, size_t at) {
  if (context.args[at] == "-") return 0;
  if (context.args[at] == "+") return kArrayIndexMax;
  return array_index_argument(context, at);
}

// Adds the predicates to the filter and compiles it. Returns nothing after writing an error reply.
std::optional<ArrayGrepOptions> array_grep_options(CommandContext& context, ArrayFilter& filter) {
  constexpr std::string_view kKinds[] = {"EXACT", "MATCH", "GLOB", "RE"};
  const Args args = context.args;
  ArrayGrepOptions options;
  ArrayFilter::Options matching;
  for (size_t at = 4; at < args.size(); ++at) {
    const std::string_view word = args[at];
    const bool has_value = at + 1 < args.size();
    if (const auto kind = keyword_among<ArrayFilter::Kind>(word, kKinds); kind && has_value) {
      if (const auto added = filter.add(*kind, args[++at]); !added)
        return refuse(context, added.error());
    } else if (same_name(word, "LIMIT") && has_value) {
      const auto limit = array_limit_argument(context, ++at);
      if (!limit) return std::nullopt;
      options.limit = *limit;
    } else if (same_name(word, "AND") || same_name(word, "OR")) {
      matching.needs_all = same_name(word, "AND");
    } else if (same_name(word, "WITHVALUES")) {
      options.with_values = true;
    } else if (same_name(word, "NOCASE")) {
      matching.ignores_case = true;
    } else {
      return refuse(context, kSyntaxError);
    }
  }
  if (filter.empty()) return refuse(context, kSyntaxError);
  if (const auto compiled = filter.compile(matching); !compiled)
    return refuse(context, compiled.error());
  return options;
}

void argrep_command(CommandContext& context) {
  const auto first = array_bound_argument(context, 2);
  const auto last = first ? array_bound_argument(context, 3) : std::nullopt;
  if (!first || !last) return;
  ArrayFilter filter(context.env.loop().clock());
  const auto parsed = array_grep_options(context, filter);
  if (!parsed) return;
  const ArrayGrepOptions options = *parsed;
  const auto array = read_as<ArrayRef>(context);
  if (!array) return;
  ArraySpan span{*first, *last};
  const uint64_t highest = std::max<uint64_t>(array->length(), 1) - 1;
  if (context.args[2] == "+") span.first = highest;
  if (context.args[3] == "+") span.last = highest;
  std::vector<std::pair<uint64_t, std::string>> found;
  array->visit(span, [&](uint64_t index, std::string_view value) {
    if (filter.matches(value)) found.emplace_back(index, options.with_values ? value : "");
    return found.size() < options.limit && !filter.is_too_slow();
  });
  if (filter.is_too_slow()) {
    return context.reply.error("ERR the regular expression is too complex for this much data");
  }
  context.reply.array(found.size());
  for (const auto& [index, value] : found) {
    if (options.with_values) {
      reply_array_item(context.reply, index, value);
    } else {
      reply_unsigned(context.reply, index);
    }
  }
}

// ---- AROP

enum class ArrayOperation : uint8_t { sum, min, max, bit_and, bit_or, bit_xor, match, used };

std::optional<long double> array_number_in(std::string_view value) {
  constexpr size_t kDigitsMax = 18;
  int64_t natural = 0;
  size_t digits = 0;
  for (const char byte : value.substr(0, kDigitsMax)) {
    if (byte < '0' || byte > '9') break;
    natural = natural * 10 + (byte - '0');
    ++digits;
  }
  if (digits != 0 && digits == value.size()) return static_cast<long double>(natural);
  if (const auto integer = object::parse_integer(value)) return static_cast<long double>(*integer);
  if (const auto number = array_double_in(value)) return *number;
  return parse_float(value);
}

// A fraction is cut off, and a number outside the range of int64_t is ignored.
std::optional<uint64_t> array_bits_in(std::string_view value) {
  constexpr long double kEnd = 0x1p63L;
  if (const auto integer = object::parse_integer(value)) return static_cast<uint64_t>(*integer);
  const auto number = array_number_in(value);
  if (!number || *number >= kEnd || std::trunc(*number) < -kEnd) return std::nullopt;
  return static_cast<uint64_t>(static_cast<int64_t>(*number));
}

void reply_array_arithmetic(ReplyWriter& reply, const ArrayRef& array, ArraySpan span,
                            ArrayOperation operation) {
  std::optional<long double> result;
  array.visit(span, [&](uint64_t /*index*/, std::string_view value) {
    const auto number = array_number_in(value);
    if (!number) return true;
    if (!result) {
      result = number;
    } else if (operation == ArrayOperation::sum) {
      *result += *number;
    } else {
      result = operation == ArrayOperation::min ? std::min(*result, *number)
                                                : std::max(*result, *number);
    }
    return true;
  });
  if (!result) return reply.null();
  if (std::isnan(*result)) return reply.bulk("nan");
  constexpr int kDigits = 17;
  std::array<char, 32> text{};
  const auto written = std::to_chars(text.data(), text.data() + text.size(), *result,
                                     std::chars_format::general, kDigits);
  reply.bulk({text.data(), written.ptr});
}

void reply_array_bits(ReplyWriter& reply, const ArrayRef& array, ArraySpan span,
                      ArrayOperation operation) {
  std::optional<uint64_t> result;
  array.visit(span, [&](uint64_t /*index*/, std::string_view value) {
    const auto bits = array_bits_in(value);
    if (!bits) return true;
    if (!result) {
      result = bits;
    } else if (operation == ArrayOperation::bit_and) {
      *result &= *bits;
    } else if (operation == ArrayOperation::bit_or) {
      *result |= *bits;
    } else {
      *result ^= *bits;
    }
    return true;
  });
  reply.integer_or_null(result);
}

void arop_command(CommandContext& context) {
  constexpr std::string_view kNames[] = {"SUM", "MIN", "MAX", "AND", "OR", "XOR", "MATCH", "USED"};
  const Args args = context.args;
  const auto span = array_span_argument(context, 2);
  if (!span) return;
  const auto operation = keyword_among<ArrayOperation>(args[4], kNames);
  if (!operation) return context.reply.error("ERR unknown operation");
  if (*operation == ArrayOperation::match) {
    if (args.size() != 6) return context.reply.error("ERR MATCH requires a value argument");
  } else if (args.size() != 5) {
    return reply_wrong_arity(context);
  }
  const auto array = read_as<ArrayRef>(context);
  if (!array) return;
  if (*operation <= ArrayOperation::max) {
    return reply_array_arithmetic(context.reply, *array, *span, *operation);
  }
  if (*operation <= ArrayOperation::bit_xor) {
    return reply_array_bits(context.reply, *array, *span, *operation);
  }
  if (*operation == ArrayOperation::used) return reply_unsigned(context.reply, array->count(*span));
  int64_t equal = 0;
  array->visit(*span, [&](uint64_t /*index*/, std::string_view value) {
    if (value == args[5]) ++equal;
    return true;
  });
  context.reply.integer(equal);
}

// ---- the table's entries

constexpr std::string_view kArrayVisit = "O(log(N)+M) to visit M of an array's N values.";

constexpr CommandSpec kArrayQueryCommands[] = {
    CommandSpec("argrep", -6, command_flag::kReadonly, kKeyRead, &argrep_command,
                "key start end predicate<exact(EXACT string)|match(MATCH string)|"
                "glob(GLOB pattern)|re(RE pattern)>* "
                "options<AND|OR|LIMIT=limit:integer|WITHVALUES|NOCASE>?*",
                "8.8.0", kArrayVisit,
                "Finds the values in a range of an array that match strings or patterns."),
    CommandSpec("arop", -5, command_flag::kReadonly, kKeyRead, &arop_command,
                "key start:integer end:integer "
                "operation<SUM|MIN|MAX|AND|OR|XOR|match(MATCH value)|USED>",
                "8.8.0", kArrayVisit, "Reduces the values in a range of an array to one number."),
    CommandSpec("arscan", -4, command_flag::kReadonly, kKeyRead, &arscan_command,
                "key start:integer end:integer LIMIT=limit:integer?", "8.8.0", kArrayVisit,
                "Lists the values in a range of an array with their indexes, and skips gaps."),
};

}  // namespace

ConstList<CommandSpec> array_query_commands() { return kArrayQueryCommands; }

}  // namespace quorate::redis
