// ArrayRef is the typed reference through which commands read and change an array: a sparse map
// from indexes to strings, with a cursor that says which index ARINSERT uses next.
//
// Each index that has a value is one element. Its id is "A\1", a number of bytes, and the index
// in that many bytes in big-endian order, so ids sort as indexes do. A cursor other than 0 is the
// element kArrayCursorId. Removing the last value removes the key.
//
// REQUIRES: no index exceeds kArrayIndexMax. Thread: the shard's.
#pragma once

#include <algorithm>
#include <array>
#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/object/codec.h"
#include "quorate/protocol/resp/byte_order.h"
#include "quorate/rdb/rdb_array.h"

namespace quorate::redis {

// The id of the element for an index.
class ArrayId {
 public:
  explicit ArrayId(uint64_t index) {
    // Most ids thus have one word, which the tree compares fastest.
    const size_t digits = index >> (8 * kShortDigits) == 0 ? kShortDigits : sizeof(index);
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
  static uint64_t index_of(std::string_view id) {
    if (id.size() != sizeof(uint64_t)) return index_in(id.substr(1));
    return object::get_big_endian<uint64_t>(id.data()) & (UINT64_MAX >> (8 * kHeadBytes));
  }

 private:
  static constexpr size_t kHeadBytes = 3, kShortDigits = sizeof(uint64_t) - kHeadBytes;
  std::array<char, kHeadBytes + sizeof(uint64_t)> bytes_{'A', '\1'};
};

// The indexes from `first` to `last`, which are both included. They descend if first > last.
struct ArraySpan {
  uint64_t first = 0, last = kArrayIndexMax;

  bool descends() const { return first > last; }
  uint64_t low() const { return std::min(first, last); }
  uint64_t high() const { return std::max(first, last); }
  bool contains(uint64_t index) const { return index >= low() && index <= high(); }
  uint64_t size() const { return high() - low() + 1; }
};

class ArrayRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::array;

  // REQUIRES: the key does not exist, or is an array.
  ArrayRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
      : space_(space), key_(key) {}

  bool exists() const { return key_.exists; }
  // The number of indexes that have a value.
  size_t count() const { return size() - (space_.element(key_, kArrayCursorId) ? 1 : 0); }
  size_t count(ArraySpan span) const;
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
    if (!exists()) return;
    std::string scratch;
    const auto visit_element = [&](const storage::ElementView& element) -> bool {
      if (!ArrayId::is_of_index(element.id)) return false;
      const uint64_t index = ArrayId::index_of(element.id);
      if (!span.contains(index)) return false;
      const bool is_raw = element.state.form == storage::Form::raw;
      return visit(index, is_raw ? element.state.payload : space_.text(element.state, scratch));
    };
    if (!key_.entry->packed()) return visit_tree_from(span.first, span.descends(), visit_element);
    PackedElements elements;
    find_packed(span, elements);
    for (const storage::ElementView& element : elements) {
      if (!visit_element(element)) return;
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
  using PackedElements = boost::container::small_vector<storage::ElementView, 32>;

  // Finds the elements of a small array in the order of the span, without building its tree.
  void find_packed(ArraySpan span, PackedElements& elements) const;
  // Calls visit(const ElementView&) for the elements from the index on, until it returns false.
  template <class Visit>
  void visit_tree_from(uint64_t index, bool descends, const Visit& visit) const {
    using Way = storage::ElementTree::Way;
    const storage::ElementTree& elements = tree();
    // The rank wraps around below 0, which also ends the loop.
    for (size_t rank = descends ? rank_of(index + 1) - 1 : rank_of(index);
         rank < elements.size();) {
      const storage::ElementTree::Leaf leaf = elements.leaf_at(rank);
      size_t to_skip = descends ? leaf.end - 1 - rank : rank - leaf.begin;
      const auto visit_block = [&](const storage::ElementBlock& block) {
        const size_t skipped = std::min(to_skip, block.size());
        to_skip -= skipped;
        for (size_t i = skipped; i < block.size(); ++i) {
          if (!visit(block.at(descends ? block.size() - 1 - i : i))) return false;
        }
        return true;
      };
      const Way way = descends ? Way::backward : Way::forward;
      if (!elements.visit_leaf(*leaf.block, way, visit_block)) return;
      rank = descends ? leaf.begin - 1 : leaf.end;
    }
  }

  // The number of elements, which includes the cursor.
  size_t size() const { return exists() ? space_.size(key_) : 0; }
  const storage::ElementTree& tree() const { return space_.elements(key_).tree(); }
  // The number of elements before that of the index.
  size_t rank_of(uint64_t index) const {
    return tree().rank_of(tree().place_of(ArrayId(index).view()));
  }

  coordinator::KeySpace& space_;
  coordinator::KeyRef key_;
};

}  // namespace quorate::redis
