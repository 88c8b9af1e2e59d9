// IndexRange is a range of positions in a string, as GETRANGE, BITCOUNT and BITPOS take it. Thread:
// any. Source: Redis 7.2 t_string.c and bitops.c.
#pragma once

#include <algorithm>
#include <cstdint>

namespace quorate::redis {

struct IndexRange {
  int64_t first = 0;
  int64_t last = -1;  // inclusive; the range is empty if this is less than `first`

  bool empty() const { return first > last; }
  int64_t size() const { return last - first + 1; }

  // Resolves negative positions, which count from the end, and clamps the range to `size`.
  IndexRange within(int64_t size) const {
    const auto from_begin = [size](int64_t at) {
      return std::max<int64_t>(at < 0 ? size + at : at, 0);
    };
    return {from_begin(first), std::min(from_begin(last), size - 1)};
  }
  // Whether both positions are negative and in reverse order. GETRANGE and BITCOUNT then find
  // nothing, even where within() would clamp both to the first position.
  bool reversed_at_end() const { return first < 0 && last < 0 && first > last; }
};

}  // namespace quorate::redis
