#include "types/time_series/series_options.h"

#include <algorithm>
#include <cmath>

#include "quorate/object/counter.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/words.h"
#include "quorate/types/time_series/compaction_policy.h"

namespace quorate::redis::series {
namespace {

std::optional<int64_t> integer_at(Args words, size_t index) {
  return index < words.size() ? object::parse_integer(words[index]) : std::nullopt;
}

std::optional<uint64_t> parse_duration(std::string_view text) {
  constexpr std::string_view kUnits = "msMhd";
  constexpr uint64_t kUnitMs[] = {1, 1000, 60'000, 3'600'000, 86'400'000};
  const size_t unit = text.empty() ? std::string_view::npos : kUnits.find(text.back());
  if (unit == std::string_view::npos) return std::nullopt;
  const auto number = parse_time(text.substr(0, text.size() - 1));
  if (!number || *number > kTimeMax / kUnitMs[unit]) return std::nullopt;
  return *number * kUnitMs[unit];
}

}  // namespace

std::optional<std::vector<DefaultRule>> parse_compaction_policy(std::string_view text) {
  std::vector<DefaultRule> rules;
  while (!text.empty()) {
    std::string_view rule = runtime::next_word(text, ';');
    const auto aggregator = aggregator_named(runtime::next_word(rule, ':'));
    const auto duration = parse_duration(runtime::next_word(rule, ':'));
    const auto retention = parse_duration(runtime::next_word(rule, ':'));
    const auto alignment = parse_duration(rule.empty() ? "0m" : rule);
    if (!aggregator || duration.value_or(0) == 0 || !retention || !alignment) return std::nullopt;
    if (rules.size() == kRulesMax) return std::nullopt;
    rules.push_back({*aggregator, *duration, *retention, *alignment});
  }
  return rules;
}

Args before(Args words, std::string_view keyword) {
  const auto is_keyword = [keyword](std::string_view word) { return same_name(word, keyword); };
  return {words.begin(), std::ranges::find_if(words, is_keyword)};
}

std::optional<Args> after(Args words, std::string_view keyword) {
  const size_t at = before(words, keyword).size();
  if (at == words.size()) return std::nullopt;
  return words.subspan(at + 1);
}

std::optional<uint64_t> parse_time(std::string_view word) {
  const int64_t number = object::parse_integer(word).value_or(-1);
  if (number < 0) return std::nullopt;
  return static_cast<uint64_t>(number);
}

std::optional<double> parse_value(std::string_view word) {
  const auto value = runtime::number_in<double>(word);
  if (!value || std::isinf(*value)) return std::nullopt;
  return std::isnan(*value) ? kNan : *value;
}

Parsed<TimeRange> parse_time_range(std::string_view from, std::string_view to) {
  const auto first = from == "-" ? uint64_t{0} : parse_time(from);
  const auto last = to == "+" ? kTimeMax : parse_time(to);
  if (!first) return std::unexpected("ERR TSDB: wrong fromTimestamp");
  if (!last) return std::unexpected("ERR TSDB: wrong toTimestamp");
  return TimeRange{*first, *last};
}

Parsed<DuplicatePolicy> parse_policy(Args words, std::string_view keyword) {
  const auto rest = after(before(words, "LABELS"), keyword);
  if (!rest) return DuplicatePolicy::unset;
  if (rest->empty()) return std::unexpected("ERR TSDB: Couldn't parse DUPLICATE_POLICY");
  if (const auto policy = policy_named(rest->front())) return *policy;
  return std::unexpected("ERR TSDB: Unknown DUPLICATE_POLICY");
}

Root default_root(const EngineSettings& settings) {
  return {.retention_ms = settings.ts_retention_ms,
          .chunk_bytes = settings.ts_chunk_bytes,
          .is_compressed = settings.ts_encoding == "compressed",
          .policy = policy_named(settings.ts_duplicate_policy).value_or(DuplicatePolicy::block),
          .ignored_time_ms = settings.ts_ignored_time_ms,
          .ignored_difference = settings.ts_ignored_difference};
}

Parsed<Root> parse_settings(Args words, Root root) {
  words = before(words, "LABELS");
  if (const auto rest = after(words, "RETENTION")) {
    const auto retention = integer_at(*rest, 0);
    if (!retention) return std::unexpected("ERR TSDB: Couldn't parse RETENTION");
    if (*retention < 0) return std::unexpected("TSDB: Couldn't parse RETENTION");
    root.retention_ms = static_cast<uint64_t>(*retention);
  }
  if (const auto rest = after(words, "CHUNK_SIZE")) {
    const auto bytes = integer_at(*rest, 0);
    if (!bytes) return std::unexpected("ERR TSDB: Couldn't parse CHUNK_SIZE");
    root.chunk_bytes = static_cast<uint64_t>(*bytes);
    if (!is_chunk_size(root.chunk_bytes)) {
      return std::unexpected(
          "ERR TSDB: CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]");
    }
  }
  if (const auto rest = after(words, "ENCODING")) {
    if (rest->empty()) return std::unexpected(kWrongArity);
    root.is_compressed = same_name(rest->front(), "COMPRESSED");
    if (!root.is_compressed && !same_name(rest->front(), "UNCOMPRESSED"))
      return std::unexpected("ERR TSDB: unknown ENCODING parameter");
  }
  if (after(words, "UNCOMPRESSED")) root.is_compressed = false;
  const auto policy = parse_policy(words, "DUPLICATE_POLICY");
  if (!policy) return std::unexpected(policy.error());
  if (*policy != DuplicatePolicy::unset) root.policy = *policy;
  if (const auto rest = after(words, "IGNORE")) {
    const auto time = integer_at(*rest, 0);
    const double difference = rest->size() < 2 ? kNan : parse_value((*rest)[1]).value_or(kNan);
    if (!time || std::isnan(difference)) return std::unexpected("ERR TSDB: Couldn't parse IGNORE");
    if (*time < 0 || difference < 0)
      return std::unexpected("ERR TSDB: IGNORE arguments cannot be negative");
    root.ignored_time_ms = static_cast<uint64_t>(*time);
    root.ignored_difference = difference;
  }
  return root;
}

Parsed<Labels> parse_labels(Args words) {
  Labels labels;
  for (Args rest = after(words, "LABELS").value_or(Args()); rest.size() >= 2;
       rest = rest.subspan(2)) {
    if (rest[0].empty() || rest[1].empty() ||
        rest[1].find_first_of("(),") != std::string_view::npos)
      return std::unexpected("ERR TSDB: Couldn't parse LABELS");
    labels.emplace_back(rest[0], rest[1]);
  }
  return labels;
}

}  // namespace quorate::redis::series
