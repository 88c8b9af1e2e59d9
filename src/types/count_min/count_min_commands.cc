// The CMS.* commands. Their errors begin with "CMS:", as in Redis.
#include <algorithm>
#include <cmath>
#include <expected>
#include <utility>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/protocol/table/spec_parts.h"

#include "types/count_min/count_min_ref.h"
#include "types/count_min/count_min_type.h"
#include "types/sketch_type.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kNoSketch = "CMS: key does not exist";

// Makes a command handler of a function that works on the existing sketch of the first key.
template <void (&Run)(CommandContext&, CountMinRef&)>
void with_sketch(CommandContext& context) {
  if (context.keys.empty()) return context.reply.error("CMS: invalid numkeys");
  const coordinator::KeyRef key = context.spec.may_write() ? context.open(0) : read_key(context, 0);
  if (!is_of(context, key, CountMinRef::kType)) return;
  CountMinRef sketch(context.space, key);
  if (sketch.exists()) {
    Run(context, sketch);
  } else {
    context.reply.error(kNoSketch);
  }
}

void create_sketch(CommandContext& context, const CountMinImage& empty) {
  const coordinator::KeyRef key = context.open(0);
  if (key.exists) return context.reply.error("CMS: key already exists");
  if (!empty.has_valid_size() || empty.width * empty.depth * sizeof(uint32_t) > kSketchBytesMax) {
    return context.reply.error(
        "CMS: the sketch would exceed 4096 rows or 512 MiB, or 128 MiB during an upgrade");
  }
  CountMinRef(context.space, key).assign(empty);
  context.reply.ok();
}

void cms_initbydim_command(CommandContext& context) {
  const int64_t width = object::parse_integer(context.args[2]).value_or(0);
  const int64_t depth = object::parse_integer(context.args[3]).value_or(0);
  if (width <= 0) return context.reply.error("CMS: invalid width");
  if (depth <= 0) return context.reply.error("CMS: invalid depth");
  create_sketch(context, {static_cast<uint64_t>(width), static_cast<uint64_t>(depth)});
}

void cms_initbyprob_command(CommandContext& context) {
  const auto fraction = [](std::string_view text) {
    return static_cast<double>(std::clamp<long double>(parse_float(text).value_or(0), 0, 1));
  };
  const double error = fraction(context.args[2]), probability = fraction(context.args[3]);
  if (error == 0 || error == 1) return context.reply.error("CMS: invalid overestimation value");
  if (probability == 0 || probability == 1) return context.reply.error("CMS: invalid prob value");
  create_sketch(context,
                {static_cast<uint64_t>(std::min<double>(std::ceil(2 / error), kSketchBytesMax)),
                 static_cast<uint64_t>(std::ceil(-std::log2(probability)))});
}

void cms_incrby_command(CommandContext& context, CountMinRef& sketch) {
  const Args args = context.args;
  if (args.size() % 2 != 0) return reply_wrong_arity(context);
  std::vector<std::pair<std::string_view, uint64_t>> increments;
  for (size_t at = 2; at < args.size(); at += 2) {
    const auto amount = integer_argument(context, at + 1, "CMS: Cannot parse number");
    if (!amount) return;
    if (*amount < 0) return context.reply.error("CMS: Number cannot be negative");
    increments.emplace_back(args[at], *amount);
  }
  const size_t bytes_per_row =
      std::min(sketch.width() * sizeof(uint32_t), increments.size() * SparseBytes::kPieceBytes);
  if (refuses_work(context,
                   {increments.size(), 2 * sketch.depth(), bytes_per_row * sketch.depth()}))
    return;
  context.reply.array(increments.size());
  for (const auto& [item, amount] : increments) {
    sketch.add(item, amount);
    const uint32_t count = sketch.estimate(item);
    if (count == UINT32_MAX) {
      context.reply.error("CMS: INCRBY overflow");
    } else {
      context.reply.integer(count);
    }
  }
  sketch.flush();
}

void cms_query_command(CommandContext& context, CountMinRef& sketch) {
  if (refuses_work(context, {context.args.size() - 2, sketch.depth()})) return;
  context.reply.array(context.args.size() - 2);
  for (const std::string_view item : context.args.subspan(2))
    context.reply.integer(sketch.estimate(item));
}

void cms_info_command(CommandContext& context, CountMinRef& sketch) {
  context.reply.map(3);
  reply_named_numbers(
      context.reply,
      {{"width", sketch.width()}, {"depth", sketch.depth()}, {"count", sketch.total()}});
}

