// ServerKind says which server has written a file or a replication stream, as far as that changes
// the meaning of its commands. Thread: any.
#pragma once

#include <cstdint>
#include <string_view>

namespace quorate::redis {

enum class ServerKind : uint8_t { redis, redis_before_8, valkey };

// `version` is that of a Redis, such as "7.4.2".
constexpr ServerKind redis_of_version(std::string_view version) {
  const bool is_early = version.size() > 1 && version[0] < '8' && version[1] == '.';
  return is_early ? ServerKind::redis_before_8 : ServerKind::redis;
}

}  // namespace quorate::redis
