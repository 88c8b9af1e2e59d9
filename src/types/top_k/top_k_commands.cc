// The TOPK.* commands. Their errors begin with "TopK:", as in Redis.
#include <algorithm>
#include <functional>
#include <span>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/protocol/table/spec_parts.h"

#include "types/sketch_type.h"
#include "types/top_k/top_k_ref.h"
#include "types/top_k/top_k_type.h"

namespace quorate::redis {
namespace {

// Makes a command handler of a function that works on the existing sketch of the command's key.
template <void (&Run)(CommandContext&, TopKRef&)>
void with_top_k(CommandContext& context) {
  const coordinator::KeyRef key = context.spec.may_write() ? context.open(0) : read_key(context, 0);
  if (!is_of(context, key, TopKRef::kType)) return;
  TopKRef sketch(context.space, key);
  if (!sketch.exists()) return context.reply.error("TopK: key does not exist");
  Run(context, sketch);
}

void topk_reserve_command(CommandContext& context) {
  const Args args = context.args;
  if (args.size() != 3 && args.size() != 6) return reply_wrong_arity(context);
  const coordinator::KeyRef key = context.open(0);
  if (key.exists) return context.reply.error("TopK: key already exists");
  const auto positive = [args](size_t at) {
    return static_cast<uint64_t>(std::max<int64_t>(object::parse_integer(args[at]).value_or(0), 0));
  };
  TopKShape shape{positive(2)};
  if (args.size() == 6) {
    shape.width = positive(3);
    shape.depth = positive(4);
    shape.decay =
        static_cast<double>(std::clamp<long double>(parse_float(args[5]).value_or(0), 0, 2));
  }
  if (shape.k == 0) return context.reply.error("TopK: invalid k");
  if (shape.width == 0) return context.reply.error("TopK: invalid width");
  if (shape.depth == 0) return context.reply.error("TopK: invalid depth");
  if (shape.decay == 0 || shape.decay > 1)
    return context.reply.error("TopK: invalid decay value. must be '<= 1' & '> 0'");
  if (!shape.is_valid())
    return context.reply.error("TopK: the sketch would exceed 65000 items, 4096 rows or 512 MiB");
  TopKRef(context.space, key).create({shape});
  context.reply.ok();
}

// Searching the list for an item takes about as long as this many probes.
size_t list_probes(const TopKShape& shape) { return shape.k / 16; }

struct TopIncrement {
  std::string_view item;
  uint32_t amount = 1;
};

// An increment decrements another item's count about this often at most, because a higher count
// hardly decays.
double decrements_max(const TopKShape& shape) {
  return shape.decay == 1 ? 1 : 12 / (1 - shape.decay);
}

// The reply has `more` elements than there are increments. Returns false after an error reply.
bool add_top_items(CommandContext& context, TopKRef& sketch,
                   std::span<const TopIncrement> increments, size_t more) {
  const TopKShape& shape = sketch.shape();
  double decrements = 0;
  for (const TopIncrement& increment : increments)
    decrements += std::min<double>(increment.amount, decrements_max(shape));
  const size_t per_item = static_cast<size_t>(decrements) / std::max<size_t>(increments.size(), 1);
  const size_t probes = shape.depth * (2 * per_item + sketch.arrays()) + list_probes(shape);
  const size_t written_bytes =
      std::min(shape.bytes(), increments.size() * shape.depth * SparseBytes::kPieceBytes);
  if (refuses_work(context, {increments.size(), probes, written_bytes})) return false;
  context.reply.array(increments.size() + more);
  for (const auto& [item, amount] : increments) {
    context.reply.bulk_or_null(sketch.add(item, amount, context.env.random()));
  }
  sketch.flush();
  return true;
}

void topk_add_command(CommandContext& context, TopKRef& sketch) {
  std::vector<TopIncrement> increments;
  for (const std::string_view item : context.args.subspan(2)) increments.push_back({item});
  add_top_items(context, sketch, increments, 0);
}

// The increments before an invalid one are applied, and the reply ends with its error.
void topk_incrby_command(CommandContext& context, TopKRef& sketch) {
  constexpr int64_t kAmountMax = 100'000;
  const Args args = context.args;
  if (args.size() % 2 != 0) return reply_wrong_arity(context);
  std::vector<TopIncrement> increments;
  bool is_valid = true;
  for (size_t at = 2; at < args.size() && is_valid; at += 2) {
    const int64_t amount = object::parse_integer(args[at + 1]).value_or(-1);
    is_valid = amount >= 0 && amount <= kAmountMax;
    if (is_valid) increments.push_back({args[at], static_cast<uint32_t>(amount)});
  }
  if (add_top_items(context, sketch, increments, is_valid ? 0 : 1) && !is_valid) {
    context.reply.error(
        "TopK: increment must be an integer greater or equal to 0                            "
        "and smaller or equal to 100,000");
  }
}

void topk_query_command(CommandContext& context, TopKRef& sketch) {
  const Args items = context.args.subspan(2);
  if (refuses_work(context, {items.size(), list_probes(sketch.shape())})) return;
  context.reply.array(items.size());
  for (const std::string_view item : items) context.reply.boolean(sketch.list().contains(item));
}

void topk_count_command(CommandContext& context, TopKRef& sketch) {
  const Args items = context.args.subspan(2);
  if (refuses_work(context, {items.size(), sketch.shape().depth * sketch.arrays()})) return;
  context.reply.array(items.size());
  for (const std::string_view item : items) context.reply.integer(sketch.estimate(item));
}

void topk_list_command(CommandContext& context, TopKRef& sketch) {
  if (context.args.size() > 3) return reply_wrong_arity(context);
  const bool with_counts = context.args.size() == 3;
  if (with_counts && !same_name(context.args[2], "WITHCOUNT"))
    return context.reply.error("WITHCOUNT keyword expected");
  std::vector<TopEntry> entries = sketch.list().entries();
  std::erase_if(entries, [](const TopEntry& entry) { return entry.count == 0; });
  std::ranges::stable_sort(entries, std::greater(), &TopEntry::count);
  context.reply.array(entries.size() * (with_counts ? 2 : 1));
  for (const auto& [item, count] : entries) {
    context.reply.bulk(item.value_or(""));
    if (with_counts) context.reply.integer(count);
  }
}

void topk_info_command(CommandContext& context, TopKRef& sketch) {
  const TopKShape& shape = sketch.shape();
  context.reply.map(4);
  reply_named_numbers(context.reply,
                      {{"k", shape.k}, {"width", shape.width}, {"depth", shape.depth}});
  context.reply.simple("decay");
  context.reply.double_(shape.decay);
}

// ---- the table's entries

constexpr Bits kReadsTopK = command_flag::kReadonly;
constexpr Bits kTopKRead = acl_category::kTopK | acl_category::kRead;
constexpr Bits kTopKWrite = acl_category::kTopK | acl_category::kWrite;
constexpr std::string_view kOverListAndRows = "O(K+D) per item, for K places and a depth of D.";

constexpr CommandSpec kTopKCommands[] = {
    CommandSpec("topk.add", -3, kGrowsSketch, kSketchChanged, &with_top_k<topk_add_command>,
                "key items*", "2.0.0", kOverListAndRows,
                "Counts items once each, and reports which others have left the top list.",
                {.categories = kTopKWrite}),
    CommandSpec("topk.count", -3, kReadsTopK, kKeyExamined, &with_top_k<topk_count_command>,
                "key item*", "2.0.0", "O(D) per item, for a sketch of depth D.",
                "Estimates how often a top-k sketch has counted items.", {.categories = kTopKRead}),
    CommandSpec("topk.incrby", -4, kGrowsSketch, kSketchChanged, &with_top_k<topk_incrby_command>,
                "key items(item increment:integer)*", "2.0.0", kOverListAndRows,
                "Acts as TOPK.ADD, with a number of occurrences for each item.",
                {.categories = kTopKWrite}),
    CommandSpec("topk.info", 2, kReadsTopK | command_flag::kConstantTime, kKeyExamined,
                &with_top_k<topk_info_command>, "key", "2.0.0", "O(1)",
                "Reports the parameters of a top-k sketch.",
                {.categories = kTopKRead | acl_category::kFast}),
    CommandSpec("topk.list", -2, kReadsTopK, kKeyExamined, &with_top_k<topk_list_command>,
                "key WITHCOUNT?", "2.0.0", "O(K*log(K)) for K places.",
                "Gives the most frequent items of a top-k sketch, from the highest count down.",
                {.categories = kTopKRead}),
    CommandSpec("topk.query", -3, kReadsTopK, kKeyExamined, &with_top_k<topk_query_command>,
                "key item*", "2.0.0", "O(K) per item, for K places.",
                "Tests whether items are among the most frequent ones.", {.categories = kTopKRead}),
    CommandSpec("topk.reserve", -3, kGrowsSketch | command_flag::kConstantTime, kSketchChanged,
                &topk_reserve_command,
                "key topk:integer params(width:integer depth:integer decay:double)?", "2.0.0",
                "O(1)", "Sets up an empty sketch that tracks a given number of frequent items.",
                {.categories = kTopKWrite | acl_category::kFast}),
};

}  // namespace

ConstList<CommandSpec> top_k_commands() { return kTopKCommands; }

}  // namespace quorate::redis
