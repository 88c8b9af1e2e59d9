#include "quorate/coordinator/values/string_pieces.h"

#include <algorithm>
#include <string>

#include "quorate/coordinator/values/key_space.h"

namespace quorate::coordinator {

uint64_t KeySpace::size_of_pieces(const storage::Collection& pieces) const {
  const storage::ElementView last = pieces.tree().at(pieces.size() - 1);
  std::string scratch;
  return PieceId::number_in(last.id) * kStringPieceBytes + text(last.state, scratch).size();
}

std::string_view KeySpace::join_pieces(const storage::Collection& pieces, uint64_t from,
                                       uint64_t bytes, std::string& joined) const {
  const uint64_t size = size_of_pieces(pieces);
  from = std::min(from, size);
  const uint64_t end = from + std::min(bytes, size - from);
  joined.assign(end - from, '\0');
  if (joined.empty()) return joined;
  const storage::ElementTree& tree = pieces.tree();
  size_t rank = tree.rank_of(tree.place_of(PieceId(from / kStringPieceBytes).view()));
  storage::ElementPlace place = tree.place_at(rank);
  std::string scratch;
  for (; rank < pieces.size(); ++rank, tree.move(place, storage::ElementTree::Way::forward)) {
    const storage::ElementView piece = place.element();
    const uint64_t begin = PieceId::number_in(piece.id) * kStringPieceBytes;
    if (begin >= end) break;
    const std::string_view stored = text(piece.state, scratch);
    const uint64_t first = std::max(begin, from);
    const uint64_t last = std::min(begin + stored.size(), end);
    if (first >= last) continue;
    stored.copy(joined.data() + (first - from), last - first, first - begin);
  }
  return joined;
}

}  // namespace quorate::coordinator
