// DigestScan reads the digests of the keys of one slot and database for anti-entropy, a portion at
// a time in the order of their hashes. Cold keys are digested on the reader threads and stay on
// disk. A key that changes meanwhile may be reported with its earlier value. Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

struct DigestedKey {
  uint64_t hash = 0;  // under this node's seed
  uint64_t digest = 0;
  bool live = false;  // not a tombstone
};
struct PortionDigests {
  std::vector<DigestedKey> keys;  // ascending by hash
  std::optional<uint64_t> end;    // where the next portion begins; nothing for the last one
  bool damaged = false;           // keys of unreadable rows are missing
};

class DigestScan {
 public:
  enum class Of : uint8_t {
    shown,     // digest_of(): equal on replicas that show the same, and 0 for a tombstone
    versions,  // key_digest()
  };
  using Done = std::move_only_function<void(const runtime::Result<PortionDigests>&)>;

  // Calls `done` at once if no key is cold. REQUIRES: the store has the database.
  static void read(ShardStore& store, const RowKey& from, Of what, Done done);

 private:
  static runtime::Result<PortionDigests> join(ShardStore& store, const RowKey& from, Of what,
                                              const std::vector<ColdResult>& rows, bool more);
};

}  // namespace quorate::storage
