// FT.HYBRID runs a text query and a vector query, and fuses their rankings. Source: Redis 8.4.
//
// A shard's part is the parts (query/hits.h) of the two queries, each with its size before it.
#include <algorithm>
#include <functional>
#include <map>
#include <utility>

#include "quorate/search/shard_search.h"

#include "search/command_lists.h"
#include "search/index_request.h"
#include "search/query/hits.h"
#include "search/query/row_options.h"
#include "search/shard/cursors.h"

namespace quorate::redis::search {
namespace {

constexpr std::string_view kFusedScore = "__score";

// One of the two rankings.
struct Ranking {
  Selection selection;
  std::string score_name;  // Rows have the score under this name, unless it is empty.
  double weight = 0;       // for a linear fusion
};

struct Hybrid {
  Ranking text{.selection = {}, .score_name = {}, .weight = 0.3};
  Ranking vector{.selection = {}, .score_name = {}, .weight = 0.7};
  Metric metric = Metric::cosine;
  bool is_linear = false;  // Otherwise it is a reciprocal rank fusion.
  double rank_constant = 60;
  size_t window = 20;                    // how many results of each ranking count
  std::vector<std::string> fused_names;  // Rows show the fused score under these names.
  Pipeline pipeline;
  std::optional<Cursor> cursor;  // With it, each ranking gets a cursor, and nothing is fused.
};

class HybridParser {
 public:
  HybridParser(const Definition& definition, Args args, const SearchDefaults& defaults,
               Hybrid& hybrid)
      : definition_(definition),
        in_(args.subspan(2)),
        hybrid_(hybrid),
        shared_(defaults, hybrid.text.selection),
        rows_(hybrid.pipeline) {}

  void parse() {
    parse_text_clause();
    parse_vector_clause();
    if (in_.skip("COMBINE")) parse_fusion();
    hybrid_.pipeline.provide(kFusedScore);
    while (!in_.at_end()) {
      if (in_.skip("WITHCURSOR")) {
        hybrid_.cursor = parse_cursor_options(in_);
      } else if (!shared_.parse(in_) && !rows_.parse(in_) && !in_.skip("NOSORT")) {
        in_.fail_unknown();
      }
    }
    hybrid_.pipeline.end_parsing();
    if (!rows_.has_loads()) {
      rows_.load("__key");
      if (hybrid_.fused_names.empty()) rows_.load(kFusedScore);
    }
    build_text_query();
    build_vector_query();
  }

 private:
  std::string score_name(ArgumentReader& in) {
    const std::string_view name = in.text("YIELD_SCORE_AS");
    hybrid_.pipeline.provide(name);
    return std::string(name);
  }

  void parse_text_clause() {
    if (!in_.skip("SEARCH")) throw Refusal("SEARCH argument is required");
    text_ = in_.text("SEARCH");
    while (!in_.skip("VSIM")) {
      if (in_.at_end()) throw Refusal("VSIM argument is required");
      if (in_.skip("SCORER")) {
        shared_.query.scorer = parse_scorer(in_);
      } else if (in_.skip("YIELD_SCORE_AS")) {
        hybrid_.text.score_name = score_name(in_);
      } else {
        in_.fail_unknown();
      }
    }
  }

  void parse_vector_clause() {
    vector_field_ = in_.text("VSIM");
    vector_ = in_.text("VSIM");
    if (in_.skip("KNN")) {
      parse_vector_options(ArgumentReader(in_.list("KNN")), false);
    } else if (in_.skip("RANGE")) {
      parse_vector_options(ArgumentReader(in_.list("RANGE")), true);
    }
    for (bool has_filter = false;;) {
      if (in_.skip("YIELD_SCORE_AS")) {
        hybrid_.vector.score_name = score_name(in_);
      } else if (!std::exchange(has_filter, true) && in_.skip("FILTER")) {
        parse_vector_filter();
      } else {
        return;
      }
    }
  }

