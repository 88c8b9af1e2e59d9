// The array commands that change an array or read it by index. They reply, and check their
// arguments in the same order, as Redis 8.8 does.
#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/reply_limit.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"

#include "types/array/array_arguments.h"
#include "types/array/array_ref.h"
#include "types/array/array_type.h"

namespace quorate::redis {
namespace {

using ArrayIndexes = boost::container::small_vector<uint64_t, 16>;

// Parses every `step`-th argument after the key. Returns false after writing an error reply.
bool parse_array_indexes(CommandContext& context, size_t step, ArrayIndexes& indexes) {
  for (size_t at = 2; at < context.args.size(); at += step) {
    const auto index = array_index_argument(context, at);
    if (!index) return false;
    indexes.push_back(*index);
  }
  return true;
}

// Whether `count` consecutive indexes from `first` on exist.
bool fits_into_array(uint64_t first, size_t count) { return count <= kArrayIndexMax + 1 - first; }

// ---- changes

void arset_command(CommandContext& context) {
  auto index = array_index_argument(context, 2);
  if (!index) return;
  const Args values = context.args.subspan(3);
  if (!fits_into_array(*index, values.size())) {
    return context.reply.error("ERR array index overflow");
  }
  auto array = open_as<ArrayRef>(context);
  if (!array) return;
  int64_t added = 0;
  for (const std::string_view value : values) added += array->set((*index)++, value) ? 1 : 0;
  context.reply.integer(added);
}

void armset_command(CommandContext& context) {
  if (context.args.size() % 2 != 0) return reply_wrong_arity(context);
  ArrayIndexes indexes;
  if (!parse_array_indexes(context, 2, indexes)) return;
  auto array = open_as<ArrayRef>(context);
  if (!array) return;
  int64_t added = 0;
  for (size_t i = 0; i < indexes.size(); ++i) {
    added += array->set(indexes[i], context.args[3 + 2 * i]) ? 1 : 0;
  }
  context.reply.integer(added);
}

void ardel_command(CommandContext& context) {
  ArrayIndexes indexes;
  if (!parse_array_indexes(context, 1, indexes)) return;
  auto array = open_as<ArrayRef>(context);
  if (!array) return;
  size_t removed = 0;
  for (const uint64_t index : indexes) removed += array->erase(index);
  reply_unsigned(context.reply, removed);
}

void ardelrange_command(CommandContext& context) {
  if (context.args.size() % 2 != 0) return reply_wrong_arity(context);
  ArrayIndexes ends;
  if (!parse_array_indexes(context, 1, ends)) return;
  auto array = open_as<ArrayRef>(context);
  if (!array) return;
  size_t removed = 0;
  for (size_t i = 0; i < ends.size(); i += 2) {
    removed += array->erase(ArraySpan{ends[i], ends[i + 1]});
  }
  reply_unsigned(context.reply, removed);
}

void arseek_command(CommandContext& context) {
  const auto cursor = array_index_argument(context, 2, kArrayIndexMax + 1);
  if (!cursor) return;
  auto array = open_as<ArrayRef>(context);
  if (!array) return;
  if (!array->exists()) return context.reply.integer(0);
  array->set_cursor(*cursor);
  context.reply.integer(1);
}

void arinsert_command(CommandContext& context) {
  auto array = open_as<ArrayRef>(context);
  if (!array) return;
  const Args values = context.args.subspan(2);
  uint64_t cursor = array->cursor();
  if (!fits_into_array(cursor, values.size())) {
    return context.reply.error("ERR insert index overflow");
  }
  for (const std::string_view value : values) array->set(cursor++, value);
  array->set_cursor(cursor);
  reply_unsigned(context.reply, cursor - 1);
}

// Copies the newest values of a ring to the indexes from 0 on, oldest first, and returns their
// number. It takes at most `most`, and none that are older than a gap. REQUIRES: length > 0.
size_t unwind_ring(ArrayRef& array, uint64_t length, uint64_t most) {
  const uint64_t cursor = array.cursor();
  uint64_t expected = cursor == 0 ? length - 1 : (cursor - 1) % length;
  most = std::min(most, length);
  std::vector<std::string> newest;
  const auto take = [&](uint64_t index, std::string_view value) {
    if (index != expected || newest.size() == most) return false;
    newest.emplace_back(value);
    expected = index == 0 ? length - 1 : index - 1;
    return true;
  };
  array.visit({expected, 0}, take);
  array.visit({length - 1, 0}, take);
  std::string scratch;
  for (size_t index = 0; index < newest.size(); ++index) {
    const std::string& value = newest[newest.size() - 1 - index];
    if (array.at(index, scratch) != value) array.set(index, value);
  }
  return newest.size();
}

void arring_command(CommandContext& context) {
  const auto given = integer_argument(context, 2, "ERR invalid size");
  if (!given) return;
  if (*given <= 0) return context.reply.error("ERR size must be positive");
  auto array = open_as<ArrayRef>(context);
  if (!array) return;
  const auto size = static_cast<uint64_t>(*given);
  const Args values = context.args.subspan(3);
  const uint64_t length = array->length();
  uint64_t cursor = array->cursor();
  // The size is not stored. The ring has grown if it has wrapped around before reaching this size.
  const bool is_resized = length > size || (length < size && cursor != 0 && cursor < length);
  if (is_resized) cursor = unwind_ring(*array, length, size);
  const uint64_t filled = std::min(size, cursor + values.size());
  for (const std::string_view value : values) {
    cursor %= size;
    array->set(cursor++, value);
  }
  array->set_cursor(cursor);
  // The rest is removed last, so that the key never becomes empty and loses its expiry.
  if (is_resized) array->erase(ArraySpan{.first = filled});
  reply_unsigned(context.reply, cursor - 1);
}

// ---- reads

void reply_array_value(ReplyWriter& reply, const ArrayRef& array, uint64_t index) {
  std::string scratch;
  reply.bulk_or_null(array.at(index, scratch));
}

// Writes one reply for each index of the span.
void reply_array_span(ReplyWriter& reply, const ArrayRef& array, ArraySpan span) {
  uint64_t written = 0;
  const auto fill_until = [&](uint64_t position) {
    for (; written < position; ++written) reply.null();
  };
  array.visit(span, [&](uint64_t index, std::string_view value) {
    fill_until(span.descends() ? span.first - index : index - span.first);
    reply.bulk(value);
    ++written;
    return true;
  });
  fill_until(span.size());
}

void arget_command(CommandContext& context) {
  const auto array = read_as<ArrayRef>(context);
  if (!array) return;
  if (const auto index = array_index_argument(context, 2)) {
    reply_array_value(context.reply, *array, *index);
  }
}

void armget_command(CommandContext& context) {
  const auto found = read_as<ArrayRef>(context);
  if (!found) return;
  ArrayIndexes indexes;
  if (!parse_array_indexes(context, 1, indexes)) return;
  const ArrayRef& array = *found;
  std::string scratch;
  reply_bounded_array(
      context, indexes.size(),
      [&](size_t i) { reply_array_value(context.reply, array, indexes[i]); },
      [&](size_t i) { return array.at(indexes[i], scratch).value_or("").size(); });
}

void argetrange_command(CommandContext& context) {
  constexpr uint64_t kIndexesMax = 1'000'000;
  const auto span = array_span_argument(context, 2);
  if (!span) return;
  const auto array = read_as<ArrayRef>(context);
  if (!array) return;
  if (span->size() > kIndexesMax) {
    return context.reply.error("ERR range exceeds maximum of 1000000 items");
  }
  context.reply.array(span->size());
  reply_array_span(context.reply, *array, *span);
}

// The items are the indexes before the cursor, and then those before the end of the array.
void arlastitems_command(CommandContext& context) {
  const Args args = context.args;
  const auto wanted = integer_argument(context, 2, "ERR invalid COUNT");
  if (!wanted) return;
  if (*wanted <= 0) return context.reply.array(0);
  if (args.size() > 4) return reply_wrong_arity(context);
  const bool newest_first = args.size() == 4;
  if (newest_first && !same_name(args[3], "REV")) return context.reply.error(kSyntaxError);
  const auto found = read_as<ArrayRef>(context);
  if (!found) return;
  const ArrayRef& array = *found;
  const uint64_t count = std::min<uint64_t>(static_cast<uint64_t>(*wanted), array.count());
  const uint64_t length = array.length();
  const uint64_t cursor = array.cursor();
  const uint64_t unwrapped = std::min(count, cursor);
  const auto reply_before = [&](uint64_t end, uint64_t items) {
    if (items == 0) return;
    const uint64_t low = end - items, high = end - 1;
    reply_array_span(context.reply, array,
                     newest_first ? ArraySpan{high, low} : ArraySpan{low, high});
  };
  context.reply.array(count);
  if (newest_first) reply_before(cursor, unwrapped);
  reply_before(length, count - unwrapped);
  if (!newest_first) reply_before(cursor, unwrapped);
}

void arcount_command(CommandContext& context) {
  if (const auto array = read_as<ArrayRef>(context)) reply_unsigned(context.reply, array->count());
}

void arlen_command(CommandContext& context) {
  if (const auto array = read_as<ArrayRef>(context)) reply_unsigned(context.reply, array->length());
}

void arnext_command(CommandContext& context) {
  const auto array = read_as<ArrayRef>(context);
  if (!array) return;
  const uint64_t cursor = array->cursor();
  if (cursor > kArrayIndexMax) return context.reply.null();
  reply_unsigned(context.reply, cursor);
}

// Clients expect the fields that describe Redis's slices. Quorate has no slices, so they are 0.
void arinfo_command(CommandContext& context) {
  const Args args = context.args;
  const bool is_full = args.size() == 3 && same_name(args[2], "FULL");
  if (args.size() > 2 && !is_full) return context.reply.error(kSyntaxError);
  const auto array = read_as<ArrayRef>(context);
  if (!array) return;
  if (!array->exists()) return context.reply.error("ERR no such key");
  ReplyWriter& reply = context.reply;
  const auto field = [&](std::string_view name, uint64_t number) {
    reply.bulk(name);
    reply_unsigned(reply, number);
  };
  const uint64_t cursor = array->cursor();
  reply.map(is_full ? 12 : 7);
  field("count", array->count());
  field("len", array->length());
  field("next-insert-index", cursor > kArrayIndexMax ? 0 : cursor);
  for (const char* name : {"slices", "directory-size", "super-dir-entries", "slice-size"}) {
    field(name, 0);
  }
  if (!is_full) return;
  for (const char* name : {"dense-slices", "sparse-slices"}) field(name, 0);
  for (const char* name : {"avg-dense-size", "avg-dense-fill", "avg-sparse-size"}) {
    reply.bulk(name);
    reply.double_(0);
  }
}

// ---- the table's entries

constexpr Bits kArrayRead = command_flag::kReadonly;
constexpr Bits kArrayWrite = command_flag::kWrite;
constexpr Bits kArrayGrowth = command_flag::kWrite | command_flag::kDenyOom;
constexpr Bits kArrayFast = command_flag::kFast | command_flag::kConstantTime;

constexpr std::string_view kArrayLookup =
    "O(1) after a search of O(log(N)) in an array of N values.";
constexpr std::string_view kArrayLookups =
    "O(1) per index, after a search of O(log(N)) in an array of N values.";

constexpr CommandSpec kArrayCommands[] = {
    CommandSpec("arcount", 2, kArrayRead | kArrayFast, kKeyRead, &arcount_command, "key", "8.8.0",
                kArrayLookup, "Counts the indexes of an array that have a value."),
    CommandSpec("ardel", -3, kArrayWrite | kArrayFast, kKeyDeletedFrom, &ardel_command,
                "key index:integer*", "8.8.0", kArrayLookups,
                "Empties the given indexes of an array, without moving other values."),
    CommandSpec("ardelrange", -4, kArrayWrite, kKeyDeletedFrom, &ardelrange_command,
                "key range(start:integer end:integer)*", "8.8.0",
                "O(log(N)+M) for each range that has M of an array's N values.",
                "Empties all indexes of an array between pairs of bounds."),
    CommandSpec("arget", 3, kArrayRead | kArrayFast, kKeyRead, &arget_command, "key index:integer",
                "8.8.0", kArrayLookup, "Reads one index of an array."),
    CommandSpec("argetrange", 4, kArrayRead, kKeyRead, &argetrange_command,
                "key start:integer end:integer", "8.8.0",
                "O(log(N)+M) for M indexes of an array of N values.",
                "Reads every index of an array between two bounds, with null for an empty one."),
    CommandSpec("arinfo", -2, kArrayRead | command_flag::kConstantTime, kKeyRead, &arinfo_command,
                "key FULL?", "8.8.0", kArrayLookup, "Reports an array's count, length and cursor."),
    CommandSpec("arinsert", -3, kArrayGrowth | kArrayFast | command_flag::kHandsOnWork, kKeyUpdated,
                &arinsert_command, "key value*", "8.8.0", kArrayLookups,
                "Writes values at an array's cursor, and advances it."),
    CommandSpec("arlastitems", -3, kArrayRead, kKeyRead, &arlastitems_command,
                "key count:integer REV?", "8.8.0",
                "O(log(N)+M) for M indexes of an array of N values.",
                "Reads the indexes that precede an array's cursor, wrapping around at 0."),
    CommandSpec("arlen", 2, kArrayRead | kArrayFast, kKeyRead, &arlen_command, "key", "8.8.0",
                kArrayLookup, "Reports the index that follows an array's last value."),
    CommandSpec("armget", -3, kArrayRead | kArrayFast, kKeyRead, &armget_command,
                "key index:integer*", "8.8.0", kArrayLookups, "Reads several indexes of an array."),
    CommandSpec("armset", -4, kArrayGrowth | kArrayFast, kKeyUpdated, &armset_command,
                "key data(index:integer value)*", "8.8.0", kArrayLookups,
                "Writes each value to its own index of an array."),
    CommandSpec("arnext", 2, kArrayRead | kArrayFast, kKeyRead, &arnext_command, "key", "8.8.0",
                kArrayLookup, "Reports where an array's cursor stands."),
    CommandSpec("arring", -4, kArrayGrowth | command_flag::kHandsOnWork, kKeyUpdated,
                &arring_command, "key size:integer value*", "8.8.0",
                "O(M*log(N)) to write M values, or O(N*log(N)) if a ring of N changes its size.",
                "Acts as ARINSERT, but returns to index 0 at the given size."),
    CommandSpec("arseek", 3, kArrayWrite | kArrayFast, kKeyUpdated, &arseek_command,
                "key index:integer", "8.8.0", kArrayLookup, "Moves an array's cursor."),
    CommandSpec("arset", -4, kArrayGrowth | kArrayFast, kKeyUpdated, &arset_command,
                "key index:integer value*", "8.8.0", kArrayLookups,
                "Writes values to an index of an array and to those that follow it."),
};

}  // namespace

ConstList<CommandSpec> array_commands() { return kArrayCommands; }

}  // namespace quorate::redis
