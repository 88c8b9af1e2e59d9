#include "rdb/rdb_lzf.h"

#include <cstring>

namespace quorate::redis {
namespace {

constexpr uint8_t kLiteralsMax = 32;      // A lower control byte is the number of literals minus 1.
constexpr size_t kLongCopy = 7;           // With this length, another length byte follows.
constexpr uint64_t kGrowthMax = 264 / 3;  // Three input bytes produce at most 264.

// The source may overlap the destination, in which case the bytes repeat.
void copy_back(char* to, size_t distance, size_t size) {
  while (size > distance) {
    std::memcpy(to, to - distance, distance);
    to += distance;
    size -= distance;
    distance *= 2;
  }
  std::memcpy(to, to - distance, size);
}

}  // namespace

bool unpack_lzf(std::string_view packed, uint64_t size, std::string& to) {
  if (size > kLzfBytesMax || size / kGrowthMax > packed.size()) return false;
  to.resize(size);
  const auto* in = reinterpret_cast<const uint8_t*>(packed.data());
  const uint8_t* const end = in + packed.size();
  size_t filled = 0;
  while (in < end) {
    const uint8_t control = *in++;
    if (control < kLiteralsMax) {
      const size_t run = control + size_t{1};
      if (run > static_cast<size_t>(end - in) || run > size - filled) return false;
      std::memcpy(to.data() + filled, in, run);
      in += run;
      filled += run;
      continue;
    }
    size_t run = control >> 5;
    if (run == kLongCopy && in < end) run += *in++;
    if (in == end) return false;
    run += 2;
    const size_t distance = (size_t{control} & 0x1f) * 256 + *in++ + 1;
    if (distance > filled || run > size - filled) return false;
    copy_back(to.data() + filled, distance, run);
    filled += run;
  }
  return filled == size;
}

}  // namespace quorate::redis
