// These functions wrap OpenSSL's message digests. MD5 spreads tokens over the ring and has no
// security role. HMAC-SHA256 proves that a peer knows a secret. SHA1 names scripts. SHA256 is used
// to check passwords.
//
// Thread: pure functions. Sources: RFC 1321, RFC 2104 and FIPS 180-4.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

namespace quorate::runtime {

using Md5 = std::array<uint8_t, 16>;
using Sha1 = std::array<uint8_t, 20>;
using Sha256 = std::array<uint8_t, 32>;

Md5 md5(std::string_view bytes);
Sha1 sha1(std::string_view bytes);
Sha256 sha256(std::string_view bytes);

// The key may have any length, including 0.
Sha256 hmac_sha256(std::string_view key, std::string_view bytes);

// The running time depends only on the sizes, so comparing with a secret leaks nothing through
// timing.
bool equal_in_constant_time(std::string_view a, std::string_view b);

}  // namespace quorate::runtime
