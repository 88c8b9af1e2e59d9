// NodeSampler turns the statistics of this node into the samples of SampleHistory.
// Thread: one at a time.
#pragma once

#include <array>
#include <cstdint>
#include <string>

#include "quorate/commands/admin/info.h"
#include "quorate/engine/sample_history.h"

namespace quorate::server {

class NodeSampler {
 public:
  // Returns a sample whose counters are those since the node's start.
  static redis::NodeSample totals_of(const redis::NodeStats& stats);

  // Returns the encoded samples of the spans that end at the time of `totals`.
  std::string add(const redis::NodeSample& totals);

 private:
  std::array<redis::NodeSample, redis::SampleHistory::kResolutions.size()> previous_;
};

}  // namespace quorate::server
