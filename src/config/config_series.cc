// The directives of RedisTimeSeries, which set the defaults of a new time series.
#include <charconv>
#include <cmath>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/config/config_directives.h"
#include "quorate/runtime/words.h"
#include "quorate/types/time_series/compaction_policy.h"

#include "config/config_types.h"

namespace quorate::server {
namespace {

constexpr uint16_t kOfAllSeries = kMutable | kShared;

Directive series_word(std::string_view name, std::string Config::* field,
                      const std::vector<std::string_view>& words, std::string_view summary) {
  return one_word(name, field, "text", kOfAllSeries, summary, [words](std::string_view given) {
    return parse_choice(given, words).transform([&words](size_t index) { return words[index]; });
  });
}

runtime::Result<int64_t> parse_chunk_size(std::string_view word) {
  auto bytes = parse_integer(word, 48, 1 << 20);
  if (bytes && *bytes % 8 != 0) return runtime::fail("argument must be a multiple of 8");
  return bytes;
}

runtime::Result<double> parse_ignored_difference(std::string_view word) {
  const double value = runtime::number_in<double>(word).value_or(-1);
  if (!std::isfinite(value) || value < 0)
    return runtime::fail("argument must be a number that is not negative");
  return value;
}

// Redis prints six decimals. More are printed if those would change the value.
std::string show_ignored_difference(double value) {
  const std::string usual = std::to_string(value);
  char exact[32];
  char* const end = std::to_chars(exact, exact + sizeof exact, value).ptr;
  return std::stod(usual) == value ? usual : std::string(exact, end);
}

runtime::Result<std::string_view> checked_compaction_policy(std::string_view word) {
  if (!redis::series::parse_compaction_policy(word))
    return runtime::fail("argument must be rules such as max:1M:7d, separated by semicolons");
  return word;
}

}  // namespace

void add_series_directives(std::vector<Directive>& table) {
  table.push_back(integer("ts-retention-policy", &Config::ts_retention_ms, 0, INT64_MAX,
                          kOfAllSeries, "The default RETENTION of time series"));
  table.push_back(series_word("ts-duplicate-policy", &Config::ts_duplicate_policy,
                              {"block", "first", "last", "min", "max", "sum"},
                              "The default DUPLICATE_POLICY of time series"));
  table.push_back(series_word("ts-encoding", &Config::ts_encoding, {"compressed", "uncompressed"},
                              "The default ENCODING of time series"));
  table.push_back(one_word("ts-chunk-size-bytes", &Config::ts_chunk_bytes, "48..1048576",
                           kOfAllSeries, "The default CHUNK_SIZE of time series",
                           parse_chunk_size));
  table.push_back(integer("ts-ignore-max-time-diff", &Config::ts_ignored_time_ms, 0, INT64_MAX,
                          kOfAllSeries, "The default time of IGNORE"));
  table.push_back(one_word("ts-ignore-max-val-diff", &Config::ts_ignored_difference, "number",
                           kOfAllSeries, "The default difference of IGNORE",
                           parse_ignored_difference, show_ignored_difference));
  table.push_back(one_word("ts-compaction-policy", &Config::ts_compaction_policy, "rules",
                           kOfAllSeries, "The rules of a time series that a write creates",
                           checked_compaction_policy));
}

}  // namespace quorate::server
