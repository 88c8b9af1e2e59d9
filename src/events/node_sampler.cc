#include "quorate/events/node_sampler.h"

#include <algorithm>
#include <utility>

namespace quorate::server {

using redis::NodeSample;
using redis::SampleHistory;

NodeSample NodeSampler::totals_of(const redis::NodeStats& stats) {
  const redis::ShardStats& shards = stats.shards;
  constexpr uint64_t kSpanS = SampleHistory::kResolutions[0].span_s;
  NodeSample totals{.time_s = (stats.now_ms / 1000 + kSpanS / 2) / kSpanS * kSpanS};
  totals.values = {stats.memory.allocated,
                   stats.memory.limit,
                   stats.now_ms - std::min(stats.now_ms, stats.server.started_ms),
                   shards.engine.commands,
                   shards.engine.error_replies,
                   shards.engine.lookups.all().hits,
                   shards.engine.lookups.all().misses,
                   shards.store.evicted_keys,
                   shards.store.refilled_keys,
                   shards.store.refilled_ghosts};
  coordinator::LatencyHistogram execution;
  for (const auto& [command, latency] : shards.latencies) execution.add(latency);
  size_t at = NodeSample::kFields.size();
  for (const auto* const histogram : {&std::as_const(execution), &shards.cluster.write_latency}) {
    uint64_t below = 0;
    for (int bits = 0; std::cmp_less(bits + 1, NodeSample::kBuckets); ++bits) {
      const uint64_t before = std::exchange(below, histogram->below_power(bits));
      totals.values.at(at++) = below - before;
    }
    totals.values.at(at++) = histogram->total() - below;
  }
  return totals;
}

std::string NodeSampler::add(const NodeSample& totals) {
  std::string encoded;
  for (size_t i = 0; i < previous_.size(); ++i) {
    NodeSample sample = totals;
    sample.span_s = SampleHistory::kResolutions.at(i).span_s;
    if (sample.time_s % sample.span_s != 0 || sample.time_s == previous_.at(i).time_s) continue;
    const NodeSample before = std::exchange(previous_.at(i), totals);
    for (size_t field = NodeSample::kGauges; field < sample.values.size(); ++field) {
      // CONFIG RESETSTAT may have lowered the counter.
      if (sample.values.at(field) >= before.values.at(field))
        sample.values.at(field) -= before.values.at(field);
    }
    encoded += sample.encode();
  }
  return encoded;
}

}  // namespace quorate::server
