// The commands on a vector set that do not need its graph. Source: Redis 8.8.
#include <algorithm>
#include <boost/unordered/unordered_flat_set.hpp>
#include <expected>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/reply_limit.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/types/vector_set/vector_argument.h"
#include "quorate/types/vector_set/vector_set_ref.h"

#include "types/command_parts.h"
#include "types/vector_set/vector_set_type.h"

namespace quorate::redis {
namespace {

struct VectorAddition {
  VectorShape shape;
  std::vector<float> vector;
  std::string_view name;
  std::optional<std::string_view> attributes;
};

// CAS and EF only tell Redis how to link the element. Returns the error, if there is one.
std::string_view read_vadd_options(Args rest, VectorAddition& addition) {
  for (size_t i = 0; i < rest.size(); ++i) {
    const auto is = [&](std::string_view option) { return same_name(rest[i], option); };
    const bool has_value = i + 1 < rest.size();
    if (is("NOQUANT")) {
      addition.shape.quantization = Quantization::none;
    } else if (is("Q8")) {
      addition.shape.quantization = Quantization::int8;
    } else if (is("BIN")) {
      addition.shape.quantization = Quantization::binary;
    } else if (is("SETATTR") && has_value) {
      addition.attributes = rest[++i];
    } else if (is("EF") && has_value) {
      const int64_t factor = object::parse_integer(rest[++i]).value_or(0);
      if (factor < 1 || factor > kExplorationFactorMax) return "ERR invalid EF";
    } else if (is("M") && has_value) {
      const int64_t links = object::parse_integer(rest[++i]).value_or(0);
      if (links < VectorShape::kLinksMin || links > VectorShape::kLinksMax) return "ERR invalid M";
      addition.shape.links = static_cast<uint32_t>(links);
    } else if (!is("CAS")) {
      return "ERR invalid option after element";
    }
  }
  return {};
}

std::expected<VectorAddition, std::string> read_vadd(const CommandContext& context) {
  const auto fail = [](std::string_view error) { return std::unexpected(std::string(error)); };
  Args rest = context.args.subspan(2);
  int64_t reduced = 0;
  if (same_name(rest[0], "REDUCE")) {
    reduced = object::parse_integer(rest[1]).value_or(0);
    if (reduced < 1) return fail(kInvalidVector);
    rest = rest.subspan(2);
  }
  auto vector = take_vector(rest);
  if (!vector || reduced > std::ssize(*vector)) return fail(kInvalidVector);
  if (rest.empty()) return fail(wrong_arity_text(context.spec));
  VectorAddition addition{{}, *std::move(vector), rest[0], {}};
  const auto given = static_cast<uint32_t>(addition.vector.size());
  addition.shape.dimensions = reduced != 0 ? static_cast<uint32_t>(reduced) : given;
  addition.shape.input_dimensions = reduced != 0 ? given : 0;
  if (const auto error = read_vadd_options(rest.subspan(1), addition); !error.empty())
    return fail(error);
  if (!addition.shape.is_valid()) return fail("ERR the projection exceeds 16 million numbers");
  return addition;
}

// REQUIRES: the shapes differ.
std::string shape_mismatch(const VectorShape& stored, const VectorAddition& addition) {
  const VectorShape& asked = addition.shape;
  const size_t given = addition.vector.size();
  if (asked.quantization != stored.quantization)
    return "ERR asked quantization mismatch with existing vector set";
  if (asked.links != stored.links) return "ERR asked M value mismatch with existing vector set";
  if (stored.input_dimensions == 0 && given == stored.dimensions)
    return "ERR cannot add projection to existing set without projection";
  if (stored.input_dimensions == 0 || asked.input_dimensions == 0 ||
      asked.dimensions != stored.dimensions) {
    return dimension_mismatch(given, stored.dimensions);
  }
  return projection_mismatch(given, stored.input_dimensions);
}

void vadd_command(CommandContext& context) {
  auto addition = read_vadd(context);
  if (!addition) return context.reply.error(addition.error());
  auto set = open_as<VectorSetRef>(context);
  if (!set) return;
  const VectorShape& shape = addition->shape;
  if (!set->exists()) set->create(shape);
  if (set->shape() != shape) return context.reply.error(shape_mismatch(set->shape(), *addition));
  const auto old = set->find(addition->name);
  if (!old && set->size() >= VectorSetRef::kElementsMax)
    return context.reply.error("ERR the vector set has 4 million elements already");
  if (shape.input_dimensions != 0) addition->vector = project(shape, addition->vector);
  std::string bytes;
  set->put({addition->name, quantize(shape, addition->vector, bytes),
            addition->attributes.value_or(old ? old->attributes : "")});
  if (auto* const graphs = context.space.vector_graphs()) graphs->prepare(set->key());
  context.reply.boolean(!old);
}

void vrem_command(CommandContext& context) {
  if (auto set = open_as<VectorSetRef>(context))
    context.reply.boolean(set->remove(context.args[2]));
}

void vsetattr_command(CommandContext& context) {
  auto set = open_as<VectorSetRef>(context);
  if (!set) return;
  const auto element = set->find(context.args[2]);
  if (element) set->put({element->name, element->embedding, context.args[3]});
  context.reply.boolean(element.has_value());
}

void vgetattr_command(CommandContext& context) {
  auto set = read_as<VectorSetRef>(context);
  if (!set) return;
  const auto element = set->find(context.args[2]);
  if (!element || element->attributes.empty()) return context.reply.null();
  context.reply.bulk(element->attributes);
}

void vismember_command(CommandContext& context) {
  if (auto set = read_as<VectorSetRef>(context))
    context.reply.boolean(set->find(context.args[2]).has_value());
}

void vdim_command(CommandContext& context) {
  const auto set = read_as<VectorSetRef>(context);
  if (!set) return;
  if (!set->exists()) return context.reply.error("ERR key does not exist");
  context.reply.integer(set->shape().dimensions);
}

void vemb_command(CommandContext& context) {
  ReplyWriter& reply = context.reply;
  const Args options = context.args.subspan(3);
  if (!std::ranges::all_of(options, [](auto option) { return same_name(option, "RAW"); }))
    return reply.error("ERR invalid option");
  auto set = read_as<VectorSetRef>(context);
  if (!set) return;
  const auto element = set->find(context.args[2]);
  if (!element) return reply.null();
  const VectorShape& shape = set->shape();
  const Embedding& embedding = element->embedding;
  if (options.empty()) {
    const float length = shape.quantization == Quantization::binary ? 1 : embedding.norm;
    reply.array(shape.dimensions);
    for (const float component : direction_of(shape, embedding)) reply.double_(component * length);
    return;
  }
  const bool has_scale = shape.quantization == Quantization::int8;
  std::string scratch;
  reply.array(has_scale ? 4 : 3);
  reply.simple(shape.quantization_name());
  reply.bulk(redis_bytes(shape, embedding, scratch));
  reply.double_(embedding.norm);
  if (has_scale) reply.double_(embedding.scale);
}

// Distinct ranks are chosen by Floyd's algorithm.
std::vector<size_t> random_ranks(CommandContext& context, size_t size, int64_t count) {
  std::vector<size_t> ranks;
  if (size == 0) return ranks;
  for (; count < 0; ++count) ranks.push_back(context.env.random().below(size));
  boost::unordered_flat_set<size_t> chosen;
  for (size_t last = size - std::min(size, static_cast<size_t>(count)); last < size; ++last) {
    const size_t rank = context.env.random().below(last + 1);
    ranks.push_back(chosen.contains(rank) ? last : rank);
    chosen.insert(ranks.back());
  }
  return ranks;
}

void vrandmember_command(CommandContext& context) {
  constexpr int64_t kRepeatsMax = 1'000'000;
  if (context.args.size() > 3) return reply_wrong_arity(context);
  const bool has_count = context.args.size() == 3;
  const auto count = has_count ? integer_argument(context, 2, "ERR COUNT value is not an integer")
                               : std::optional<int64_t>(1);
  if (!count) return;
  if (*count == 0) return context.reply.array(0);
  if (*count < -kRepeatsMax) return context.reply.error("ERR value is out of range");
  auto set = read_as<VectorSetRef>(context);
  if (!set) return;
  const std::vector<size_t> ranks = random_ranks(context, set->size(), *count);
  const auto write = [&](size_t i) { context.reply.bulk(set->name_at(ranks[i])); };
  if (has_count) {
    reply_bounded_array(context, ranks.size(), write,
                        [&](size_t i) { return set->name_at(ranks[i]).size(); });
  } else if (ranks.empty()) {
    context.reply.null();
  } else {
    write(0);
  }
}

bool is_name_bound(std::string_view bound) {
  return bound == "-" || bound == "+" || (bound.size() > 1 && (bound[0] == '[' || bound[0] == '('));
}

void vrange_command(CommandContext& context) {
  ReplyWriter& reply = context.reply;
  if (context.args.size() > 5) return reply_wrong_arity(context);
  const auto count = context.args.size() == 5
                         ? integer_argument(context, 4, "ERR invalid COUNT value")
                         : std::optional<int64_t>(-1);
  if (!count) return;
  const std::string_view start = context.args[2], end = context.args[3];
  if (!is_name_bound(start)) return reply.error("ERR invalid start range format");
  if (!is_name_bound(end)) return reply.error("ERR invalid end range format");
  if (start == "+" || end == "-")
    return reply.error("ERR '-' can only be used as first argument, '+' only as second");
  auto set = read_as<VectorSetRef>(context);
  if (!set) return;
  // The first name after a given one is that name with a zero byte.
  const std::string from = std::string(start.substr(1)).append(start[0] == '(' ? 1 : 0, '\0');
  const std::string until = std::string(end.substr(1)).append(end[0] == '[' ? 1 : 0, '\0');
  std::vector<std::string_view> names;
  set->visit_from(from, [&](const VectorElement& element) {
    if (std::ssize(names) == *count || (end != "+" && element.name >= until)) return false;
    names.push_back(element.name);
    return true;
  });
  write_text_array(reply, names);
}

constexpr Bits kReadsVectors = command_flag::kReadonly;
constexpr Bits kReadsVectorsFast = kReadsVectors | command_flag::kFast;
constexpr std::string_view kByName = "O(log(N)) for N elements.";

constexpr CommandSpec kVectorSetCommands[] = {
    CommandSpec("vadd", -5, command_flag::kWrite | command_flag::kDenyOom, kKeyModified,
                vadd_command,
                "key REDUCE=dim:integer? format<FP32|VALUES> vector element CAS? "
                "quant-type<NOQUANT|BIN|Q8>? EF=build-exploration-factor:integer? "
                "SETATTR=attributes? M=numlinks:integer?",
                "8.0.0", kByName, "Stores a vector under a name in a vector set."),
    CommandSpec("vcard", 2, kReadsVectorsFast | command_flag::kConstantTime, kKeyRead,
                &size_command<VectorSetRef>, "key", "8.0.0", "O(1)",
                "Counts the elements of a vector set."),
    CommandSpec("vdim", 2, kReadsVectorsFast | command_flag::kConstantTime, kKeyRead, vdim_command,
                "key", "8.0.0", "O(1)", "Tells how many components the vectors of a set have."),
    CommandSpec("vemb", -3, kReadsVectorsFast, kKeyRead, vemb_command, "key element RAW?", "8.0.0",
                kByName, "Reads an element's vector, as far as quantization has kept it."),
    CommandSpec("vgetattr", 3, kReadsVectorsFast, kKeyRead, vgetattr_command, "key element",
                "8.0.0", kByName, "Reads the JSON text that is stored with a vector."),
    CommandSpec("vismember", 3, kReadsVectors, kKeyRead, vismember_command, "key element", "8.2.0",
                kByName, "Tells whether a vector set has a name."),
    CommandSpec("vrandmember", -2, kReadsVectors, kKeyRead, vrandmember_command,
                "key count:integer?", "8.0.0", "O(M*log(N)) for M of N elements.",
                "Picks names from a vector set at random.", {.tips = kNondeterministicTips}),
    CommandSpec("vrange", -4, kReadsVectors, kKeyRead, vrange_command,
                "key start end count:integer?", "8.4.0", "O(log(N)+M) for M of N elements.",
                "Lists the names of a vector set between two bounds, in order."),
    CommandSpec("vrem", 3, command_flag::kWrite, kKeyDeletedFrom, vrem_command, "key element",
                "8.0.0", kByName, "Takes a name and its vector out of a vector set."),
    CommandSpec("vsetattr", 4, command_flag::kWrite | command_flag::kFast, kKeyModified,
                vsetattr_command, "key element json", "8.0.0", kByName,
                "Stores a JSON text with a vector, or removes it."),
};

}  // namespace

ConstList<CommandSpec> vector_set_commands() { return kVectorSetCommands; }

}  // namespace quorate::redis
