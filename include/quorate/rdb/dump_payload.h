// A DUMP payload is what DUMP returns and RESTORE accepts: a value, the RDB version that is needed
// to read it, and a checksum. Thread: any. Source: Redis 7.2 cluster.c.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {

// Appends the version and the checksum to a value that begins with its encoding byte, or to
// function libraries (FUNCTION DUMP).
std::string seal_payload(std::string value, RdbDialect dialect = RdbDialect::redis);

// Returns the same value in Valkey's dialect, for a server that has refused `payload`. Returns
// nothing unless the dialects differ for it, as they do for a hash with expiring fields.
std::optional<std::string> payload_for_valkey(std::string_view payload);

struct OpenPayload {
  std::string_view value;  // It begins with the encoding byte of this dialect.
  RdbDialect dialect;
};

// Returns nothing if the checksum is wrong or Quorate does not know the version.
std::optional<OpenPayload> open_payload(std::string_view payload);

// For a large payload the caller can compute the checksum in steps: `sum` is the crc64() of
// summed_part().
std::string_view summed_part(std::string_view payload);
std::optional<OpenPayload> open_payload(std::string_view payload, uint64_t sum);

}  // namespace quorate::redis
