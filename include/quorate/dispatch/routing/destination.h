// Destination names the node and shard where a request runs. Thread: any.
#pragma once

#include <cstdint>
#include <optional>

#include "quorate/object/dot.h"
#include "quorate/object/key.h"

namespace quorate::redis {

struct Destination {
  std::optional<object::NodeId> node;  // empty for this node
  unsigned shard = 0;
  // The group of slots that has all keys of the batch, or 0 if writes need no majority. A batch
  // never spans groups, because each group commits separately and deduplicates its own retries.
  uint64_t group = 0;

  // The group is compared first, because it differs most often and is cheapest.
  friend bool operator==(const Destination& a, const Destination& b) {
    return a.group == b.group && a.shard == b.shard && a.node == b.node;
  }
};

}  // namespace quorate::redis
