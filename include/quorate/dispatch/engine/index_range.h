// IndexRange: positions in a string as GETRANGE, BITCOUNT and BITPOS name them. Thread: any.
// Source: Redis 7.2 t_string.c and bitops.c.
#pragma once

#include <algorithm>
#include <cstdint>

namespace quorate::redis {

struct IndexRange {
  int64_t first = 0;
  int64_t last = -1;  // included; before `first`: nothing

  bool empty() const { return first > last; }
  int64_t size() const { return last - first + 1; }

  // Negative positions count from the end; what lies outside of `size` is cut off.
  IndexRange within(int64_t size) const {
    const auto from_begin = [size](int64_t at) {
      return std::max<int64_t>(at < 0 ? size + at : at, 0);
    };
    return {from_begin(first), std::min(from_begin(last), size - 1)};
  }
  // Both count from the end, and the last comes first: GETRANGE and BITCOUNT find nothing, even
  // where within() would cut both off to the first position.
  bool reversed_at_end() const { return first < 0 && last < 0 && first > last; }
};

}  // namespace quorate::redis