  void parse_vector_options(ArgumentReader in, bool is_range) {
    while (!in.at_end()) {
      if (!is_range && in.skip("K")) {
        count_ = in.count("K", 1, kResultsMax);
      } else if (!is_range && in.skip("EF_RUNTIME")) {
        ef_ = in.count("EF_RUNTIME", 1);
      } else if (is_range && in.skip("RADIUS")) {
        radius_ = in.number("RADIUS");
      } else if (in.skip("YIELD_SCORE_AS")) {
        hybrid_.vector.score_name = score_name(in);
      } else if (in.skip_any({"EPSILON", "SHARD_K_RATIO"})) {
        in.number("a vector parameter");
      } else {
        in.fail_unknown();
      }
    }
    if (is_range && radius_.value_or(-1) < 0) ArgumentReader::fail("RANGE", "Expected a RADIUS");
  }

  // Since Redis 8.6 a count may precede the query. The options that follow it then have no effect.
  void parse_vector_filter() {
    const bool has_count = !in_.at_end() && object::parse_integer(in_.rest()[0]).has_value();
    filter_ = has_count ? ArgumentReader(in_.list("FILTER")).text("FILTER") : in_.text("FILTER");
  }

  void parse_fusion() {
    hybrid_.is_linear = in_.skip("LINEAR");
    if (!hybrid_.is_linear && !in_.skip("RRF"))
      ArgumentReader::fail("COMBINE", "Expected RRF or LINEAR");
    for (ArgumentReader in(in_.list("COMBINE")); !in.at_end();) {
      if (in.skip("WINDOW")) {
        hybrid_.window = in.count("WINDOW", 1, kResultsMax);
      } else if (in.skip("YIELD_SCORE_AS")) {
        hybrid_.fused_names.push_back(score_name(in));
      } else if (!hybrid_.is_linear && in.skip("CONSTANT")) {
        hybrid_.rank_constant = in.number("CONSTANT");
      } else if (hybrid_.is_linear && in.skip("ALPHA")) {
        hybrid_.text.weight = in.number("ALPHA");
      } else if (hybrid_.is_linear && in.skip("BETA")) {
        hybrid_.vector.weight = in.number("BETA");
      } else {
        in.fail_unknown();
      }
    }
    if (in_.skip("YIELD_SCORE_AS")) hybrid_.fused_names.push_back(score_name(in_));
  }

  Query parse_filter_query(std::string_view text) const {
    Query query = parse_query(text, definition_, shared_.query);
    if (!query.vectors.empty()) throw Refusal("Vector expressions are not allowed in FT.HYBRID");
    return query;
  }

  void build_text_query() {
    Selection& selection = hybrid_.text.selection;
    selection.query = parse_filter_query(text_);
    rows_.add_columns(definition_, selection);
    selection.wanted = hybrid_.window;
    for (const Column& column : selection.columns) {
      if (column.of == Column::Of::score) hybrid_.fused_names.push_back(column.name);
    }
  }

  std::string_view vector_blob() const {
    const auto& parameters = shared_.query.parameters;
    const auto found =
        vector_.starts_with('$') ? parameters.find(vector_.substr(1)) : parameters.end();
    return found == parameters.end() ? vector_ : found->second;
  }

  void build_vector_query() {
    const auto field =
        definition_.find(vector_field_.substr(vector_field_.starts_with('@') ? 1 : 0));
    if (!field || definition_.fields[*field].type != FieldType::vector)
      throw Refusal("Expected a VECTOR field `" + excerpt(vector_field_) + "`");
    hybrid_.metric = definition_.fields[*field].vector.metric;
    Selection& selection = hybrid_.vector.selection;
    selection.json_arrays = hybrid_.text.selection.json_arrays;
    Query& query = selection.query;
    query = parse_filter_query(filter_);
    VectorClause& clause =
        query.vectors.emplace_back(vector_clause(definition_, *field, vector_blob()));
    if (radius_) {
      clause.wanted.radius = *radius_;
      std::vector<Clause> both;
      both.push_back(std::move(query.filter));
      both.push_back({.kind = Clause::Kind::vector_range});
      query.filter = {.kind = Clause::Kind::all_of, .children = std::move(both)};
      selection.order.emplace();
    } else {
      clause.wanted = {.count = std::min(count_, hybrid_.window), .ef = ef_};
      query.is_knn = true;
    }
    rows_.add_columns(definition_, selection);
    selection.wanted = hybrid_.window;
  }

