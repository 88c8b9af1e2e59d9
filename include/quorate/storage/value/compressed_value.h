// The payload of a compressed string or packed collection, the same in memory and in its row:
//
//     head | id of the dictionary, 0: none | bytes of the rest | the rest as a frame of zstd
//
// The head is what a collection says before its elements, so that its type is known without
// expanding it; a string has none. Numbers are varints. The frame lacks zstd's magic number.
// Thread: any. See docs/internals/compression.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/storage/value/entry.h"

struct ZSTD_CDict_s;
struct ZSTD_DDict_s;

namespace quorate::storage {

// Values that are expected to look alike.
struct Family {
  uint16_t db = 0;
  Form form = Form::raw;
  std::string prefix;  // of their keys (dictionary_trainer.h); empty: any
  auto operator<=>(const Family&) const = default;
};

// What the values of a family have in common. Immutable.
class Dictionary {
 public:
  using Id = uint32_t;
  static constexpr Id kNone = 0;

  // Null if zstd does not take the bytes.
  static std::shared_ptr<const Dictionary> make(Id id, Family family, std::string bytes);

  Id id = kNone;
  Family family;
  std::string bytes;
  std::shared_ptr<const ZSTD_DDict_s> for_expanding = nullptr;
};

struct CompressedValue {
  // To expand a longer one would hold up other clients.
  static constexpr size_t kPlainBytesMax = 256u << 10;

  // Views the payload; nothing if it is malformed.
  static std::optional<CompressedValue> parse(Form form, std::string_view payload);

  size_t plain_bytes() const { return head.size() + rest_bytes; }
  // Writes plain_bytes() to `out`. `with` is the dictionary of that id. False if the frame is
  // malformed.
  bool expand(const Dictionary* with, char* out) const;

  std::string_view head;
  Dictionary::Id dictionary = Dictionary::kNone;
  size_t rest_bytes = 0;
  std::string_view frame;
};

// Compresses with one dictionary, or without any.
class ValueEncoder {
 public:
  ValueEncoder() = default;
  explicit ValueEncoder(const Dictionary& dictionary);

  Dictionary::Id dictionary() const { return id_; }
  // Appends the payload. REQUIRES: at most kPlainBytesMax; a collection is a packed one.
  void encode(Form form, std::string_view plain, std::string& out) const;

 private:
  Dictionary::Id id_ = Dictionary::kNone;
  std::shared_ptr<const ZSTD_CDict_s> tables_;
};

}  // namespace quorate::storage
