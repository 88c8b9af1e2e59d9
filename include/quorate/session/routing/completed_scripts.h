// CompletedScripts remembers the scripts and functions that have completed on another node for a
// client of this shard. If a leader fails while it has a script, only such a script is sent to the
// next leader. An unknown one may have caused the crash. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_set.hpp>
#include <cstddef>
#include <cstdint>

#include "quorate/engine/request.h"

namespace quorate::redis {

class ShardEnv;

class CompletedScripts {
 public:
  // Returns a hash of the scripts that the request runs.
  static uint64_t id_of(const ShardEnv& env, const Request& request);

  bool contains(uint64_t id) const { return ids_.contains(id); }
  void add(uint64_t id) {
    if (ids_.size() == kIdsMax) ids_.clear();
    ids_.insert(id);
  }

 private:
  static constexpr size_t kIdsMax = 4096;

  boost::unordered_flat_set<uint64_t> ids_;
};

}  // namespace quorate::redis
