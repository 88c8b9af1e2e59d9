// StreamId is the id of a stream entry: a time in Unix ms and a sequence number. The RDB format and
// the stream type (types/stream) share it. Thread: any.
#pragma once

#include <array>
#include <charconv>
#include <compare>
#include <cstdint>
#include <optional>
#include <string>

namespace quorate::redis {

struct StreamId {
  uint64_t ms = 0;
  uint64_t sequence = 0;
  auto operator<=>(const StreamId&) const = default;

  static constexpr StreamId last() { return {UINT64_MAX, UINT64_MAX}; }
  // Returns nothing for the highest id.
  std::optional<StreamId> next() const {
    if (sequence != UINT64_MAX) return StreamId{ms, sequence + 1};
    if (ms != UINT64_MAX) return StreamId{ms + 1, 0};
    return std::nullopt;
  }
  // Returns nothing for 0-0.
  std::optional<StreamId> previous() const {
    if (sequence != 0) return StreamId{ms, sequence - 1};
    if (ms != 0) return StreamId{ms - 1, UINT64_MAX};
    return std::nullopt;
  }
};

// Formats the id as clients see it, such as "1700000000000-0".
inline std::string stream_id_text(StreamId id) {
  constexpr size_t kDigitsMax = 20;
  std::array<char, 2 * kDigitsMax + 1> text{};
  char* end = std::to_chars(text.data(), text.data() + kDigitsMax, id.ms).ptr;
  *end++ = '-';
  return {text.data(), std::to_chars(end, end + kDigitsMax, id.sequence).ptr};
}

}  // namespace quorate::redis