  const Definition& definition_;
  ArgumentReader in_;
  Hybrid& hybrid_;
  SharedOptions shared_;
  RowOptions rows_;
  std::string_view text_, vector_field_, vector_, filter_ = "*";
  size_t count_ = 10, ef_ = 0;
  std::optional<double> radius_;
};

struct FusedRow {
  double score = 0;
  Row row;
};
using FusedRows = std::map<std::string, FusedRow>;

// Maps a distance to a score that is 1 for equal vectors.
double similarity(Metric metric, double distance) {
  return metric == Metric::l2 ? 1 / (1 + distance) : 1 - distance / 2;
}

// Calls visit(hit, rank) for the window of the ranking. Each hit has the ranking's own score.
void visit_ranking(const Hybrid& hybrid, const Ranking& ranking, std::span<const std::string> parts,
                   Pace& pace, const std::function<void(Hit, size_t)>& visit) {
  const bool is_text = &ranking == &hybrid.text;
  std::vector<std::string> own_parts;
  for (const std::string& part : parts) {
    object::ByteReader in(part);
    if (!is_text) in.sized();
    own_parts.emplace_back(in.sized());
  }
  size_t rank = 0;
  merge_parts(ranking.selection, own_parts, pace, [&](Hit hit) {
    if (++rank > hybrid.window) return;
    if (!is_text) hit.score = similarity(hybrid.metric, hit.sort_key.to_number().value_or(0));
    visit(std::move(hit), rank);
  });
}

// Returns the rows of both rankings by descending score.
std::vector<FusedRow> fuse(const Hybrid& hybrid, std::span<const std::string> parts, Pace& pace) {
  FusedRows fused;
  for (const Ranking* const ranking : {&hybrid.text, &hybrid.vector}) {
    visit_ranking(hybrid, *ranking, parts, pace, [&](Hit hit, size_t rank) {
      FusedRow& own = fused.try_emplace(hit.key, 0, std::move(hit.row)).first->second;
      own.score += hybrid.is_linear ? ranking->weight * hit.score
                                    : 1 / (hybrid.rank_constant + static_cast<double>(rank));
      if (!ranking->score_name.empty()) set_value(own.row, ranking->score_name, {hit.score});
    });
  }
  std::vector<FusedRow> rows;
  for (auto& [key, own] : fused) rows.push_back(std::move(own));
  std::ranges::stable_sort(rows, [&pace](const FusedRow& one, const FusedRow& other) {
    pace.step();
    return std::is_lt(compare({one.score}, {other.score}, true));
  });
  return rows;
}

void reply_hybrid(Hybrid& hybrid, std::span<const std::string> parts, double elapsed_ms,
                  ReplyWriter& reply, Pace& pace) {
  constexpr size_t kRowsByDefault = 10;
  const bool shows_score = std::ranges::count(hybrid.fused_names, kFusedScore) != 0;
  for (auto& [score, row] : fuse(hybrid, parts, pace)) {
    set_value(row, kFusedScore, {score});
    for (const std::string& name : hybrid.fused_names) set_value(row, name, {score});
    hybrid.pipeline.push(std::move(row), pace);
  }
  std::deque<Row> rows = hybrid.pipeline.finish(pace);
  if (hybrid.pipeline.rows_max() == UINT64_MAX) rows.resize(std::min(rows.size(), kRowsByDefault));
  reply.map(4);
  reply.simple("total_results");
  reply.integer(static_cast<int64_t>(hybrid.pipeline.total()));
  reply.simple("results");
  reply.array(rows.size());
  for (Row& row : rows) {
    if (!shows_score && !hybrid.pipeline.has_groups())
      std::erase_if(row, [](const auto& named) { return named.first == kFusedScore; });
    write_row(reply, row);
    pace.step_bytes(memory_bytes(row));
  }
  reply.simple("warnings");
  reply.array(0);
  reply.simple("execution_time");
  reply.double_(elapsed_ms);
}

Cursor cursor_of(const Hybrid& hybrid, const Ranking& ranking, Cursor cursor,
                 std::span<const std::string> parts, Pace& pace) {
  visit_ranking(hybrid, ranking, parts, pace, [&](Hit hit, size_t rank) {
    set_value(hit.row, ranking.score_name.empty() ? kFusedScore : ranking.score_name, {hit.score});
    cursor.bytes += memory_bytes(cursor.rows.emplace_back(std::move(hit.row)));
    cursor.total = rank;
  });
  return cursor;
}

void reply_cursors(Cursors& cursors, Cursor text, Cursor vector, ReplyWriter& reply) {
  const uint64_t text_id = cursors.open(std::move(text));
  uint64_t vector_id = 0;
  try {
    vector_id = cursors.open(std::move(vector));
  } catch (const Refusal&) {
    cursors.close(text_id);
    throw;
  }
  reply.map(3);
  reply.simple("SEARCH");
  reply.integer(static_cast<int64_t>(text_id));
  reply.simple("VSIM");
  reply.integer(static_cast<int64_t>(vector_id));
  reply.simple("warnings");
  reply.array(0);
}

IndexPlan plan_hybrid(ShardSearch& search, const std::shared_ptr<const Definition>& definition,
                      const Request& request) {
  const auto hybrid = std::make_shared<Hybrid>();
  SearchDefaults defaults = search_defaults(search, *definition);
  defaults.dialect = 2;
  HybridParser(*definition, request.args, defaults, *hybrid).parse();
  if (std::optional<Cursor>& cursor = hybrid->cursor) {
    cursor->index = definition->name;
    cursor->user = request.restricted_as;
  }
  IndexPlan plan;
  plan.timeout_ms = hybrid->text.selection.timeout_ms;
  plan.compute_part = [hybrid](const ShardScope& scope) {
    std::string part;
    for (const Ranking* const ranking : {&hybrid->text, &hybrid->vector})
      object::ByteWriter(part).sized(run_selection(ranking->selection, scope));
    return part;
  };
  plan.combine = [hybrid, &search, began_us = search.env().loop().clock().latest_us()](
                     std::span<const std::string> parts, ReplyWriter& reply, Pace& pace) {
    if (const std::optional<Cursor>& empty = hybrid->cursor) {
      Cursor text = cursor_of(*hybrid, hybrid->text, *empty, parts, pace);
      Cursor vector = cursor_of(*hybrid, hybrid->vector, *empty, parts, pace);
      return reply_cursors(search.cursors(), std::move(text), std::move(vector), reply);
    }
    // Clients expect a time above 0, so it is rounded up.
    const uint64_t elapsed_us = search.env().loop().clock().latest_us() - began_us + 1;
    const double elapsed_ms = static_cast<double>(elapsed_us) / 1000;
    reply_hybrid(*hybrid, parts, elapsed_ms, reply, pace);
  };
  return plan;
}

constexpr CommandSpec kHybridCommands[] = {
    CommandSpec("ft.hybrid", -7, kReads, {}, handler<index_command<plan_hybrid>>,
                "index SEARCH=query VSIM=vsim(field vector) option?*", "8.4.0",
                "O(T+V) for the costs T and V of its two queries.",
                "Ranks documents by a text query and a vector query together.", kOverAllSlots),
};

}  // namespace

ConstList<CommandSpec> hybrid_commands() { return kHybridCommands; }

}  // namespace quorate::redis::search
