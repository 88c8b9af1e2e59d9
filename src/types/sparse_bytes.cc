#include "types/sparse_bytes.h"

namespace quorate::redis {

// The node counts and not its incarnation, because each writer has a copy of a sketch's counters.
uint64_t counting_writer(coordinator::KeySpace& space) {
  if (!space.store().replicated()) return 0;
  const object::NodeId& node = space.actors().actor(space.store().shape().actor)->node;
  return object::key_hash({reinterpret_cast<const char*>(node.data()), node.size()}, 0);
}

std::string SparseBytes::name_of(size_t piece) const {
  std::string name = prefix_;
  append_sortable(name, static_cast<uint32_t>(piece));
  return name;
}

std::string_view SparseBytes::read(size_t offset) {
  static constexpr Piece kZeros{};
  const char* piece = kZeros.data();
  if (const auto buffered = changed_.find(offset / kPieceBytes); buffered != changed_.end()) {
    piece = buffered->second.data();
  } else if (const auto stored = value_->part(name_of(offset / kPieceBytes), scratch_)) {
    if (stored->size() == kPieceBytes) piece = stored->data();
  }
  return {piece + offset % kPieceBytes, piece + kPieceBytes};
}

char* SparseBytes::change(size_t offset) {
  const size_t number = offset / kPieceBytes;
  auto buffered = changed_.find(number);
  if (buffered == changed_.end()) {
    Piece piece{};
    read(number * kPieceBytes).copy(piece.data(), piece.size());
    buffered = changed_.emplace(number, piece).first;
  }
  return buffered->second.data() + offset % kPieceBytes;
}

void SparseBytes::flush() {
  for (const auto& [number, piece] : changed_)
    value_->put(name_of(number), {piece.data(), piece.size()});
  changed_.clear();
}

std::string SparseBytes::copy(size_t offset, size_t size) {
  std::string bytes;
  bytes.reserve(size);
  while (bytes.size() < size) bytes += read(offset + bytes.size()).substr(0, size - bytes.size());
  return bytes;
}

void SparseBytes::assign(size_t offset, std::string_view bytes) {
  while (!bytes.empty()) {
    const std::string_view old = read(offset).substr(0, bytes.size());
    if (!bytes.starts_with(old)) bytes.copy(change(offset), old.size());
    flush();
    offset += old.size();
    bytes.remove_prefix(old.size());
  }
}

}  // namespace quorate::redis
