// These functions write and read times as operators type them, in the format of RFC 3339.
//
// Units: seconds since the Unix epoch. Thread: any.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace quorate::runtime {

// Returns, for example, "2026-03-01T14:05:09Z".
std::string format_utc_time(uint64_t unix_s);

// Reads a number of Unix seconds, or a calendar date of ISO 8601 with or without a time and its
// separators. A fraction of a second is dropped. A space may replace the T, and a time without a
// zone is in UTC. The years are 1970 to 9999.
std::optional<uint64_t> parse_utc_time(std::string_view text);

}  // namespace quorate::runtime
