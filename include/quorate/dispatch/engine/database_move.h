// DatabaseMove: from where databases were stored to where they are now, for what has been told a
// database before SWAPDB and is to run after it.
//
// Thread: values.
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
