// Decompresses LZF, with which Redis compresses strings of more than 20 bytes. Thread: any. Source:
// the format of liblzf 3.6.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace quorate::redis {

// No string or packed collection of Redis is larger.
inline constexpr uint64_t kLzfBytesMax = uint64_t{1} << 30;

// Decompresses `packed` into `to`. Returns false if it is malformed or does not yield `size` bytes.
// It allocates at most 88 times the size of the input.
[[nodiscard]] bool unpack_lzf(std::string_view packed, uint64_t size, std::string& to);

}  // namespace quorate::redis
