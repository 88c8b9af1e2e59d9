// CRC-32C (Castagnoli) is the checksum of journal batches, rows and peer frames. It detects
// accidental damage, and gives no protection against tampering.
//
// The builds for x86-64 and arm64 use the processor's CRC instruction. Three streams are computed
// in parallel, because it has a latency of up to three cycles and a throughput of one per cycle.
// Other machines use slicing-by-8 tables. Thread: any. Source: RFC 3720 appendix B.4.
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

// The table-based implementation. It is used on other machines, and to test the instruction.
uint32_t crc32c_extend_portable(uint32_t crc, const void* data, size_t size);

}  // namespace quorate::runtime
