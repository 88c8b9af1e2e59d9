// DatabaseMove maps the stored database numbers from before a SWAPDB to those after it. It is
// applied to whatever has resolved a database before the swap and runs after it.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <utility>

#include "quorate/cluster/database_map.h"
#include "quorate/engine/key_placement.h"

namespace quorate::redis {

class DatabaseMove {
 public:
  DatabaseMove(cluster::DatabaseMap from, cluster::DatabaseMap to, const KeyPlacement& placement)
      : from_(std::move(from)), to_(std::move(to)), placement_(placement) {}

  uint16_t operator()(uint16_t stored) const { return to_.stored(from_.shown(stored)); }
  object::Key operator()(const object::Key& key) const {
    return placement_.key(key.name, (*this)(key.db));
  }

 private:
  cluster::DatabaseMap from_, to_;
  const KeyPlacement& placement_;
};

}  // namespace quorate::redis
