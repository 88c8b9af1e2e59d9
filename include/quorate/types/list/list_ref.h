// ListRef is the typed reference through which commands read and change a list.
//
// Elements are stored under their positions (list_position.h), and this class addresses them by
// index. Thread: the shard's.
#pragma once

#include <algorithm>
#include <string>

#include "quorate/coordinator/values/collection_ref.h"
#include "quorate/types/list/list_position.h"

namespace quorate::redis {

class ListRef : public coordinator::CollectionRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::list;
  using Way = storage::ElementTree::Way;
  enum class End : uint8_t { front, back };

  // REQUIRES: the key does not exist, or is a list.
  ListRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
      : CollectionRef(space, key, kType) {}

  // REQUIRES, here and below: an element with that index exists.
  std::string_view value_at(size_t index, std::string& scratch) const {
    return space_.text(tree().at(rank_of(index)).state, scratch);
  }
  // Returns the index of the first or last element. REQUIRES: the list is not empty.
  size_t index_of(End end) const { return end == End::front ? 0 : size() - 1; }
  // Calls visit(value) from that index on, forwards or backwards, until it returns false.
  template <class Visit>
  void visit_from(size_t index, Way way, Visit&& visit) const {
    std::string scratch;
    storage::ElementPlace place = tree().place_at(rank_of(index));
    do {
      const storage::ElementView element = place.element();
      if (!elements().is_shown(element) || !visit(space_.text(element.state, scratch))) return;
    } while (tree().move(place, way));
  }

  // Like visit_from(), but cold segments are not kept in memory. `visit` must not keep the value.
  template <class Visit>
  void search_from(size_t index, Way way, Visit&& visit) const {
    std::string scratch;
    const bool on = way == Way::forward;
    size_t rank = rank_of(index);
    for (bool more = true; more && rank < tree().size();) {
      const storage::ElementTree::Leaf leaf = tree().leaf_at(rank);
      size_t to_skip = on ? rank - leaf.begin : leaf.end - 1 - rank;
      more = tree().visit_leaf(*leaf.block, way, [&](const storage::ElementBlock& block) {
        const size_t skipped = std::min(to_skip, block.size());
        to_skip -= skipped;
        for (size_t i = skipped; i < block.size(); ++i) {
          const storage::ElementView element = block.at(on ? i : block.size() - 1 - i);
          if (!elements().is_shown(element) || !visit(space_.text(element.state, scratch))) {
            return false;
          }
        }
        return true;
      });
      rank = on ? leaf.end : leaf.begin - 1;  // wraps around before the first
    }
  }

  // REQUIRES, for every method that writes a value: `value` does not view the list.
  void push(End end, std::string_view value) { insert(end == End::front ? 0 : size(), value); }
  // Inserts the value so that it has that index. REQUIRES: index <= size().
  void insert(size_t index, std::string_view value) {
    const std::string_view low = index == 0 ? std::string_view() : position_at(index - 1);
    const std::string_view high = index == size() ? std::string_view() : position_at(index);
    const std::string position = position_between(low, high, space_.mark_of_next(key_));
    space_.put_element(key_, id_of(position), value, 0);
  }
  void set(size_t index, std::string_view value) {
    space_.edit_element(key_, id_of(std::string(position_at(index))), value);
  }
  void remove(size_t index) { space_.remove_element(key_, id_of(std::string(position_at(index)))); }
  void remove(size_t index, size_t count) {
    if (count == 0) return;
    if (count == size()) return clear();
    space_.remove_run(key_, rank_of(index), count);
  }

 private:
  const storage::ElementTree& tree() const { return elements().tree(); }
  std::string_view position_at(size_t index) const { return name_of(tree().at(rank_of(index))); }
  // After a merge of concurrent writes, pieces of a string may precede the list's elements.
  size_t rank_of(size_t index) const {
    static constexpr char kFirst = static_cast<char>(kType);
    return index + (elements().shadows() == 0 ? 0 : tree().rank_of(tree().place_of({&kFirst, 1})));
  }
};

}  // namespace quorate::redis
