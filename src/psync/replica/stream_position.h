// StreamPosition: a place in the stream of commands that a master sends to its replicas.
//
// Thread: values.
#pragma once

#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace quorate::redis {

struct StreamPosition {
  std::string replication_id;  // of the stream: 40 hex digits
  uint64_t offset = 0;         // bytes before it
  uint16_t db = 0;             // selected there

  friend bool operator==(const StreamPosition&, const StreamPosition&) = default;
};

// As it is kept in the key space: "order db offset id".
inline std::string encode_position(const StreamPosition& position, uint64_t order) {
  return std::to_string(order) + " " + std::to_string(position.db) + " " +
         std::to_string(position.offset) + " " + position.replication_id;
}

// Nothing if it is none, or was kept under another order (cluster::FollowedMaster).
inline std::optional<StreamPosition> decode_position(std::string_view text, uint64_t order) {
  StreamPosition position;
  const char* at = text.data();
  const char* const end = text.data() + text.size();
  const auto take = [&](auto& number) {
    const auto [next, error] = std::from_chars(at, end, number);
    const bool ok = error == std::errc{} && next != end && *next == ' ';
    at = ok ? next + 1 : end;
    return ok;
  };
  uint64_t kept_under = 0;
  if (!take(kept_under) || !take(position.db) || !take(position.offset)) return std::nullopt;
  if (kept_under != order || at == end) return std::nullopt;
  position.replication_id.assign(at, end);
  return position;
}

}  // namespace quorate::redis
