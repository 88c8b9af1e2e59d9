#include "quorate/types/string/string_ref.h"

#include <algorithm>

namespace quorate::redis {

uint64_t StringRef::size() const {
  if (!key_.exists) return 0;
  if (key_.in_pieces()) return space_.size_of_pieces(*key_.entry->collection());
  std::string scratch;
  return space_.text(key_, scratch).size();
}

std::string_view StringRef::read(uint64_t from, uint64_t bytes, std::string& scratch) const {
  if (!key_.exists) return {};
  if (key_.in_pieces()) {
    return space_.join_pieces(*key_.entry->collection(), from, bytes, scratch);
  }
  const std::string_view whole = space_.text(key_, scratch);
  return whole.substr(std::min<uint64_t>(from, whole.size()), bytes);
}

void StringRef::write(uint64_t from, std::string_view part) {
  if (key_.exists && key_.in_pieces()) return write_pieces(from, part);
  const uint64_t expiry_ms = key_.exists ? key_.expiry_ms() : 0;
  std::string scratch;
  std::string whole(read(0, UINT64_MAX, scratch));
  const uint64_t size = std::max(whole.size(), from + part.size());
  if (size <= kWholeBytesMax) {
    whole.resize(size);
    whole.replace(from, part.size(), part);
    return space_.put(key_, whole, expiry_ms);
  }
  if (key_.exists) space_.remove(key_);
  write_pieces(0, whole);
  write_pieces(from, part);
  if (expiry_ms != 0) space_.set_expiry(key_, expiry_ms);
}

void StringRef::write_pieces(uint64_t from, std::string_view part) {
  do {  // An empty part also counts as a change.
    const uint64_t offset = from % kPieceBytes;
    const size_t taken = std::min(part.size(), kPieceBytes - offset);
    const coordinator::PieceId id(from / kPieceBytes);
    std::string scratch;
    std::string piece;
    if (const auto state = space_.element(key_, id.view())) piece = space_.text(*state, scratch);
    piece.resize(std::max(piece.size(), offset + taken));
    piece.replace(offset, taken, part.substr(0, taken));
    space_.put_element(key_, id.view(), piece, 0);
    from += taken;
    part.remove_prefix(taken);
  } while (!part.empty());
}

}  // namespace quorate::redis
