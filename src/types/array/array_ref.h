// ArrayRef is the typed reference through which commands read and change an array: a sparse map
// from indexes to strings, with a cursor that says which index ARINSERT uses next.
//
// Each index that has a value is one element. Its id is "A\1", the number of significant bytes of
// the index, and those bytes in big-endian order, so ids sort as indexes do. A cursor other than 0
// is the element kArrayCursorId. Removing the last value removes the key.
//
// REQUIRES: no index exceeds kArrayIndexMax. Thread: the shard's.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/coordinator/values/collection_ref.h"
#include "quorate/protocol/resp/byte_order.h"
#include "quorate/rdb/rdb_array.h"

namespace quorate::redis {

// The id of the element for an index.
class ArrayId {
 public:
  explicit ArrayId(uint64_t index) {
    const auto digits = static_cast<size_t>(std::bit_width(index) + 7) / 8;
    bytes_[2] = static_cast<char>(digits);
    for (size_t i = digits; i > 0; --i, index >>= 8) bytes_[2 + i] = static_cast<char>(index);
  }
  std::string_view view() const {
    return {bytes_.data(), kHeadBytes + static_cast<size_t>(bytes_[2])};
  }

  static bool is_of_index(std::string_view id) {
    return id.size() >= kHeadBytes && id.starts_with("A\1");
  }
  // `name` is an id without its tag.
  static uint64_t index_in(std::string_view name) {
    return big_endian(name.substr(std::min(name.size(), kHeadBytes - 1)));
  }

 private:
  static constexpr size_t kHeadBytes = 3;
  std::array<char, kHeadBytes + sizeof(uint64_t)> bytes_{'A', '\1'};
};

// The indexes from `first` to `last`, which are both included. They descend if first > last.
struct ArraySpan {
  uint64_t first = 0, last = kArrayIndexMax;

  bool descends() const { return first > last; }
  uint64_t low() const { return std::min(first, last); }
  uint64_t high() const { return std::max(first, last); }
  uint64_t size() const { return high() - low() + 1; }
};

class ArrayRef : private coordinator::CollectionRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::array;

  // REQUIRES: the key does not exist, or is an array.
  ArrayRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
      : CollectionRef(space, key, kType) {}

  using CollectionRef::exists;
  // The number of indexes that have a value.
  size_t count() const { return size() - (space_.element(key_, kArrayCursorId) ? 1 : 0); }
  size_t count(ArraySpan span) const { return ranks_of(span).count; }
  // The highest index that has a value, plus 1.
  uint64_t length() const;
  // The cursor is kArrayIndexMax + 1 when no index is left.
  uint64_t cursor() const;

  // The result views `scratch` or the array, and is valid until the array changes.
  std::optional<std::string_view> at(uint64_t index, std::string& scratch) const {
    const auto state = space_.element(key_, ArrayId(index).view());
    if (!state) return std::nullopt;
    return space_.text(*state, scratch);
  }
  // Calls visit(index, value) for the values in the span, in its order, until it returns false.
  // Cold segments between its ends stay on disk, so `visit` must not keep the value.
  template <class Visit>
  void visit(ArraySpan span, Visit&& visit) const {
    using Way = storage::ElementTree::Way;
    const Ranks ranks = ranks_of(span);
    const bool ascends = !span.descends();
    size_t rank = ascends ? ranks.first : ranks.first + ranks.count - 1;
    std::string scratch;
    for (size_t left = ranks.count; left > 0;) {
      const storage::ElementTree::Leaf leaf = tree().leaf_at(rank);
      size_t to_skip = ascends ? rank - leaf.begin : leaf.end - 1 - rank;
      const auto visit_block = [&](const storage::ElementBlock& block) {
        const size_t skipped = std::min(to_skip, block.size());
        to_skip -= skipped;
        for (size_t i = skipped; i < block.size() && left > 0; ++i) {
          const storage::ElementView element = block.at(ascends ? i : block.size() - 1 - i);
          const uint64_t index = ArrayId::index_in(name_of(element));
          left = visit(index, space_.text(element.state, scratch)) ? left - 1 : 0;
        }
        return left > 0;
      };
      tree().visit_leaf(*leaf.block, ascends ? Way::forward : Way::backward, visit_block);
      rank = ascends ? leaf.end : leaf.begin - 1;
    }
  }

  // Returns whether the index had no value. REQUIRES: `value` does not view the array.
  bool set(uint64_t index, std::string_view value) {
    const size_t before = size();
    space_.put_element(key_, ArrayId(index).view(), value, 0);
    return size() > before;
  }
  // REQUIRES: the key exists.
  void set_cursor(uint64_t cursor);
  // These return the number of values that they have removed.
  size_t erase(uint64_t index);
  size_t erase(ArraySpan span);

 private:
  struct Ranks {
    size_t first = 0, count = 0;
  };

  const storage::ElementTree& tree() const { return elements().tree(); }
  Ranks ranks_of(ArraySpan span) const;
};

}  // namespace quorate::redis
