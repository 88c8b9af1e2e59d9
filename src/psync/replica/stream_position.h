// StreamPosition is a position in the replication stream of a master: what a replica needs for a
// partial resynchronisation.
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
  std::string replication_id;  // 40 hex digits
  uint64_t offset = 0;         // The number of bytes of the stream before this position.
  uint16_t db = 0;             // The database that the stream has selected at this position.

  friend bool operator==(const StreamPosition&, const StreamPosition&) = default;
};

// Returns the form that is stored in the keyspace: "order db offset id".
inline std::string encode_position(const StreamPosition& position, uint64_t order) {
  return std::to_string(order) + " " + std::to_string(position.db) + " " +
         std::to_string(position.offset) + " " + position.replication_id;
}

// Returns nothing if the text is malformed, or was stored under another REPLICAOF
// (cluster::ReplicatedMaster::order).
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
