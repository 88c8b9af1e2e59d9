// CRC-64 as Redis computes it over DUMP payloads and RDB files: polynomial 0xad93d23594c935a9
// (Jones), reflected, without inversion. Thread: any.
#pragma once

#include <cstdint>
#include <string_view>

namespace quorate::redis {

// Extends the checksum `crc` by `bytes`. A new checksum starts from 0.
uint64_t crc64(uint64_t crc, std::string_view bytes);

}  // namespace quorate::redis
