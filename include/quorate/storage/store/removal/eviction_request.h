// A replica that is full compares all keys that it stores, but only a key's leader may evict it.
// These are the request that the replica then sends, and the leader's response.
//
// The leader has a veto, because a replica can learn of a use some seconds late. Thread: the
// shard's. See docs/internals/eviction.md.
#pragma once

#include <cstdint>
#include <string>

#include "quorate/object/key.h"
#include "quorate/storage/table/eviction.h"

namespace quorate::storage {

// The limit that the replica has reached. Messages contain the number.
enum class EvictionReason : uint8_t { memory = 0, database = 1, disk = 2 };

struct EvictionRequest {
  std::string name;
  uint64_t hash = 0;
  uint16_t slot = 0, db = 0;
  EvictionReason reason = EvictionReason::memory;
  KeyUse use;          // as the replica knows it
  uint64_t bytes = 0;  // what the replica expects to free

  object::Key key() const { return {name, hash, slot, db}; }
};

// Messages contain the number.
enum class EvictionOutcome : uint8_t {
  failed = 0,  // The leader has not responded, lacks the key, or may not evict it now.
  evicted = 1,
  vetoed = 2,
};

struct EvictionResponse {
  EvictionOutcome outcome = EvictionOutcome::failed;
  KeyUse use = {};  // After a veto, this is what the leader knows.
};

// Sends requests to leaders. It ends each in a later turn, with KeyPools::end_request().
class EvictionRequester {
 public:
  virtual ~EvictionRequester() = default;
  virtual bool may_request(uint16_t slot) const = 0;
  // REQUIRES: may_request(request.slot).
  virtual void request(EvictionRequest request) = 0;
};

}  // namespace quorate::storage
