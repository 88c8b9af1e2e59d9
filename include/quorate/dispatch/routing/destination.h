// Where requests run. Thread: pure functions.
#pragma once

#include <cstdint>
#include <optional>

#include "quorate/object/dot.h"
#include "quorate/object/key.h"

namespace quorate::redis {

// The same for equal keys.
inline uint64_t key_number(const object::Key& key) { return key.hash + key.db; }

struct Destination {
  std::optional<object::NodeId> node;  // nothing: this one
  unsigned shard = 0;

  friend bool operator==(const Destination&, const Destination&) = default;
};

}  // namespace quorate::redis
