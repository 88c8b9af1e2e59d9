// StringRef: a string as the commands see it that read or change a part of it.
//
// One that has grown long and is changed in part is kept in pieces, the elements of a collection,
// so that a change costs no more than its piece, here, in the journal and in other replicas. A
// piece is named by its number. What no piece holds, up to the end of the last one, is zeros.
// Thread: the shard's.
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
  static constexpr uint64_t kWholeBytesMax = 4096;  // longer ones are put into pieces

  // REQUIRES: the key does not exist, or is a string.
  StringRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
      : space_(space), key_(key) {}

  uint64_t size() const;
  // At most `bytes` from there on, fewer at the end. Views the value or `scratch`.
  std::string_view read(uint64_t from, uint64_t bytes, std::string& scratch) const;
  // Zeros fill what lies between the end and `from`. REQUIRES: `part` views nothing of the value.
  void write(uint64_t from, std::string_view part);

 private:
  void write_pieces(uint64_t from, std::string_view part);

  coordinator::KeySpace& space_;
  coordinator::KeyRef key_;
};

}  // namespace quorate::redis
