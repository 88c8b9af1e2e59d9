// WatchVersion is what WATCH records of a key, and EXEC compares
// (docs/internals/connections.md, "WATCH"). Its text is the number, followed by `@time@clock` if it
// has a moment.
//
// Thread: any; it is a plain value. The functions with a ShardEnv need that of the key's shard.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/object/key.h"
#include "quorate/storage/store/absent_keys.h"

namespace quorate::redis {

class ShardEnv;

struct WatchVersion {
  // These replace the number when SWAPDB has exchanged the key's database.
  static constexpr uint64_t kAbsent = 0;    // The key did not exist, and still must not.
  static constexpr uint64_t kReplaced = 1;  // The key existed, so EXEC fails.

  // For a key that exists, this is the same on every replica. Otherwise it has 32 bits, and holds
  // only on one node and in one term.
  uint64_t number = kReplaced;
  // When the key was absent. It is missing if no other node could use it.
  std::optional<storage::AbsentKeys::Moment> moment = {};

  // REQUIRES: the key is in memory.
  static WatchVersion of(ShardEnv& env, const object::Key& key);
  static std::optional<WatchVersion> parse(std::string_view text);
  std::string text() const;

  bool is_absent() const { return number <= UINT32_MAX; }
  // Whether the numbers show that the key is unchanged.
  bool matches(const WatchVersion& now) const {
    return number == kAbsent ? now.is_absent() : number == now.number;
  }
  // Whether the key is unchanged, wherever it was watched. REQUIRES: the key is in memory.
  bool holds(ShardEnv& env, const object::Key& key) const;
};

}  // namespace quorate::redis
