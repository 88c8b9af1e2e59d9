// FT.SEARCH, and FT.EXPLAIN and FT.EXPLAINCLI, which take the same arguments. Source:
// RediSearch 2.10.
#include <cmath>
#include <utility>

#include "quorate/search/shard_search.h"

#include "search/command_lists.h"
#include "search/index_request.h"
#include "search/query/explanation.h"
#include "search/query/highlighter.h"
#include "search/query/hits.h"
#include "search/shard/catalog.h"

namespace quorate::redis::search {
namespace {

struct Search {
  Selection selection;
  HighlightOptions highlight;
  size_t offset = 0;
  bool has_content = true, with_scores = false, with_sort_keys = false;
  bool has_numeric_sort_keys = false;
};

class SearchParser {
 public:
  SearchParser(const Definition& definition, Args args, const SearchDefaults& defaults)
      : definition_(definition),
        in_(args.subspan(3)),
        shared_(defaults, selection_),
        count_(std::min<size_t>(10, defaults.results_max)) {
    while (!in_.at_end()) {
      if (!shared_.parse(in_) && !search_.highlight.parse(in_, definition)) parse_option();
    }
    selection_.query = parse_query(args[2], definition, shared_.query);
    if (!filters_.empty()) {
      filters_.push_back(std::move(selection_.query.filter));
      selection_.query.filter = {.kind = Clause::Kind::all_of, .children = std::move(filters_)};
    }
    if (count_ > defaults.results_max || search_.offset > defaults.results_max - count_) {
      throw Refusal("LIMIT exceeds maximum of " + std::to_string(defaults.results_max));
    }
    selection_.wanted = count_ == 0 ? 0 : search_.offset + count_;
    if (sort_by_) resolve_order();
    if (search_.has_content) add_columns();
    search_.highlight.check(definition, selection_);
  }

  Search take() { return std::move(search_); }

 private:
  void parse_option() {
    in_.refuse_any({"EXPLAINSCORE", "PAYLOAD", "WITHPAYLOADS"});
    if (in_.skip("LIMIT")) {
      search_.offset = in_.count("LIMIT");
      count_ = in_.count("LIMIT");
    } else if (in_.skip("RETURN")) {
      returned_ = in_.list("RETURN");
      search_.has_content = search_.has_content && !returned_->empty();
    } else if (in_.skip("SORTBY")) {
      sort_by_ = in_.text("SORTBY");
      descending_ = !in_.skip("ASC") && in_.skip("DESC");
    } else if (in_.skip("NOCONTENT")) {
      search_.has_content = false;
    } else if (in_.skip("WITHSCORES")) {
      search_.with_scores = true;
    } else if (in_.skip("WITHSORTKEYS")) {
      search_.with_sort_keys = true;
    } else if (in_.skip("INKEYS")) {
      const Args keys = in_.list("INKEYS", kClausesMax);
      selection_.keys.emplace(keys.begin(), keys.end());
    } else if (in_.skip("INFIELDS")) {
      std::vector<FieldId>& fields = shared_.query.text_fields.emplace();
      for (const std::string_view name : in_.list("INFIELDS"))
        fields.push_back(field_of(name, FieldType::text));
    } else if (in_.skip("EXPANDER")) {  // Stems and synonyms always apply together.
      if (!in_.skip_any({"DEFAULT", "SYNONYM", "SBSTEM"}))
        refuse_unsupported("EXPANDER " + excerpt(in_.text("EXPANDER")));
    } else if (in_.skip("FILTER")) {
      parse_filter();
    } else if (in_.skip("GEOFILTER")) {
      parse_geo_filter();
    } else if (!in_.skip_any({"WITHCOUNT", "WITHOUTCOUNT"})) {
      in_.fail_unknown();
    }
  }

  FieldId field_of(std::string_view name, FieldType type) const {
    const auto field = definition_.find(name);
    if (!field || definition_.fields[*field].type != type)
      throw Refusal("Unknown field `" + excerpt(name) + "`");
    return *field;
  }

  // FILTER field min max is the older form of @field:[min max].
  void parse_filter() {
    const FieldId field = field_of(in_.text("FILTER"), FieldType::numeric);
    const auto bound = [this](double inwards) {
      const std::string_view text = in_.text("FILTER");
      const bool is_exclusive = text.starts_with('(');
      const auto number = parse_number(text.substr(is_exclusive ? 1 : 0));
      if (!number) ArgumentReader::fail("FILTER", "Bad range");
      return is_exclusive ? std::nextafter(*number, inwards) : *number;
    };
    filters_.push_back({.kind = Clause::Kind::range,
                        .field = field,
                        .range = {bound(HUGE_VAL), bound(-HUGE_VAL)}});
  }

  // GEOFILTER field longitude latitude radius unit is the older form of @field:[…].
  void parse_geo_filter() {
    const FieldId field = field_of(in_.text("GEOFILTER"), FieldType::geo);
    const Place center{in_.number("GEOFILTER"), in_.number("GEOFILTER")};
    const double radius = in_.number("GEOFILTER");
    filters_.push_back(area_clause(field, center, radius, in_.text("GEOFILTER")));
  }

  void resolve_order() {
    if (sort_by_->starts_with('@')) sort_by_->remove_prefix(1);
    Order& order = selection_.order.emplace(Order{.descending = descending_});
    if (const auto vector = selection_.query.find_distance(*sort_by_)) {
      order.vector = *vector;
      search_.has_numeric_sort_keys = true;
      return;
    }
    order.field = definition_.find(*sort_by_);
    if (!order.field)
      throw Refusal("Property `" + excerpt(*sort_by_) + "` not loaded nor in schema");
    // RediSearch has the field as a string if it has loaded the whole hash.
    search_.has_numeric_sort_keys = definition_.fields[*order.field].sortable ||
                                    definition_.on_json || returned_ || !search_.has_content;
  }

