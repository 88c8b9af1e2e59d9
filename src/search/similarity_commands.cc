// VSIM, VLINKS and VINFO, which use the index of a vector set. Source: Redis 8.8.
#include <algorithm>
#include <initializer_list>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/search/shard_search.h"
#include "quorate/types/vector_set/vector_argument.h"

#include "search/base/value.h"
#include "search/command_lists.h"
#include "search/vector_set/attribute_filter.h"
#include "search/vector_set/set_indexes.h"

namespace quorate::redis::search {
namespace {

struct SimilarityQuery {
  size_t count = 10, ef = 100;
  size_t filter_ef = 0;  // 0: it depends on the count
  double epsilon = 1;
  std::optional<AttributeFilter> filter = {};
  bool is_exact = false, with_scores = false, with_attributes = false;
};

struct SimilarElement {
  float distance = 0;
  std::string_view name;

  double score() const { return 1 - double{distance} / 2; }
  friend bool operator<(const SimilarElement& one, const SimilarElement& other) {
    return std::tie(one.distance, one.name) < std::tie(other.distance, other.name);
  }
};

SimilarityQuery read_similarity_options(Args rest) {
  SimilarityQuery query;
  for (size_t i = 0; i < rest.size(); ++i) {
    const auto is = [&](std::string_view option) { return same_name(rest[i], option); };
    const auto positive = [&](const char* error, int64_t most) {
      const int64_t number = object::parse_integer(rest[++i]).value_or(0);
      if (number < 1 || number > most) throw Refusal(error);
      return std::min(static_cast<size_t>(number), size_t{UINT32_MAX});
    };
    const bool has_value = i + 1 < rest.size();
    if (is("WITHSCORES")) {
      query.with_scores = true;
    } else if (is("WITHATTRIBS")) {
      query.with_attributes = true;
    } else if (is("TRUTH")) {
      query.is_exact = true;
    } else if (is("COUNT") && has_value) {
      query.count = positive("ERR invalid COUNT", INT64_MAX);
    } else if (is("EF") && has_value) {
      query.ef = positive("ERR invalid EF", kExplorationFactorMax);
    } else if (is("FILTER-EF") && has_value) {
      query.filter_ef = positive("ERR invalid FILTER-EF", INT64_MAX);
    } else if (is("EPSILON") && has_value) {
      query.epsilon = parse_number(rest[++i]).value_or(0);
      if (query.epsilon <= 0) throw Refusal("ERR invalid EPSILON");
    } else if (is("FILTER") && has_value) {
      query.filter.emplace(rest[++i]);
    } else if (!is("NOTHREAD")) {
      throw Refusal("ERR syntax error in VSIM command");
    }
  }
  return query;
}

std::vector<float> take_query_vector(VectorSetRef& set, Args& rest) {
  const VectorShape& shape = set.shape();
  if (same_name(rest[0], "ELE")) {
    const auto element = set.find(rest[1]);
    if (!element) throw Refusal("ERR element not found in set");
    rest = rest.subspan(2);
    return direction_of(shape, element->embedding);
  }
  auto vector = take_vector(rest);
  if (!vector) throw Refusal(std::string(kInvalidVector));
  if (vector->size() == shape.dimensions) return *std::move(vector);
  if (shape.input_dimensions == 0)
    throw Refusal(dimension_mismatch(vector->size(), shape.dimensions));
  if (vector->size() != shape.input_dimensions)
    throw Refusal(projection_mismatch(vector->size(), shape.input_dimensions));
  return project(shape, *vector);
}

// The index ranks by the cosine of the quantized vectors, and Redis by their dot product. So a few
// more candidates are fetched. Redis's FILTER-EF counts the nodes whose links are followed.
VectorIndex::Wanted candidates_for(const SimilarityQuery& query, const VectorShape& shape) {
  constexpr size_t kFilterEfPerResult = 100;
  const size_t filter_ef =
      query.filter_ef != 0 ? query.filter_ef : query.count * kFilterEfPerResult;
  return {.count = query.count + query.count / 8 + 4,
          .ef = std::min(query.ef, kBeamMax),
          .visits_max = query.filter ? std::max(filter_ef, query.ef) * 2 * shape.links : SIZE_MAX};
}

// The names are valid until the command ends.
std::vector<SimilarElement> find_similar(CommandContext& context, VectorSetRef& set,
                                         std::span<const float> vector, SimilarityQuery& query) {
  std::string bytes;
  const Embedding target = quantize(set.shape(), vector, bytes);
  std::vector<SimilarElement> heap;
  const auto offer = [&](const VectorElement& element) {
    const SimilarElement next{distance_between(set.shape(), target, element.embedding),
                              element.name};
    const bool is_full = heap.size() == query.count;
    if (next.distance / 2 > query.epsilon || (is_full && heap.front() < next)) return true;
    if (query.filter && !query.filter->matches(element.attributes)) return true;
    if (is_full) {
      std::pop_heap(heap.begin(), heap.end());
      heap.pop_back();
    }
    heap.push_back(next);
    std::push_heap(heap.begin(), heap.end());
    return true;
  };
  SetIndex* const index = query.is_exact ? nullptr : search_of(context).sets().current(set);
  if (index == nullptr) {
    set.visit_from({}, offer);
  } else {
    const auto passes = [&](std::string_view name) {
      if (!query.filter) return true;
      const auto element = set.find(name);
      return element && query.filter->matches(element->attributes);
    };
    for (const auto name : index->nearest(target, candidates_for(query, set.shape()), passes)) {
      if (const auto element = set.find(name)) offer(*element);
    }
  }
  std::sort_heap(heap.begin(), heap.end());
  return heap;
}

void reply_similar(ReplyWriter& reply, VectorSetRef& set, const SimilarityQuery& query,
                   const std::vector<SimilarElement>& found) {
  const size_t details = size_t{query.with_scores} + size_t{query.with_attributes};
  if (reply.resp3() && details != 0) {
    reply.map(found.size());
  } else {
    reply.array(found.size() * (1 + details));
  }
  for (const SimilarElement& each : found) {
    reply.bulk(each.name);
    if (reply.resp3() && details == 2) reply.array(2);
    if (query.with_scores) reply.double_(each.score());
    if (!query.with_attributes) continue;
    const auto element = set.find(each.name);
    if (element && !element->attributes.empty()) {
      reply.bulk(element->attributes);
    } else {
      reply.null();
    }
  }
}

void vsim_command(CommandContext& context) {
  auto set = read_as<VectorSetRef>(context);
  if (!set) return;
  if (!set->exists()) return context.reply.array(0);
  Args rest = context.args.subspan(2);
  const std::vector<float> vector = take_query_vector(*set, rest);
  SimilarityQuery query = read_similarity_options(rest);
  reply_similar(context.reply, *set, query, find_similar(context, *set, vector, query));
}

// A set may have no graph, and each node has another. So this searches for the nearest elements,
// and returns them as the links of a single level.
void vlinks_command(CommandContext& context) {
  const Args args = context.args;
  if (args.size() > 4 || (args.size() == 4 && !same_name(args[3], "WITHSCORES")))
    return reply_wrong_arity(context);
  auto set = read_as<VectorSetRef>(context);
  if (!set) return;
  const auto element = set->find(args[2]);
  if (!element) return context.reply.null();
  const size_t links = set->shape().links;
  SimilarityQuery query{.count = links + 1, .with_scores = args.size() == 4};
  auto found = find_similar(context, *set, direction_of(set->shape(), element->embedding), query);
  std::erase_if(found, [&](const SimilarElement& each) { return each.name == args[2]; });
  found.resize(std::min(found.size(), links));
  context.reply.array(1);
  reply_similar(context.reply, *set, query, found);
}

size_t count_attributes(CommandContext& context, VectorSetRef& set) {
  if (const SetIndex* const index = search_of(context).sets().current(set))
    return index->with_attributes();
  size_t count = 0;
  set.visit_from({}, [&count](const VectorElement& element) {
    if (!element.attributes.empty()) ++count;
    return true;
  });
  return count;
}

// The fields about Redis's own graph have the values that a flat graph without removals would have.
void vinfo_command(CommandContext& context) {
  auto set = read_as<VectorSetRef>(context);
  if (!set) return;
  if (!set->exists()) return context.reply.null_array();
  const VectorShape& shape = set->shape();
  const std::initializer_list<std::pair<std::string_view, size_t>> numbers{
      {"hnsw-m", shape.links},
      {"vector-dim", shape.dimensions},
      {"projection-input-dim", shape.input_dimensions},
      {"size", set->size()},
      {"max-level", 0},
      {"attributes-count", count_attributes(context, *set)},
      {"vset-uid", 0},
      {"hnsw-max-node-uid", set->size()}};
  context.reply.map(1 + numbers.size());
  context.reply.simple("quant-type");
  context.reply.simple(shape.quantization_name());
  for (const auto& [name, number] : numbers) {
    context.reply.simple(name);
    context.reply.integer(static_cast<int64_t>(number));
  }
}

constexpr CommandSpec kSimilarityCommands[] = {
    CommandSpec("vinfo", 2, kReads | command_flag::kFast, kKeyRead, handler<vinfo_command>, "key",
                "8.0.0", "O(N*log(N)) if the set's index must be built first, and otherwise O(1).",
                "Describes the options and the size of a vector set."),
    CommandSpec("vlinks", -3, kReads | command_flag::kFast, kKeyRead, handler<vlinks_command>,
                "key element WITHSCORES?", "8.0.0", "O(log(N)) for N elements.",
                "Lists the nearest neighbors of an element of a vector set."),
    CommandSpec("vsim", -4, kReads, kKeyRead, handler<vsim_command>,
                "key format<ELE|FP32|VALUES> vector-or-element WITHSCORES? WITHATTRIBS? "
                "COUNT=count:integer? EPSILON=max-distance:double? "
                "EF=search-exploration-factor:integer? FILTER=expression? "
                "FILTER-EF=max-filtering-effort:integer? TRUTH? NOTHREAD?",
                "8.0.0", "O(log(N)) for N elements.",
                "Finds the elements of a vector set that are nearest to a vector."),
};

}  // namespace

ConstList<CommandSpec> similarity_commands() { return kSimilarityCommands; }

}  // namespace quorate::redis::search
