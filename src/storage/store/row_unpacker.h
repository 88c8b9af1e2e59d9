// RowUnpacker: makes the entries of a large row, or of a head row and its segments, on the thread
// that has read it. On the shard's thread that would delay all clients.
//
// It has its own copy of the actors. Thread: any; it does not change.
#pragma once

#include <cstdint>

#include "quorate/storage/store/cold_reader.h"
#include "quorate/storage/value/collection.h"

namespace quorate::storage {

class RowUnpacker {
 public:
  struct Limits {
    uint64_t large_bytes = 0;         // a smaller row is left as it is
    uint64_t resident_bytes_max = 0;  // of a backlog whose middle is loaded, too

    friend bool operator==(const Limits&, const Limits&) = default;
  };

  RowUnpacker(const object::ActorTable& actors, uint64_t hash_seed, Limits limits)
      : actors_(actors), hash_seed_(hash_seed), limits_(limits) {}
  RowUnpacker(const RowUnpacker&) = delete;
  RowUnpacker& operator=(const RowUnpacker&) = delete;

  bool is_current(const object::ActorTable& actors, const Limits& limits) const {
    return actors.size() == actors_.size() && limits == limits_;
  }
  // Replaces the row by its entries. Their collections need another context before they are used.
  void unpack(ColdResult& result, RowStore::ReadTransaction& rows) const;

 private:
  const object::ActorTable actors_;
  const CollectionContext context_{actors_};
  const uint64_t hash_seed_;
  const Limits limits_;
};

}  // namespace quorate::storage
