#include "quorate/coordinator/values/string_ref.h"

#include <algorithm>
#include <array>

namespace quorate::coordinator {
namespace {

constexpr uint64_t kPieceBytes = StringRef::kPieceBytes;
constexpr size_t kNumberBytes = 4;

// The highest byte first, so that the order of ids is that of pieces.
std::array<char, 1 + kNumberBytes> id_of(uint64_t piece) {
  std::array<char, 1 + kNumberBytes> id{static_cast<char>(storage::ElementType::piece)};
  object::put_big_endian(id.data() + 1, static_cast<uint32_t>(piece));
  return id;
}
std::string_view view(const std::array<char, 1 + kNumberBytes>& id) {
  return {id.data(), id.size()};
}

uint64_t number_in(std::string_view id) { return object::get_big_endian<uint32_t>(id.data() + 1); }

}  // namespace

uint64_t KeySpace::size_of_pieces(const storage::Collection& pieces) const {
  const storage::ElementView last = pieces.tree().at(pieces.size() - 1);
  std::string scratch;
  return number_in(last.id) * kPieceBytes + text(last.state, scratch).size();
}

std::string_view KeySpace::join_pieces(const storage::Collection& pieces, uint64_t from,
                                       uint64_t bytes, std::string& joined) const {
  const uint64_t size = size_of_pieces(pieces);
  from = std::min(from, size);
  const uint64_t end = from + std::min(bytes, size - from);
  joined.assign(end - from, '\0');
  if (joined.empty()) return joined;
  const storage::ElementTree& tree = pieces.tree();
  size_t rank = tree.rank_of(tree.place_of(view(id_of(from / kPieceBytes))));
  storage::ElementPlace place = tree.place_at(rank);
  std::string scratch;
  for (; rank < pieces.size(); ++rank, tree.move(place, storage::ElementTree::Way::on)) {
    const storage::ElementView piece = place.element();
    const uint64_t begin = number_in(piece.id) * kPieceBytes;
    if (begin >= end) break;
    const std::string_view held = text(piece.state, scratch);
    const uint64_t first = std::max(begin, from);
    const uint64_t last = std::min(begin + held.size(), end);
    if (first >= last) continue;
    held.copy(joined.data() + (first - from), last - first, first - begin);
  }
  return joined;
}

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
  do {  // also once for nothing, which is a change all the same
    const uint64_t offset = from % kPieceBytes;
    const size_t taken = std::min(part.size(), kPieceBytes - offset);
    const auto id = id_of(from / kPieceBytes);
    std::string scratch;
    std::string piece;
    if (const auto state = space_.element(key_, view(id))) piece = space_.text(*state, scratch);
    piece.resize(std::max(piece.size(), offset + taken));
    piece.replace(offset, taken, part.substr(0, taken));
    space_.put_element(key_, view(id), piece, 0);
    from += taken;
    part.remove_prefix(taken);
  } while (!part.empty());
}

}  // namespace quorate::coordinator
