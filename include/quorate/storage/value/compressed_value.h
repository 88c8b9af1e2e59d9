// This file defines the payload of a compressed string or packed collection. It is the same in
// memory and in the row on disk:
//
//     head | dictionary id (0: none) | uncompressed size of the rest | the rest as a zstd frame
//
// The head is the part of a collection's encoding that precedes its elements, so the type can be
// read without decompressing. A string has no head. Numbers are varints. The frame omits zstd's
// magic number. Thread: any. See docs/internals/compression.md.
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

// A group of values that are expected to be similar and therefore share a dictionary.
struct Family {
  uint16_t db = 0;
  Form form = Form::raw;
  std::string prefix;         // the key prefix (dictionary_trainer.h); empty matches any key
  std::string patterns = {};  // the ACL key patterns that cover the keys (key_patterns.h)
  auto operator<=>(const Family&) const = default;
};

// What else is known about the keys of the values on which a dictionary was trained. It tells
// whether the dictionary may still be used after the ACL key patterns have changed.
struct SampledKeys {
  std::string prefix;  // All of them begin with it.
  // These patterns cover none of them. Those that cannot match the prefix are left out.
  std::string other_patterns;
};

// A zstd dictionary trained on the values of one family. It is immutable.
class Dictionary {
 public:
  using Id = uint32_t;
  static constexpr Id kNone = 0;

  // Returns null if zstd rejects the bytes.
  static std::shared_ptr<const Dictionary> make(Id id, Family family, std::string bytes,
                                                SampledKeys keys = {});

  Id id = kNone;
  Family family;
  std::string bytes;
  SampledKeys keys = {};
  std::shared_ptr<const ZSTD_DDict_s> for_expanding = nullptr;
};

struct CompressedValue {
  // Decompressing a longer value would delay other clients.
  static constexpr size_t kPlainBytesMax = 256u << 10;

  // The result points into `payload`. Returns nullopt if the payload is malformed.
  static std::optional<CompressedValue> parse(Form form, std::string_view payload);

  size_t plain_bytes() const { return head.size() + rest_bytes; }
  // Decompresses plain_bytes() bytes to `out`. `with` is the dictionary whose id is `dictionary`.
  // Returns false if the frame is malformed.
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
  // Appends the compressed payload to `out`. REQUIRES: `plain` has at most kPlainBytesMax bytes,
  // and is a packed collection if the form is collection.
  void encode(Form form, std::string_view plain, std::string& out) const;

 private:
  Dictionary::Id id_ = Dictionary::kNone;
  std::shared_ptr<const ZSTD_CDict_s> tables_;
};

}  // namespace quorate::storage
