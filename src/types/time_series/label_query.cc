#include "types/time_series/label_query.h"

#include <algorithm>
#include <bit>
#include <map>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/protocol/table/command_table.h"

#include "types/command_parts.h"

namespace quorate::redis::series {
namespace {

using Filter = LabelQuery::Filter;
using Kind = LabelQuery::Kind;

constexpr size_t kFiltersMax = 1024, kSelectedLabelsMax = 50;

bool is_matcher(const Filter& filter) { return filter.values && !filter.is_negated; }

// The forms are label=value, label!=value, the same with (value,…), and both without a value.
std::optional<Filter> parse_filter(std::string_view text) {
  const size_t at = text.find('=');
  if (at == std::string_view::npos) return std::nullopt;
  const bool is_negated = at > 0 && text[at - 1] == '!';
  const std::string label(text.substr(0, is_negated ? at - 1 : at));
  std::string_view list = text.substr(at + 1);
  if (list.empty() || label.empty()) return Filter{label, std::nullopt, !is_negated};
  std::vector<std::string> values;
  if (!list.starts_with('(')) return Filter{label, std::vector{std::string(list)}, is_negated};
  if (!list.ends_with(')')) return std::nullopt;
  list = list.substr(1, list.size() - 2);
  for (size_t begin = 0; !list.empty() && begin <= list.size(); begin += values.back().size() + 1) {
    if (values.emplace_back(list.substr(begin, list.find(',', begin) - begin)).empty())
      return std::nullopt;
  }
  std::ranges::sort(values);
  return Filter{label, std::move(values), is_negated};
}

// The functions that fill a LabelQuery return an error, which is empty if there is none.
ParseError parse_filters(Args words, LabelQuery& query) {
  if (words.size() > kFiltersMax) return "ERR TSDB: a query can have at most 1024 filters";
  for (const std::string_view word : words) {
    std::optional<Filter> filter = parse_filter(word);
    if (!filter) return "ERR TSDB: failed parsing labels";
    query.filters.push_back(*std::move(filter));
  }
  if (std::ranges::any_of(query.filters, is_matcher)) return {};
  return "ERR TSDB: please provide at least one matcher";
}

ParseError parse_shown_labels(Args options, LabelQuery& query) {
  query.shows_labels = after(options, "WITHLABELS").has_value();
  std::optional<Args> names = after(options, "SELECTED_LABELS");
  if (!names) return {};
  if (query.shows_labels) return "ERR TSDB: cannot accept WITHLABELS and SELECT_LABELS together";
  for (const std::string_view keyword :
       {"AGGREGATION", "ALIGN", "COUNT", "FILTER_BY_TS", "FILTER_BY_VALUE", "LATEST"}) {
    names = before(*names, keyword);
  }
  if (names->empty()) return "ERR TSDB: SELECT_LABELS should have at least 1 parameter";
  if (names->size() > kSelectedLabelsMax) return "ERR TSDB: reached max size for SELECT_LABELS";
  query.selected_labels.assign(names->begin(), names->end());
  return {};
}

ParseError parse_grouping(Args words, LabelQuery& query) {
  if (words.size() != 3 || !same_name(words[1], "REDUCE")) return kWrongArity;
  query.group_label = std::string(words[0]);
  query.reducer = aggregator_named(words[2]).value_or(Aggregator::twa);
  if (query.reducer == Aggregator::twa || query.reducer == Aggregator::first ||
      query.reducer == Aggregator::last) {
    return "ERR TSDB: Invalid reducer type";
  }
  if (query.range.aggregators.size() <= 1) return {};
  return "ERR TSDB: GROUPBY is not allowed when multiple aggregators are specified";
}

ParseError parse_range_query(Args words, LabelQuery& query) {
  const Args options = before(words.subspan(2), "FILTER");
  const Direction direction = query.kind == Kind::range ? Direction::forward : Direction::backward;
  Parsed<RangeQuery> range = RangeQuery::parse(words.first(2 + options.size()), direction);
  if (!range) return range.error();
  query.range = *std::move(range);
  const auto rest = after(words, "FILTER");
  if (!rest) return "ERR TSDB: missing FILTER argument";
  if (after(options, "GROUPBY")) return "ERR TSDB: GROUPBY should always come after filter";
  const Args filters = before(*rest, "GROUPBY");
  if (filters.empty()) return "ERR TSDB: missing labels for filter argument";
  ParseError error = parse_shown_labels(options, query);
  if (error.empty()) error = parse_filters(filters, query);
  const auto grouping = after(*rest, "GROUPBY");
  return grouping && error.empty() ? parse_grouping(*grouping, query) : error;
}

std::string value_of_label(const Labels& labels, const std::string& name) {
  const auto found = std::ranges::find(labels, name, &Labels::value_type::first);
  return found == labels.end() ? "" : found->second;
}

// Writes the beginning of the entry of a series or a group, which has `parts` further parts.
void write_head(ReplyWriter& reply, const LabelQuery& query, const Match& match, size_t parts) {
  if (!reply.resp3()) reply.array(2 + parts);
  reply.bulk(match.name);
  if (reply.resp3()) reply.array(1 + parts);
  if (query.shows_labels) return write_labels(reply, match.labels);
  Labels selected;
  for (const std::string& name : query.selected_labels)
    selected.emplace_back(name, value_of_label(match.labels, name));
  write_labels(reply, selected);
}

void write_list(ReplyWriter& reply, std::string_view name,
                const std::vector<std::string_view>& items) {
  reply.map(1);
  reply.bulk(name);
  write_text_array(reply, items);
}

Rows reduce(const LabelQuery& query, const std::vector<const Match*>& members) {
  std::vector<Sample> samples;
  for (const Match* const member : members) {
    const Rows& rows = member->rows;
    for (size_t i = 0; i < rows.times.size(); ++i)
      samples.push_back({rows.times[i], rows.values[i]});
  }
  std::ranges::stable_sort(samples, {}, &Sample::time);
  if (query.range.direction == Direction::backward) std::ranges::reverse(samples);
  Rows rows;
  for (size_t i = 0; i < samples.size() && rows.times.size() < query.range.count;) {
    const uint64_t time = samples[i].time;
    Summary summary;
    for (; i < samples.size() && samples[i].time == time; ++i) summary.add(samples[i]);
    const bool has_no_sum = query.reducer == Aggregator::sum && summary.valid == 0;
    rows.add({time, has_no_sum ? kNan : summary.result(query.reducer)});
  }
  return rows;
}

void write_groups(ReplyWriter& reply, const LabelQuery& query, const std::vector<Match>& matches) {
  const std::string& label = *query.group_label;
  std::map<std::string, std::vector<const Match*>> groups;
  for (const Match& match : matches) groups[value_of_label(match.labels, label)].push_back(&match);
  groups.erase("");
  reply_map_or_array(reply, groups.size());
  for (const auto& [value, members] : groups) {
    std::vector<std::string_view> sources;
    std::string joined;
    for (const Match* const member : members) {
      if (!sources.empty()) joined += ',';
      joined += sources.emplace_back(member->name);
    }
    Match group{std::string(label).append("=").append(value), {{label, value}}};
    if (!reply.resp3() || !query.shows_labels) {
      group.labels.emplace_back("__reducer__", name_of(query.reducer));
      group.labels.emplace_back("__source__", joined);
    }
    write_head(reply, query, group, reply.resp3() ? 3 : 1);
    if (reply.resp3()) {
      write_list(reply, "reducers", {name_of(query.reducer)});
      write_list(reply, "sources", sources);
    }
    reduce(query, members).write(reply);
  }
}

}  // namespace

std::string Match::encode() const {
  std::string bytes;
  object::ByteWriter out(bytes);
  out.sized(name);
  out.sized(encode_labels(labels));
  out.fixed64(version);
  out.varint(rows.times.size());
  for (const uint64_t time : rows.times) out.varint(time);
  for (const double value : rows.values) out.fixed64(std::bit_cast<uint64_t>(value));
  return bytes;
}

std::optional<Match> Match::decode(std::string_view bytes) {
  object::ByteReader in(bytes);
  Match match{std::string(in.sized()), decode_labels(in.sized())};
  match.version = in.fixed64();
  Rows& rows = match.rows;
  rows.times.resize(in.count(1 + sizeof(double)));
  for (uint64_t& time : rows.times) time = in.varint();
  while (in.remaining() != 0) rows.values.push_back(std::bit_cast<double>(in.fixed64()));
  if (!in.ok() || rows.values.size() < rows.times.size()) return std::nullopt;
  return match;
}

Parsed<LabelQuery> LabelQuery::parse(Kind kind, Args words) {
  LabelQuery query{.kind = kind};
  ParseError error;
  if (kind == Kind::names) {
    error = parse_filters(words, query);
  } else if (kind != Kind::newest) {
    error = words.size() < 2 ? kWrongArity : parse_range_query(words, query);
  } else if (const auto filters = after(words, "FILTER")) {
    const Args options = before(words, "FILTER");
    query.range = RangeQuery::newest(after(options, "LATEST").has_value());
    error = parse_shown_labels(options, query);
    if (error.empty()) error = parse_filters(*filters, query);
  } else {
    error = kWrongArity;
  }
  if (!error.empty()) return std::unexpected(error);
  return query;
}

Labels LabelQuery::required_labels() const {
  const Filter& matcher = *std::ranges::find_if(filters, is_matcher);
  Labels labels;
  for (const std::string& value : *matcher.values) labels.emplace_back(matcher.label, value);
  return labels;
}

bool LabelQuery::matches(const Labels& labels) const {
  return std::ranges::all_of(filters, [&labels](const Filter& filter) {
    return filter.is_negated != std::ranges::any_of(labels, [&filter](const auto& label) {
             return label.first == filter.label &&
                    (!filter.values || std::ranges::binary_search(*filter.values, label.second));
           });
  });
}

// Redis reads the series of a group forwards, and reverses only the reduced rows. The direction
// matters to `first` and `last`, which follow the order of reading.
Parsed<Rows> LabelQuery::read(SeriesRef& series, std::optional<Sample> open) const {
  const auto follows_order = [](Aggregator aggregator) {
    return aggregator == Aggregator::first || aggregator == Aggregator::last;
  };
  if (!group_label || range.direction == Direction::forward ||
      std::ranges::none_of(range.aggregators, follows_order)) {
    return range.run(series, open);
  }
  RangeQuery forward = range;
  forward.direction = Direction::forward;
  forward.count = RangeQuery().count;
  return forward.run(series, open);
}

void LabelQuery::write(ReplyWriter& reply, std::vector<Match> matches) const {
  if (group_label) return write_groups(reply, *this, matches);
  if (kind == Kind::names) {
    reply.set(matches.size());
    for (const Match& match : matches) reply.bulk(match.name);
    return;
  }
  std::vector<std::string_view> aggregators;
  aggregators.reserve(range.aggregators.size());
  for (const Aggregator aggregator : range.aggregators) aggregators.push_back(name_of(aggregator));
  const bool names_aggregators = reply.resp3() && kind != Kind::newest;
  reply_map_or_array(reply, matches.size());
  for (const Match& match : matches) {
    write_head(reply, *this, match, names_aggregators ? 2 : 1);
    if (names_aggregators) write_list(reply, "aggregators", aggregators);
    if (kind == Kind::newest) {
      match.rows.write_one(reply);
    } else {
      match.rows.write(reply);
    }
  }
}

}  // namespace quorate::redis::series