std::expected<std::vector<int64_t>, std::string_view> sketch_weights(Args args, size_t sources) {
  if (sources == 0) return std::unexpected("CMS: invalid numkeys");
  const Args rest = args.subspan(3 + sources);
  if (rest.empty()) return std::vector<int64_t>(sources, 1);
  if (!same_name(rest[0], "WEIGHTS")) return std::unexpected("CMS: wrong number of keys");
  if (rest.size() != 1 + sources) return std::unexpected("CMS: wrong number of keys/weights");
  std::vector<int64_t> weights;
  for (const std::string_view text : rest.subspan(1)) {
    const auto weight = object::parse_integer(text);
    if (!weight) return std::unexpected("CMS: invalid weight value");
    weights.push_back(*weight);
  }
  return weights;
}

// Returns false if the sum overflows.
bool add_weighted(int64_t& sum, uint64_t count, int64_t weight) {
  int64_t product = 0;
  return !__builtin_mul_overflow(count, weight, &product) &&
         !__builtin_add_overflow(sum, product, &sum);
}

void cms_merge_command(CommandContext& context, CountMinRef& target) {
  const auto weights = sketch_weights(context.args, context.keys.size() - 1);
  if (!weights) return context.reply.error(weights.error());
  constexpr uint64_t kMergedCountersMax = (uint64_t{512} << 20) / sizeof(uint32_t);
  if (weights->size() * target.width() * target.depth() > kMergedCountersMax) {
    return context.reply.error("CMS: the sources exceed 512 MiB");
  }
  std::vector<int64_t> sums(target.width() * target.depth());
  int64_t total = 0;
  bool fits = true;
  for (size_t i = 0; i < weights->size(); ++i) {
    const coordinator::KeyRef key = read_key(context, 1 + i);
    if (!is_of(context, key, CountMinRef::kType)) return;
    CountMinRef source(context.space, key);
    if (!source.exists()) return context.reply.error(kNoSketch);
    if (source.width() != target.width() || source.depth() != target.depth()) {
      return context.reply.error("CMS: width/depth is not equal");
    }
    const CountMinImage image = source.image();
    fits &= add_weighted(total, image.total, (*weights)[i]);
    for (size_t at = 0; at < sums.size(); ++at)
      fits &= add_weighted(sums[at], image.counters[at], (*weights)[i]);
  }
  if (!fits || total < 0 || !std::ranges::all_of(sums, std::in_range<uint32_t, int64_t>)) {
    return context.reply.error("CMS: MERGE overflow");
  }
  target.assign({target.width(),
                 target.depth(),
                 static_cast<uint64_t>(total),
                 {sums.begin(), sums.end()},
                 target.cell_bytes()});
  context.reply.ok();
}

// ---- the table's entries

constexpr std::string_view kOverRows = "O(D) per item, for a sketch of depth D.";

constexpr KeySpec kMergedSketchKeys[] = {
    {.flags = key_flag::kRw | key_flag::kUpdate},
    {.flags = key_flag::kRo | key_flag::kAccess, .index = 2, .find = KeySpec::Find::keynum},
};

constexpr CommandSpec kCountMinCommands[] = {
    CommandSpec("cms.incrby", -4, kGrowsSketch, kKeyModified, &with_sketch<cms_incrby_command>,
                "key items(item increment:integer)*", "2.0.0", kOverRows,
                "Records occurrences of items in a count-min sketch."),
    CommandSpec("cms.info", 2, kReadonly | kConstantTime, kKeyRead, &with_sketch<cms_info_command>,
                "key", "2.0.0", "O(1)",
                "Reports a count-min sketch's dimensions and the sum of its counts."),
    CommandSpec("cms.initbydim", 4, kGrowsSketch | kConstantTime, kKeyAppended,
                &cms_initbydim_command, "key width:integer depth:integer", "2.0.0", "O(1)",
                "Sets up an empty count-min sketch with a given width and depth."),
    CommandSpec("cms.initbyprob", 4, kGrowsSketch | kConstantTime, kKeyAppended,
                &cms_initbyprob_command, "key error:double probability:double", "2.0.0", "O(1)",
                "Sets up an empty count-min sketch sized for a given error bound."),
    CommandSpec("cms.merge", -4, kGrowsSketch, kMergedSketchKeys, &with_sketch<cms_merge_command>,
                "destination:key numkeys:integer source:key* WEIGHTS=weight:integer?*", "2.0.0",
                "O(C) for C counters in all sketches together.",
                "Sets a count-min sketch to the weighted sum of others."),
    CommandSpec("cms.query", -3, kReadonly, kKeyRead, &with_sketch<cms_query_command>, "key item*",
                "2.0.0", kOverRows, "Estimates how often a count-min sketch has counted items."),
};

}  // namespace

ConstList<CommandSpec> count_min_commands() { return kCountMinCommands; }

}  // namespace quorate::redis
