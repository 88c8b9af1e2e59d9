// CRC-32C (Castagnoli) is the checksum of journal batches, rows and peer frames. It detects
// accidental damage, and gives no protection against tampering.
//
// With SSE 4.2, which the build's x86-64 baseline includes, three streams are computed in parallel,
// because the instruction has a latency of three cycles and a throughput of one per cycle. Other
// machines use slicing-by-8 tables. Thread: any. Source: RFC 3720 appendix B.4.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace quorate::runtime {

// Extends the checksum `crc` by `size` bytes at `data`. Pass 0 to start a new checksum.
uint32_t crc32c_extend(uint32_t crc, const void* data, size_t size);

inline uint32_t crc32c(std::string_view bytes) {
  return crc32c_extend(0, bytes.data(), bytes.size());
}

// The table-based implementation. It is used in builds without SSE 4.2, and to test the other one.
uint32_t crc32c_extend_portable(uint32_t crc, const void* data, size_t size);

}  // namespace quorate::runtime
