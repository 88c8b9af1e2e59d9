// StringRef is the typed reference through which commands read or change a part of a string.
//
// A partial write converts a long string to pieces (coordinator/values/string_pieces.h), so that
// each later change costs only the pieces that it touches. Thread: the shard's.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/coordinator/values/string_pieces.h"

namespace quorate::redis {

class StringRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::string;
  static constexpr uint64_t kPieceBytes = coordinator::kStringPieceBytes;
  static constexpr uint64_t kWholeBytesMax = 4096;  // A partial write divides longer strings.

  // REQUIRES: the key does not exist, or is a string.
  StringRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
      : space_(space), key_(key) {}

  uint64_t size() const;
  // Returns up to `bytes` bytes from the offset `from`. The result views the value or `scratch`.
  std::string_view read(uint64_t from, uint64_t bytes, std::string& scratch) const;
  // A gap between the end and `from` is filled with zeros. REQUIRES: `part` does not view the
  // value.
  void write(uint64_t from, std::string_view part);

 private:
  void write_pieces(uint64_t from, std::string_view part);

  coordinator::KeySpace& space_;
  coordinator::KeyRef key_;
};

}  // namespace quorate::redis
