// OlderNodes remembers which nodes have rejected a peer service as unknown. An entry expires, so
// that the service is tried again after the node has been upgraded.
//
// Thread: the shard's. Units: microseconds of the monotonic clock.
#pragma once

#include <cstdint>
#include <map>

#include "quorate/object/dot.h"

namespace quorate::redis {

class OlderNodes {
 public:
  void add(const object::NodeId& node, uint64_t now_us) {
    until_us_[node] = now_us + kRememberedUs;
  }
  bool contains(const object::NodeId& node, uint64_t now_us) const {
    const auto at = until_us_.find(node);
    return at != until_us_.end() && now_us < at->second;
  }

 private:
  static constexpr uint64_t kRememberedUs = 5'000'000;

  std::map<object::NodeId, uint64_t> until_us_;
};

}  // namespace quorate::redis
