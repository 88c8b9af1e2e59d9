// The seeds that a test runs. Three environment variables change them:
//
//   QUORATE_FIRST_SEED   the first of the consecutive seeds, by default 1
//   QUORATE_SEEDS        makes this a long run, of that many times the usual number of seeds
//   QUORATE_SEED         the only seed, to replay a failure
//
// Other runs take an eighth of the usual number. Builds with sanitizers are many times slower, and
// always take a sixteenth.
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string>

namespace quorate::sim {

struct Seeds {
  uint64_t first = 1;
  uint64_t count = 1;

#ifdef QUORATE_SANITIZED
  static constexpr bool kSanitized = true;
#else
  static constexpr bool kSanitized = false;
#endif

  // Tells whether tests have the time for their full size.
  static bool is_full_size() { return !kSanitized && std::getenv("QUORATE_SEEDS") != nullptr; }

  // Returns the number by which this run divides the usual amount of work.
  static uint64_t share() {
    if (kSanitized) return 16;
    return is_full_size() ? 1 : 8;
  }

  static Seeds from_environment(uint64_t usual) {
    const char* const alone = std::getenv("QUORATE_SEED");
    if (alone != nullptr) return {std::stoull(alone), 1};
    const uint64_t wanted = usual * variable("QUORATE_SEEDS");
    return {variable("QUORATE_FIRST_SEED"), std::max<uint64_t>(wanted / share(), 1)};
  }

  // Returns the number in an environment variable, or 1 if it is not set.
  static uint64_t variable(const char* name) {
    const char* const value = std::getenv(name);
    return value == nullptr ? 1 : std::stoull(value);
  }
};

}  // namespace quorate::sim
