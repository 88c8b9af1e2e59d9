// These functions format numbers for people, as the status page does. Thread: any.
#pragma once

#include <cstdint>
#include <string>

namespace quorate::runtime {

// Returns, for example, "16,384".
std::string readable_count(uint64_t count);
// Returns, for example, "512 B" or "1.5 GiB".
std::string readable_bytes(uint64_t bytes);
// Returns, for example, "25 ms", "90 s" or "3 days".
std::string readable_duration(double seconds);

}  // namespace quorate::runtime
