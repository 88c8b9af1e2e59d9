// Destination names the node and shard where a request runs. Thread: any.
#pragma once

#include <cstdint>
#include <optional>

#include "quorate/object/dot.h"
#include "quorate/object/key.h"

namespace quorate::redis {

// Returns a hash of the key and its database, which is the same for equal keys.
inline uint64_t key_number(const object::Key& key) { return key.id(); }

struct Destination {
  std::optional<object::NodeId> node;  // empty for this node
  unsigned shard = 0;
  // A batch for an elected coordinator has only the keys of this group, because each group commits
  // separately and has its own receipts. Otherwise it is 0.
  uint64_t group = 0;

  // The groups differ most often, and are cheapest to compare.
  friend bool operator==(const Destination& a, const Destination& b) {
    return a.group == b.group && a.shard == b.shard && a.node == b.node;
  }
};

}  // namespace quorate::redis
