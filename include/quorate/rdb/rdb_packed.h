// Reads and writes the compact formats in which Redis stores and serializes small collections:
// ziplist, listpack, zipmap and intset.
//
// PackedReader returns the elements in order; in a hash, fields and values alternate. Its errors
// are sticky, like those of object::ByteReader: after the first malformed element every read
// returns an empty result, and ok() is false. Thread: any. Source: Redis 7.2 ziplist.c, listpack.c,
// intset.c; 2.4 zipmap.c.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/object/codec.h"

namespace quorate::redis {

enum class PackedForm : uint8_t { ziplist, listpack, zipmap, intset };

class PackedReader {
 public:
  using Digits = std::array<char, 24>;

  PackedReader(PackedForm form, std::string_view bytes);

  [[nodiscard]] bool ok() const { return in_.ok(); }
  void reject() { in_.reject(); }
  // Whether another element follows. At the end, ok() says whether the collection was well-formed.
  bool more();
  // The result views the collection, or `digits` if the element is stored as a number.
  std::string_view next(Digits& digits);
  // Fails if the element is not an integer.
  int64_t next_integer();

 private:
  std::string_view ziplist_element(Digits& digits);
  std::string_view listpack_element(Digits& digits);
  std::string_view zipmap_element();
  std::string_view number(size_t bytes, Digits& digits);

  PackedForm form_;
  object::ByteReader in_{std::string_view()};  // the elements
  uint64_t taken_ = 0;
  std::optional<uint64_t> announced_;  // The number of elements, if the header gives it.
  uint64_t previous_bytes_ = 0;        // The size of a ziplist's previous element.
  size_t integer_bytes_ = 0;           // The size of each element of an intset.
};

// Builds a listpack.
class ListpackWriter {
 public:
  void text(std::string_view text);
  void integer(int64_t value);
  size_t bytes() const { return elements_.size(); }
  // Returns how many bytes text() adds.
  static size_t bytes_of(std::string_view text);
  // Returns the complete listpack and resets the writer.
  std::string take();

 private:
  void put(std::string_view head, std::string_view body);

  std::string elements_;
  uint32_t count_ = 0;
};

}  // namespace quorate::redis
