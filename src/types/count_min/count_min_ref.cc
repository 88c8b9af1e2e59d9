#include "types/count_min/count_min_ref.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

#include "quorate/object/murmur.h"
#include "quorate/object/wire.h"
#include "quorate/protocol/resp/byte_order.h"

namespace quorate::redis {
namespace {

static_assert(std::endian::native == std::endian::little,
              "counters are stored as they are in memory");

constexpr std::string_view kCellSizePart = "c";

// Adds `amount` to the counter at that address, and returns the result.
uint32_t counter_plus(const char* stored, uint64_t amount) {
  uint32_t counter = 0;
  std::memcpy(&counter, stored, sizeof counter);
  return static_cast<uint32_t>(std::min<uint64_t>(counter + amount, UINT32_MAX));
}

}  // namespace

CountMinRef::CountMinRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
    : parts_(space, key, kType) {
  std::string scratch;
  object::ByteReader root(parts_.part({}, scratch).value_or(""));
  const CountMinImage size{big_endian(root.raw(sizeof width_)),
                           big_endian(root.raw(sizeof depth_))};
  if (!size.has_valid_size()) return;
  width_ = static_cast<uint32_t>(size.width);
  depth_ = static_cast<uint32_t>(size.depth);
  parts_.visit_prefixed('w' + dimensions(), [this](std::string_view id, std::string_view total) {
    array_named(std::string(id)).total = object::ByteReader(total).varint();
  });
}

std::string CountMinRef::dimensions() const {
  std::string bytes;
  append_sortable(bytes, width_);
  append_sortable(bytes, depth_);
  return bytes;
}

CountMinRef::Array& CountMinRef::array_named(const std::string& id) {
  return arrays_.try_emplace(id, Array{SparseBytes(parts_, 'p' + id)}).first->second;
}

// The ID depends on the dimensions, because a sketch with others may be created concurrently.
CountMinRef::Array& CountMinRef::array_of(uint64_t writer) {
  return array_named(sortable_name({}, object::key_hash(dimensions(), writer)));
}

size_t CountMinRef::offset_of(std::string_view item, uint32_t row) const {
  return sizeof(uint32_t) * (size_t{row} * width_ + object::murmur32(item, row) % width_);
}

uint64_t CountMinRef::total() const {
  uint64_t sum = 0;
  for (const auto& [id, array] : arrays_) sum += array.total;
  return sum;
}

uint64_t CountMinRef::cell_bytes() {
  std::string scratch;
  const auto stored = parts_.part(kCellSizePart, scratch);
  return stored ? object::ByteReader(*stored).varint() : sizeof(uint32_t);
}

CountMinImage CountMinRef::image() {
  CountMinImage image{width_, depth_, total(), std::vector<uint32_t>(width() * depth()),
                      cell_bytes()};
  for (auto& [id, array] : arrays_) {
    const std::string bytes = array.counters.copy(0, image.bytes().size());
    for (size_t i = 0; i < image.counters.size(); ++i) {
      image.counters[i] = counter_plus(&bytes[i * sizeof(uint32_t)], image.counters[i]);
    }
  }
  return image;
}

// All nodes assign to the same array, so that concurrent assignments do not add up.
void CountMinRef::assign(const CountMinImage& image) {
  width_ = static_cast<uint32_t>(image.width);
  depth_ = static_cast<uint32_t>(image.depth);
  parts_.reset(dimensions());
  arrays_.clear();
  if (image.cell_bytes != sizeof(uint32_t)) {
    parts_.put(kCellSizePart, wire::encode(image.cell_bytes));
  }
  if (image.counters.empty()) return;
  Array& array = array_of(0);
  array.counters.assign(0, image.bytes());
  array.total = image.total;
  array.has_changed = true;
  flush();
}

uint32_t CountMinRef::estimate(std::string_view item) {
  uint32_t least = UINT32_MAX;
  for (uint32_t row = 0; row < depth_ && least != 0; ++row) {
    const size_t offset = offset_of(item, row);
    uint32_t sum = 0;
    for (auto& [id, array] : arrays_) sum = counter_plus(array.counters.read(offset).data(), sum);
    least = std::min(least, sum);
  }
  return least;
}

void CountMinRef::add(std::string_view item, uint64_t amount) {
  Array& own = array_of(counting_writer(parts_.space()));
  for (uint32_t row = 0; row < depth_; ++row) {
    char* const stored = own.counters.change(offset_of(item, row));
    const uint32_t sum = counter_plus(stored, amount);
    std::memcpy(stored, &sum, sizeof sum);
  }
  own.total += amount;
  own.has_changed = true;
}

void CountMinRef::flush() {
  for (auto& [id, array] : arrays_) {
    if (!std::exchange(array.has_changed, false)) continue;
    array.counters.flush();
    parts_.put(('w' + dimensions()).append(id), wire::encode(array.total));
  }
}

}  // namespace quorate::redis
