#include "quorate/engine/engine_statistics.h"

#include <algorithm>
#include <utility>

namespace quorate::redis {
namespace {

constexpr size_t kErrorCodesMax = 128;

}  // namespace

void KeyLookups::add(const KeyLookups& other) {
  by_database_.resize(std::max(by_database_.size(), other.by_database_.size()));
  for (size_t db = 0; db < other.by_database_.size(); ++db) {
    by_database_[db].hits += other.by_database_[db].hits;
    by_database_[db].misses += other.by_database_[db].misses;
  }
}

KeyLookups::Counts KeyLookups::all() const {
  Counts sum;
  for (const Counts& counts : by_database_) {
    sum.hits += counts.hits;
    sum.misses += counts.misses;
  }
  return sum;
}

void EngineStatistics::reset(size_t command_ids) {
  *this = {};
  for (auto* counters : {&calls, &rejected, &failed, &took_us}) counters->resize(command_ids);
}

void EngineStatistics::sample_rates() {
  commands_per_s = commands - std::exchange(sampled_commands, commands);
  input_bytes_per_s = input_bytes - std::exchange(sampled_input_bytes, input_bytes);
  output_bytes_per_s = output_bytes - std::exchange(sampled_output_bytes, output_bytes);
}

void EngineStatistics::count_error(std::string_view text) {
  ++error_replies;
  const std::string_view code = text.substr(0, text.find_first_of(" \r"));
  if (const auto known = errors.find(code); known != errors.end()) {
    ++known->second;
  } else if (errors.size() < kErrorCodesMax) {
    errors.emplace(code, 1);
  }
}

}  // namespace quorate::redis
