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
  Directive directive = text(name, field, kOfAllSeries, summary);
  directive.set = [field, words](Config& config, Words given) -> runtime::Status {
    const auto index = parse_choice(given[0], words);
    if (!index) return std::unexpected(index.error());
    config.*field = words[*index];
    return {};
  };
  return directive;
}

runtime::Status set_chunk_size(Config& config, Words words) {
  const auto bytes = parse_integer(words[0], 48, 1 << 20);
  if (!bytes) return std::unexpected(bytes.error());
  if (*bytes % 8 != 0) return runtime::fail("argument must be a multiple of 8");
  config.ts_chunk_bytes = static_cast<uint64_t>(*bytes);
  return {};
}

runtime::Status set_ignored_difference(Config& config, Words words) {
  const double value = runtime::number_in<double>(words[0]).value_or(-1);
  if (!std::isfinite(value) || value < 0)
    return runtime::fail("argument must be a number that is not negative");
  config.ts_ignored_difference = value;
  return {};
}

// Redis prints six decimals. More are printed if those would change the value.
std::string get_ignored_difference(const Config& config) {
  const std::string usual = std::to_string(config.ts_ignored_difference);
  char exact[32];
  char* const end = std::to_chars(exact, exact + sizeof exact, config.ts_ignored_difference).ptr;
  return std::stod(usual) == config.ts_ignored_difference ? usual : std::string(exact, end);
}

runtime::Status set_compaction_policy(Config& config, Words words) {
  if (!redis::series::parse_compaction_policy(words[0]))
    return runtime::fail("argument must be rules such as max:1M:7d, separated by semicolons");
  config.ts_compaction_policy = words[0];
  return {};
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
  table.push_back({"ts-chunk-size-bytes", "", "48..1048576", kOfAllSeries,
                   "The default CHUNK_SIZE of time series", set_chunk_size,
                   [](const Config& config) { return std::to_string(config.ts_chunk_bytes); }});
  table.push_back(integer("ts-ignore-max-time-diff", &Config::ts_ignored_time_ms, 0, INT64_MAX,
                          kOfAllSeries, "The default time of IGNORE"));
  table.push_back({"ts-ignore-max-val-diff", "", "number", kOfAllSeries,
                   "The default difference of IGNORE", set_ignored_difference,
                   get_ignored_difference});
  table.push_back({"ts-compaction-policy", "", "rules", kOfAllSeries,
                   "The rules of a time series that a write creates", set_compaction_policy,
                   [](const Config& config) { return config.ts_compaction_policy; }});
}

}  // namespace quorate::server
