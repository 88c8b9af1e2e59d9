// The layout of a long string that is stored in pieces.
//
// A long string that commands change in part, such as a bitmap, is stored as a collection whose
// elements are pieces of the string. A change then costs one piece in memory, in the journal and
// in replication. Bytes before the end of the last piece that no piece covers are zeros.
// KeySpace::text() joins the pieces, and StringRef (types/string/string_ref.h) writes them.
//
// Thread: any.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "quorate/object/codec.h"
#include "quorate/storage/value/collection.h"

namespace quorate::coordinator {

inline constexpr uint64_t kStringPieceBytes = 512;

// The element id of a piece: the type tag, then the piece's number. The number is big-endian, so
// that ids sort in the order of the pieces.
class PieceId {
 public:
  explicit PieceId(uint64_t number) {
    object::put_big_endian(bytes_.data() + 1, static_cast<uint32_t>(number));
  }
  std::string_view view() const { return {bytes_.data(), bytes_.size()}; }
  static uint64_t number_in(std::string_view id) {
    return object::get_big_endian<uint32_t>(id.data() + 1);
  }

 private:
  std::array<char, 1 + sizeof(uint32_t)> bytes_{static_cast<char>(storage::ElementType::piece)};
};

}  // namespace quorate::coordinator
