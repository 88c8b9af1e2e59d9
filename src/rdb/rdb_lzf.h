// LZF, in which Redis compresses strings of more than 20 bytes. Thread: any.
// Source: the format of liblzf 3.6.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace quorate::redis {

// No string or packed collection of Redis is larger.
inline constexpr uint64_t kLzfBytesMax = uint64_t{1} << 30;

// Replaces `to` by what `packed` stands for. False if that is malformed or not `size` bytes; memory
// stays within 88 times the input.
[[nodiscard]] bool unpack_lzf(std::string_view packed, uint64_t size, std::string& to);

}  // namespace quorate::redis
