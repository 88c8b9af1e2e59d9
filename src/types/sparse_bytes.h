// SparseBytes is an array of bytes within a composite value: the bits of a Bloom filter, or the
// counters of a sketch.
//
// It is stored in small pieces, so that a change journals and replicates little. A piece's name is
// a prefix and its number, and a piece that does not exist is all zeros. Changes are buffered until
// flush(), so that a command writes each piece once. Thread: the shard's.
#pragma once

#include <array>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/engine/sketch_limit.h"

#include "types/composite_ref.h"

namespace quorate::redis {

// Identifies this node among those that count in one value. Each of them changes only its own
// total, so concurrent counts add up. The writer 0 has what was counted without replicas.
uint64_t counting_writer(coordinator::KeySpace& space);

class SparseBytes {
 public:
  static constexpr size_t kPieceBytes = 128;
  using Piece = std::array<char, kPieceBytes>;

  // REQUIRES: `value` outlives this object.
  SparseBytes(CompositeRef& value, std::string prefix)
      : value_(&value), prefix_(std::move(prefix)) {}

  const std::string& prefix() const { return prefix_; }

  // Both return the bytes from `offset` to the end of its piece. They are valid until the next
  // call.
  std::string_view read(size_t offset);
  char* change(size_t offset);
  // Calls change(Piece&), and writes the piece at once if it returns true. This flushes first.
  template <class Change>
  void update(size_t number, Change&& change) {
    if (!buffered_.empty()) flush();
    Piece piece{};
    value_->update(name_of(number), [&](std::string_view bytes) {
      if (bytes.size() == kPieceBytes) bytes.copy(piece.data(), kPieceBytes);
      return std::string_view(piece.data(), change(piece) ? kPieceBytes : 0);
    });
  }
  // The ascending numbers of the pieces that flush() would write.
  std::vector<size_t> changed() const;
  void flush();

  // Both flush first. assign() writes the pieces that differ. REQUIRES: the value exists.
  std::string copy(size_t offset, size_t size);
  void assign(size_t offset, std::string_view bytes);

 private:
  struct Buffered {
    uint32_t number = 0;
    bool has_changed = false;
    Piece bytes{};
  };

  std::string name_of(size_t piece) const;
  const char* stored(size_t piece);
  Buffered* find(size_t piece);
  Buffered& buffer(size_t piece);

  CompositeRef* value_;
  std::string prefix_, scratch_;
  std::vector<Buffered> buffered_;
  // The places in `buffered_` by number. It is empty while a scan is faster.
  boost::unordered_flat_map<uint32_t, uint32_t> places_;
  size_t reads_ = 0;
};

}  // namespace quorate::redis
