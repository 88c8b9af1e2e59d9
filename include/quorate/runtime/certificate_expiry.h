// Reads when a TLS certificate expires. Thread: any; it reads a small file.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace quorate::runtime {

// Returns the Unix time for the first certificate of a PEM file, or nothing if it has none.
std::optional<uint64_t> certificate_expiry_s(const std::string& path);

}  // namespace quorate::runtime
