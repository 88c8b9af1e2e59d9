// RowUnpacker decodes a large row, or a head row and its segments, into entries on the thread that
// has read it. On the shard's thread that would delay all clients.
//
// It has its own copy of the actor table. Thread: any, because it is immutable.
#pragma once

#include <cstdint>

#include "quorate/storage/store/memory/cold_reader.h"
#include "quorate/storage/value/collection.h"

namespace quorate::storage {

class RowUnpacker {
 public:
  struct Limits {
    uint64_t large_bytes = 0;         // a smaller row is left as it is
    uint64_t resident_bytes_max = 0;  // the middle of a larger backlog stays cold

    friend bool operator==(const Limits&, const Limits&) = default;
  };

  RowUnpacker(const object::ActorTable& actors, uint64_t hash_seed, Limits limits)
      : actors_(actors), hash_seed_(hash_seed), limits_(limits) {}
  RowUnpacker(const RowUnpacker&) = delete;
  RowUnpacker& operator=(const RowUnpacker&) = delete;

  bool is_current(const object::ActorTable& actors, const Limits& limits) const {
    return actors.size() == actors_.size() && limits == limits_;
  }
  // Replaces the row by its entries. Their collections must be given the shard's CollectionContext
  // before they are used.
  void unpack(ColdResult& result, RowStore::ReadTransaction& rows) const;

 private:
  const object::ActorTable actors_;
  const CollectionContext context_{actors_};
  const uint64_t hash_seed_;
  const Limits limits_;
};

}  // namespace quorate::storage
