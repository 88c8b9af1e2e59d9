// The JSON commands on arrays.
#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/protocol/table/spec_parts.h"

#include "types/json/json_call.h"
#include "types/json/json_type.h"

namespace quorate::redis::json {
namespace {

// Like Call::reply_each(), for arrays.
template <class Reply>
void reply_each_array(Call& call, const Reply& reply) {
  call.reply_each(Kind::array, [&](const Node& node) {
    Container array(call.document(), node);
    reply(array);
  });
}

// A negative index counts from the end. The result is from 0 to array.size().
size_t clamped_index(int64_t index, const Container& array) {
  const int64_t size = std::ssize(array);
  return static_cast<size_t>(std::clamp<int64_t>(index < 0 ? index + size : index, 0, size));
}

void insert_values(CommandContext& context, std::optional<int64_t> index, Args texts) {
  Call call(context);
  std::vector<Value> values;
  for (const std::string_view text : texts) values.push_back(parse_argument(text));
  reply_each_array(call, [&](Container& array) {
    const int64_t size = std::ssize(array), at = index.value_or(size);
    if (at < -size || at > size) throw Refusal("ERR index out of bounds");
    call.editor().insert(array, clamped_index(at, array), values);
    context.reply.integer(size + std::ssize(values));
  });
}

void json_arrappend_command(CommandContext& context) {
  insert_values(context, std::nullopt, context.args.subspan(3));
}

void json_arrinsert_command(CommandContext& context) {
  insert_values(context, index_argument(context.args[3]), context.args.subspan(4));
}

void json_arrlen_command(CommandContext& context) {
  Call call(context);
  if (call.is_legacy() && !call.has_key()) return context.reply.null();
  reply_each_array(call, [&](const Container& array) { context.reply.integer(std::ssize(array)); });
}

// Unlike in a filter, an integer differs from a double here.
bool is_same_element(Document& document, const Node& wanted, const Node& element) {
  if (!document.equal(wanted, element)) return false;
  return wanted.kind() != Kind::number ||
         document.number(wanted).index() == document.number(element).index();
}

void json_arrindex_command(CommandContext& context) {
  const Args args = context.args;
  if (args.size() > 6) return reply_wrong_arity(context);
  // The index keeps the comparison with a large value from scanning it for each element.
  const auto wanted = boost::make_local_shared<Fragment>();
  wanted->scratch = StoredValue{.text = parse_argument(args[3]).text}.encode();
  wanted->value = StoredValue::decode(wanted->scratch);
  const Node value{wanted->value.text, wanted};
  const int64_t start = args.size() > 4 ? index_argument(args[4]) : 0;
  const int64_t stop = args.size() > 5 ? index_argument(args[5]) : 0;
  Call call(context);
  reply_each_array(call, [&](Container& array) {
    const size_t end = stop == 0 ? array.size() : clamped_index(stop, array);
    size_t index = std::min(clamped_index(start, array), array.size() - 1);
    while (index < end && !is_same_element(call.document(), value, array.element(index))) ++index;
    context.reply.integer(index < end ? static_cast<int64_t>(index) : -1);
  });
}

void json_arrpop_command(CommandContext& context) {
  const int64_t index = context.args.size() > 3 ? index_argument(context.args[3]) : -1;
  Call call(context);
  reply_each_array(call, [&](Container& array) {
    if (array.size() == 0) return context.reply.null();
    const Node element = array.element(std::min(clamped_index(index, array), array.size() - 1));
    std::string text;
    call.document().append_text(element, text);
    call.editor().remove(element);
    context.reply.bulk(text);
  });
}

void json_arrtrim_command(CommandContext& context) {
  const int64_t start = index_argument(context.args[3]), stop = index_argument(context.args[4]);
  Call call(context);
  reply_each_array(call, [&](Container& array) {
    const size_t begin = clamped_index(start, array);
    const size_t end = std::clamp(clamped_index(stop, array) + 1, begin, array.size());
    call.editor().trim(array, begin, end, call.matches().size() == 1);
    context.reply.integer(static_cast<int64_t>(end - begin));
  });
}

// ---- the table's entries

constexpr Bits kGrowsArray = command_flag::kWrite | command_flag::kDenyOom;

constexpr CommandSpec kJsonArrayCommands[] = {
    CommandSpec("json.arrappend", -4, kGrowsArray, kKeyModified, &handler<json_arrappend_command>,
                "key path value*", "1.0.0", kOverPath,
                "Extends each JSON array that a path selects with new elements."),
    CommandSpec("json.arrindex", -4, command_flag::kReadonly, kKeyRead,
                &handler<json_arrindex_command>,
                "key path value range(start:integer stop:integer?)?", "1.0.0", kOverValues,
                "Reports where a value first occurs in each selected JSON array."),
    CommandSpec("json.arrinsert", -5, kGrowsArray, kKeyModified, &handler<json_arrinsert_command>,
                "key path index:integer value*", "1.0.0", kOverPath,
                "Places new elements before a position in each selected JSON array."),
    CommandSpec("json.arrlen", -2, command_flag::kReadonly, kKeyRead, &handler<json_arrlen_command>,
                "key path?", "1.0.0", kOverPath,
                "Counts the elements of each selected JSON array."),
    CommandSpec("json.arrpop", -2, command_flag::kWrite, kKeyTaken, &handler<json_arrpop_command>,
                "key target(path index:integer?)?", "1.0.0", kOverPath,
                "Pops one element from each selected JSON array."),
    CommandSpec("json.arrtrim", 5, command_flag::kWrite, kKeyTaken, &handler<json_arrtrim_command>,
                "key path start:integer stop:integer", "1.0.0", kOverValues,
                "Keeps only the elements between two positions in each selected JSON array."),
};

}  // namespace

ConstList<CommandSpec> array_commands() { return kJsonArrayCommands; }

}  // namespace quorate::redis::json
