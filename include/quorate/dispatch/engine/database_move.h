// DatabaseMove maps the stored database numbers from before a SWAPDB to those after it. It is
// applied to whatever has resolved a database before the swap and runs after it.
//
// Thread: a value type.
#pragma once

#include <cstdint>
#include <utility>

#include "quorate/cluster/database_map.h"
#include "quorate/object/key.h"

namespace quorate::redis {

class DatabaseMove {
 public:
  DatabaseMove(cluster::DatabaseMap from, cluster::DatabaseMap to, uint64_t hash_seed)
      : from_(std::move(from)), to_(std::move(to)), hash_seed_(hash_seed) {}

  uint16_t operator()(uint16_t stored) const { return to_.stored(from_.shown(stored)); }
  object::Key operator()(const object::Key& key) const {
    return object::Key::of(key.name, (*this)(key.db), hash_seed_);
  }

 private:
  cluster::DatabaseMap from_, to_;
  uint64_t hash_seed_;
};

}  // namespace quorate::redis
