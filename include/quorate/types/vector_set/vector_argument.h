// Reads the vector that VADD and VSIM take, and builds their errors about it. Thread: any.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/protocol/resp/request_parser.h"

namespace quorate::redis {

inline constexpr std::string_view kInvalidVector = "ERR invalid vector specification";
inline constexpr int64_t kExplorationFactorMax = 1'000'000;

// Consumes "FP32 blob" or "VALUES count value ...". Returns nothing if that is malformed.
std::optional<std::vector<float>> take_vector(Args& rest);

std::string dimension_mismatch(size_t given, size_t stored);
std::string projection_mismatch(size_t given, size_t expected);

}  // namespace quorate::redis
