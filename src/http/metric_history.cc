#include "http/metric_history.h"

#include <fmt/format.h>
#include <iterator>

#include "http/metrics.h"

namespace quorate::redis {

void MetricHistory::add(uint64_t now_ms, const InfoFields& fields) {
  if (samples_.size() == kSamplesMax) samples_.pop_front();
  Sample& sample = samples_.emplace_back(now_ms);
  for (size_t i = 0; i < kKept.size(); ++i) sample.values[i] = metric_sum(fields, kKept[i]);
}

std::string MetricHistory::json() const {
  std::string json = "[";
  const auto out = std::back_inserter(json);
  for (const Sample& sample : samples_) {
    fmt::format_to(out, "{}{{\"time\":{}", json.size() == 1 ? "" : ",", sample.time_ms);
    for (size_t i = 0; i < kKept.size(); ++i) {
      fmt::format_to(out, ",\"{}\":{}", kKept[i], sample.values[i]);
    }
    json += '}';
  }
  return json + "]";
}

}  // namespace quorate::redis
