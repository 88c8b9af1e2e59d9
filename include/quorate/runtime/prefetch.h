// Prefetches memory into the CPU's cache, so that the cache misses of several look-ups overlap.
#pragma once

namespace quorate::runtime {

// Starts reading `lines` cache lines, beginning with the one that contains `at`, which may be null.
// GCC may drop calls of a function that only prefetches. The empty asm statement prevents that.
inline void prefetch_lines(const void* at, int lines) {
  if (at == nullptr) return;
  for (int i = 0; i < lines; ++i) __builtin_prefetch(static_cast<const char*>(at) + 64 * i);
  asm volatile("" : : "r"(at));
}

}  // namespace quorate::runtime
