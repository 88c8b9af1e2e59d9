// What DUMP answers and RESTORE takes: a value, the RDB version that it needs, and a checksum.
// Thread: any. Source: Redis 7.2 cluster.c.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {

// Of a value with its encoding first, or of libraries of functions (FUNCTION DUMP).
std::string seal_payload(std::string value);

struct OpenPayload {
  std::string_view value;  // its encoding first, as this dialect has it
  RdbDialect dialect;
};

// Nothing: the checksum is wrong, or the version is one that Quorate does not know.
std::optional<OpenPayload> open_payload(std::string_view payload);

// The same in steps, for a large payload: `sum` is the crc64() of its summed_part().
std::string_view summed_part(std::string_view payload);
std::optional<OpenPayload> open_payload(std::string_view payload, uint64_t sum);

}  // namespace quorate::redis