  void add_columns() {
    if (returned_) {
      for (const auto& [identifier, name] : parse_identifiers(*returned_)) {
        selection_.add_column(definition_, identifier, name);
      }
      return;
    }
    selection_.add_distances(definition_);
    if (sort_by_) selection_.add_column(definition_, *sort_by_, *sort_by_);
    selection_.all_values = true;
  }

  const Definition& definition_;
  ArgumentReader in_;
  Search search_;
  Selection& selection_ = search_.selection;
  SharedOptions shared_;
  size_t count_;
  std::optional<Args> returned_;
  std::optional<std::string_view> sort_by_;
  bool descending_ = false;
  std::vector<Clause> filters_;
};

void write_hit(ReplyWriter& reply, const Search& search, const Hit& hit) {
  const auto label = [&](std::string_view name) {
    if (reply.resp3()) reply.simple(name);
  };
  if (reply.resp3()) reply.map(2 + search.with_scores + search.with_sort_keys + search.has_content);
  label("id");
  reply.bulk(hit.key);
  if (search.with_scores) {
    label("score");
    reply.double_(hit.score);
  }
  if (search.with_sort_keys) {
    label("sortkey");
    const bool is_number = search.has_numeric_sort_keys && hit.sort_key.number() != nullptr;
    if (!search.selection.order || hit.sort_key.is_null()) {
      reply.null();
    } else {
      reply.bulk((is_number ? "#" : "$") + hit.sort_key.to_string());
    }
  }
  if (search.has_content) {
    label("extra_attributes");
    write_row(reply, hit.row);
  }
  label("values");
  if (reply.resp3()) reply.array(0);
}

void reply_search(const Search& search, const Definition& definition,
                  std::span<const std::string> parts, ReplyWriter& reply, Pace& pace) {
  std::vector<Hit> hits;
  size_t rank = 0;
  const uint64_t total = merge_parts(search.selection, parts, pace, [&](Hit hit) {
    if (rank >= search.offset && rank < search.selection.wanted) hits.push_back(std::move(hit));
    ++rank;
  });
  if (search.highlight.is_used()) {
    Highlighter highlighter(definition, search.selection, search.highlight, pace);
    for (Hit& hit : hits) highlighter.apply(hit.row);
  }
  const auto write_hits = [&] {
    for (Hit& hit : hits) {
      write_hit(reply, search, hit);
      pace.step_bytes(memory_bytes(std::exchange(hit.row, {})));
    }
  };
  const size_t elements = 1 + search.with_scores + search.with_sort_keys + search.has_content;
  write_results(reply, total, hits.size(), elements, write_hits);
}

IndexPlan plan_search(ShardSearch& shard, const std::shared_ptr<const Definition>& definition,
                      const Request& request) {
  const auto search = std::make_shared<const Search>(
      SearchParser(*definition, request.args, search_defaults(shard, *definition)).take());
  return {.timeout_ms = search->selection.timeout_ms,
          .compute_part =
              [search](const ShardScope& scope) { return run_selection(search->selection, scope); },
          .combine = [search, definition](
                         std::span<const std::string> parts, ReplyWriter& reply,
                         Pace& pace) { reply_search(*search, *definition, parts, reply, pace); }};
}

std::vector<std::string> explained_query(CommandContext& context) {
  const auto live = search_of(context).catalog().find(context.args[1]);
  if (live == nullptr) throw Refusal(no_such_index(context.args[1]));
  const Definition& definition = *live->definition();
  const Search search =
      SearchParser(definition, context.args, search_defaults(search_of(context), definition))
          .take();
  return explain(search.selection.query, definition);
}

void ft_explain_command(CommandContext& context) {
  std::string text;
  for (const std::string& line : explained_query(context)) text += line + '\n';
  context.reply.bulk(text);
}

// As in Redis, the last line is empty.
void ft_explaincli_command(CommandContext& context) {
  const std::vector<std::string> lines = explained_query(context);
  context.reply.array(lines.size() + 1);
  for (const std::string& line : lines) context.reply.bulk(line);
  context.reply.bulk("");
}

constexpr CommandSpec kSearchCommands[] = {
    CommandSpec("ft.search", -3, kReads, {}, handler<index_command<plan_search>>,
                "index query NOCONTENT? VERBATIM? WITHSCORES? WITHSORTKEYS? "
                "RETURN=return(count:integer identifier*)? SORTBY=sortby(field order<ASC|DESC>?)? "
                "SUMMARIZE? HIGHLIGHT? SCORER=scorer? "
                "LIMIT=limit(offset:integer num:integer)? TIMEOUT=timeout:integer? "
                "PARAMS=params(nargs:integer values(name value)*)? DIALECT=dialect:integer?",
                "1.0.0", "O(D) for D documents that match the most selective clause.",
                "Finds the indexed documents that match a query.", kOverAllSlots),
    CommandSpec("ft.explain", -3, kReads, {}, handler<ft_explain_command>,
                "index query DIALECT=dialect:integer?", "1.0.0", "O(C) for C clauses.",
                "Shows how a query is parsed, as one text.", kOverAllSlots),
    CommandSpec("ft.explaincli", -3, kReads, {}, handler<ft_explaincli_command>,
                "index query DIALECT=dialect:integer?", "1.0.0", "O(C) for C clauses.",
                "Shows how a query is parsed, line by line.", kOverAllSlots),
};

}  // namespace

Planner search_planner() { return plan_search; }

ConstList<CommandSpec> search_commands() { return kSearchCommands; }

}  // namespace quorate::redis::search
