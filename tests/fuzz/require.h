// require() ends the process, which a fuzzer reports as a finding, unless the condition holds.
#pragma once

#include <cstdlib>

namespace quorate::redis {

inline void require(bool holds) {
  if (!holds) std::abort();
}

}  // namespace quorate::redis
