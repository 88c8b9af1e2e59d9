// OutputBuffer stores the unsent bytes of one connection. Replies are appended at the end, and the
// socket consumes them from the front.
//
// The buffer is one contiguous allocation whose size is a power of two (a jemalloc size class), so
// that all replies of a turn are sent with one write. It grows geometrically and keeps the capacity
// that a busy connection uses. It shrinks after it has been emptied kDrainsBeforeShrink times in a
// row without having been more than a quarter full. release_idle() frees an empty buffer.
//
// Invariant: begin_ <= end_ <= capacity_, and begin_ == end_ == 0 when empty. Pointers and views
// into the buffer are valid until the next non-const call. Sizes are in bytes. Running out of
// memory throws std::bad_alloc, as in every other container. Thread: the connection's.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>
#include <utility>

#include "quorate/runtime/assert.h"

namespace quorate::redis {

class OutputBuffer {
 public:
  static constexpr size_t kSmallestBytes = 512;
  // The buffer does not shrink below this while in use.
  static constexpr size_t kKeptBytes = 16 * 1024;
  static constexpr uint32_t kDrainsBeforeShrink = 32;

  OutputBuffer() = default;
  OutputBuffer(const OutputBuffer&) = delete;
  OutputBuffer& operator=(const OutputBuffer&) = delete;
  OutputBuffer(OutputBuffer&& other) noexcept;
  OutputBuffer& operator=(OutputBuffer&& other) noexcept;
  ~OutputBuffer();

  // Returns space for at least `bytes` after the end. Call commit() with the number of bytes
  // written. REQUIRES: not called inside write_within().
  char* reserve(size_t bytes) {
    if (capacity_ - end_ < bytes) [[unlikely]] {
      make_room(bytes);
    }
    return end();
  }
  // Like reserve(), but returns false if the limit of write_within() forbids growing.
  bool try_reserve(size_t bytes) {
    if (capacity_ - end_ >= bytes) [[likely]]
      return true;
    return make_room_within_limit(bytes);
  }
  char* end() { return data_ + end_; }
  void commit(size_t bytes) {
    QUORATE_ASSERT(bytes <= capacity_ - end_);
    end_ += bytes;
  }
  void append(std::string_view bytes) {
    if (bytes.empty() || !try_reserve(bytes.size())) return;
    std::memcpy(end(), bytes.data(), bytes.size());
    end_ += bytes.size();
  }

  // Calls `write` and drops whatever would make the buffer allocate for more than `size_max` bytes.
  // Returns false if the limit was exceeded; what `write` appended is then incomplete. Calls may be
  // nested, and the lower limit then applies.
  template <class Write>
  bool write_within(size_t size_max, const Write& write) {
    const size_t outer_size_max = std::exchange(size_max_, std::min(size_max, size_max_));
    const bool outer_overflowed = std::exchange(overflowed_, false);
    write();
    size_max_ = outer_size_max;
    const bool exceeds_outer = overflowed_ && outer_size_max <= size_max;
    return !std::exchange(overflowed_, outer_overflowed || exceeds_outer) && size() <= size_max;
  }

  const char* data() const { return data_ + begin_; }
  size_t size() const { return end_ - begin_; }
  bool empty() const { return begin_ == end_; }
  std::string_view view() const { return {data_ + begin_, end_ - begin_}; }

  // Returns the allocated size, which is what the buffer costs in memory.
  size_t capacity() const { return capacity_; }

  // Drops the first `bytes` after the socket has accepted them. REQUIRES: bytes <= size().
  void consume(size_t bytes) {
    QUORATE_ASSERT(bytes <= size());
    begin_ += bytes;
    if (begin_ == end_) drained();
  }
  void clear() { consume(size()); }

  // Shortens the content to `bytes`, which discards a reply that was appended after that point.
  // REQUIRES: bytes <= size().
  void truncate(size_t bytes) {
    QUORATE_ASSERT(bytes <= size());
    end_ = begin_ + bytes;
    if (bytes == 0) begin_ = end_ = 0;
  }

  // Frees the allocation if the buffer is empty. A timer calls this for idle connections.
  void release_idle();

 private:
  void make_room(size_t bytes);
  bool make_room_within_limit(size_t bytes);
  void resize(size_t capacity);
  void drained() {
    if (capacity_ > kKeptBytes) [[unlikely]] {
      note_drain();
    }
    begin_ = end_ = 0;
  }
  void note_drain();

  char* data_ = nullptr;
  size_t capacity_ = 0;
  size_t begin_ = 0;
  size_t end_ = 0;
  size_t peak_ = 0;             // largest end_ of the drains counted in small_drains_
  size_t size_max_ = SIZE_MAX;  // set by write_within()
  uint32_t small_drains_ = 0;
  bool overflowed_ = false;
};

}  // namespace quorate::redis
