#include "quorate/runtime/assert.h"

#include <cstdio>
#include <cstdlib>

#include "quorate/runtime/log.h"

namespace quorate::runtime {

void assertion_failed(const char* file, int line, const char* condition) noexcept {
  if (spdlog::should_log(spdlog::level::critical)) {
    spdlog::critical("{}:{}: assertion failed: {}", file, line, condition);
    spdlog::default_logger_raw()->flush();
  } else {
    // The log is switched off, but the reason for the abort must not be lost.
    std::fprintf(stderr, "%s:%d: assertion failed: %s\n", file, line, condition);
  }
  std::abort();
}

}  // namespace quorate::runtime
