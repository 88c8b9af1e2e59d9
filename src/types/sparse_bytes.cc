#include "types/sparse_bytes.h"

#include <algorithm>

#include "quorate/protocol/resp/byte_order.h"

namespace quorate::redis {

// The node counts and not its incarnation, because each writer has a copy of a sketch's counters.
uint64_t counting_writer(coordinator::KeySpace& space) {
  if (!space.store().replicated()) return 0;
  const object::NodeId& node = space.actors().actor(space.store().shape().actor)->node;
  return object::key_hash({reinterpret_cast<const char*>(node.data()), node.size()}, 0);
}

std::string SparseBytes::name_of(size_t piece) const {
  return sortable_name(prefix_, static_cast<uint32_t>(piece));
}

const char* SparseBytes::stored(size_t piece) {
  static constexpr Piece kZeros{};
  const auto bytes = value_->part(name_of(piece), scratch_);
  return bytes && bytes->size() == kPieceBytes ? bytes->data() : kZeros.data();
}

SparseBytes::Buffered* SparseBytes::find(size_t piece) {
  if (places_.empty()) {
    const auto found = std::ranges::find(buffered_, piece, &Buffered::number);
    return found == buffered_.end() ? nullptr : &*found;
  }
  const auto found = places_.find(static_cast<uint32_t>(piece));
  return found == places_.end() ? nullptr : &buffered_[found->second];
}

SparseBytes::Buffered& SparseBytes::buffer(size_t piece) {
  constexpr size_t kScannedMax = 16;
  if (Buffered* const known = find(piece)) return *known;
  buffered_.reserve(kScannedMax);
  Buffered& added = buffered_.emplace_back(static_cast<uint32_t>(piece));
  std::copy_n(stored(piece), kPieceBytes, added.bytes.begin());
  while (buffered_.size() > kScannedMax && places_.size() < buffered_.size()) {
    const auto place = static_cast<uint32_t>(places_.size());
    places_.emplace(buffered_[place].number, place);
  }
  return added;
}

// A command with many items reads the same pieces again and again.
std::string_view SparseBytes::read(size_t offset) {
  constexpr size_t kCachedPiecesMax = 200'000, kUncachedReads = 32;
  const size_t number = offset / kPieceBytes;
  const bool caches = buffered_.size() < kCachedPiecesMax && ++reads_ > kUncachedReads;
  const Buffered* const known = caches ? &buffer(number) : find(number);
  const char* const piece = known != nullptr ? known->bytes.data() : stored(number);
  return {piece + offset % kPieceBytes, piece + kPieceBytes};
}

char* SparseBytes::change(size_t offset) {
  Buffered& piece = buffer(offset / kPieceBytes);
  piece.has_changed = true;
  return &piece.bytes[offset % kPieceBytes];
}

std::vector<size_t> SparseBytes::changed() const {
  std::vector<size_t> numbers;
  numbers.reserve(buffered_.size());
  for (const Buffered& piece : buffered_) {
    if (piece.has_changed) numbers.push_back(piece.number);
  }
  std::ranges::sort(numbers);
  return numbers;
}

void SparseBytes::flush() {
  const std::vector<size_t> numbers = changed();
  const auto write_pieces = [&] {
    for (const size_t number : numbers) {
      value_->update(name_of(number), [&](std::string_view /*before*/) {
        return std::string_view(find(number)->bytes.data(), kPieceBytes);
      });
    }
  };
  if (!numbers.empty()) value_->update_together(write_pieces);
  buffered_.clear();
  if (!places_.empty()) places_ = {};
}

std::string SparseBytes::copy(size_t offset, size_t size) {
  flush();
  const size_t first = offset / kPieceBytes, skipped = offset % kPieceBytes;
  const size_t pieces = (skipped + size + kPieceBytes - 1) / kPieceBytes;
  std::string bytes(pieces * kPieceBytes, '\0');
  const std::string until = name_of(first + pieces);
  value_->visit_from(name_of(first), [&](std::string_view name, std::string_view piece) {
    if (name >= until) return false;
    if (name.size() == until.size() && piece.size() == kPieceBytes)
      piece.copy(&bytes[(big_endian(name.substr(prefix_.size())) - first) * kPieceBytes],
                 kPieceBytes);
    return true;
  });
  bytes.erase(0, skipped).resize(size);
  return bytes;
}

void SparseBytes::assign(size_t offset, std::string_view bytes) {
  while (!bytes.empty()) {
    const std::string_view part = bytes.substr(0, kPieceBytes - offset % kPieceBytes);
    update(offset / kPieceBytes, [&](Piece& piece) {
      char* const first = &piece[offset % kPieceBytes];
      if (std::string_view(first, part.size()) == part) return false;
      part.copy(first, part.size());
      return true;
    });
    offset += part.size();
    bytes.remove_prefix(part.size());
  }
}

}  // namespace quorate::redis
