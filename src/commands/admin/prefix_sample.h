// sample_prefixes() estimates how many keys and bytes each prefix has in the memory of one shard.
//
// The sample is the keys whose hash is below a bound. The bound doubles until the sample explains
// the exact total of bytes, and its standard error is small. So a few huge keys make it visit all
// keys, and are not missed. Thread: the shard's.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "quorate/engine/shard_env.h"
#include "quorate/object/wire.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

class AclUsers;

struct PrefixQuery {
  // Only keys that begin with it count. A key's prefix extends it up to the next colon.
  std::string base;
  std::optional<object::SlotSet> slots;  // none: all
  const CommandSpec* spec = nullptr;
  uint64_t restricted_as = 0;  // Only keys that this user may read count.
};

struct PrefixShare {
  uint64_t keys = 0, bytes = 0, keys_without_expiry = 0, bytes_without_expiry = 0;

  void add(const PrefixShare& other);
  void fields(this auto& self, auto& io) {
    io(self.keys, self.bytes, self.keys_without_expiry, self.bytes_without_expiry);
  }
};

struct PrefixSample {
  using Prefix = std::pair<uint16_t, std::string>;  // with the database that clients see

  std::map<Prefix, PrefixShare> shares;
  PrefixShare others;  // the prefixes that are not listed
  uint64_t sampled_keys = 0, keys_on_disk = 0;

  void add(const PrefixSample& other);
  // Adds all but the largest prefixes to `others`.
  void keep_largest(size_t count);
  void fields(this auto& self, auto& io) {
    io(self.sampled_keys, self.keys_on_disk, self.others, wire::rest(self.shares));
  }
  std::string encode() const;
  static std::optional<PrefixSample> decode(std::string_view bytes);
};

runtime::Async<PrefixSample> sample_prefixes(ShardEnv& env, const AclUsers& users,
                                             PrefixQuery query);

}  // namespace quorate::redis
