// CompositeRef reads and changes the parts of a composite value (storage/value/collection.h). The
// parts are ordered by their names, and the root has the empty name. A range of names includes
// `from` and excludes `until`.
//
// Returned views are valid until the key changes. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/coordinator/values/collection_ref.h"
#include "quorate/object/codec.h"
#include "quorate/storage/store/writes/element_editor.h"

namespace quorate::redis {

// Appends a number to a name, so that the names sort like the numbers.
template <class Number>
void append_sortable(std::string& name, Number number) {
  name.resize(name.size() + sizeof number);
  object::put_big_endian(name.data() + name.size() - sizeof number, number);
}

template <class Number>
std::string sortable_name(std::string_view prefix, Number number) {
  std::string name(prefix);
  append_sortable(name, number);
  return name;
}

class CompositeRef : public coordinator::CollectionRef {
 public:
  using CollectionRef::CollectionRef;

  coordinator::KeySpace& space() const { return space_; }
  const coordinator::KeyRef& key() const { return key_; }

  std::optional<std::string_view> part(std::string_view name, std::string& scratch) {
    const std::string_view id = id_of(name);
    const auto state = space_.element(key_, id);
    if (!state) return std::nullopt;
    return space_.text_of({id, *state}, scratch);
  }
  // REQUIRES: `value` does not view the key.
  void put(std::string_view name, std::string_view value) {
    space_.put_element(key_, id_of(name), value, 0);
  }
  // Like put(), but listeners are not notified.
  void note(std::string_view name, std::string_view value) {
    space_.note_element(key_, id_of(name), value, 0);
  }
  // Writes the root and removes all other parts.
  void reset(std::string_view root) { space_.put_root(key_, id_of({}), root); }

  // ---- REQUIRES: the key exists

  // Calls change(the part, or "" if there is none), and writes its result unless that is empty.
  // REQUIRES: the result does not view the key.
  template <class Change>
  void update(std::string_view name, Change&& change) {
    update_together([&] {
      const std::string_view id = id_of(name);
      const std::optional<storage::EntryState>& before = editor_->read(id);
      std::string scratch;
      const auto changed = change(before ? space_.text_of({id, *before}, scratch) : "");
      if (!changed.empty()) editor_->write(changed);
    });
  }
  // Calls updates(), whose calls of update() share a journal record. REQUIRES: it changes the key
  // in no other way, and does not read it otherwise after the first of them.
  template <class Updates>
  void update_together(Updates&& updates) {
    if (editor_ != nullptr) return updates();
    space_.begin_edits(key_);
    storage::ElementEditor editor(space_.store(), key_.key, key_.entry);
    editor_ = &editor;
    updates();
    editor_ = nullptr;
    space_.end_edits(key_, editor.finish());
  }
  // The rank of the first part that is not less than `name`.
  size_t rank_of(std::string_view name) { return tree().rank_of(tree().place_of(id_of(name))); }
  std::string_view name_at(size_t rank) const { return name_of(tree().at(rank)); }
  // Returns the first name in the range, if there is one.
  std::optional<std::string_view> first_in(std::string_view from, std::string_view until) {
    const size_t rank = rank_of(from);
    if (rank == tree().size()) return std::nullopt;
    const storage::ElementView element = tree().at(rank);
    if (!elements().is_shown(element) || name_of(element) >= until) return std::nullopt;
    return name_of(element);
  }
  // Calls visit(the rest of the name, value) for the parts whose names have the prefix, in order.
  template <class Visit>
  void visit_prefixed(std::string_view prefix, Visit&& visit) {
    visit_from(prefix, [&](std::string_view name, std::string_view value) {
      if (!name.starts_with(prefix)) return false;
      visit(name.substr(prefix.size()), value);
      return true;
    });
  }
  // Calls visit(name, value) for the parts that are not less than `from`, until it returns false.
  template <class Visit>
  void visit_from(std::string_view from, Visit&& visit) {
    const size_t rank = rank_of(from);
    if (rank == tree().size()) return;
    std::string scratch;
    storage::ElementPlace place = tree().place_at(rank);
    do {
      const storage::ElementView element = place.element();
      if (!elements().is_shown(element)) return;
      if (!visit(name_of(element), space_.text_of(element, scratch))) return;
    } while (tree().move(place, storage::ElementTree::Way::forward));
  }
  // REQUIRES: the root exists and is not in the range.
  void remove_range(std::string_view from, std::string_view until) {
    if (size() == 1) return;
    const size_t first = rank_of(from);
    space_.remove_run(key_, first, rank_of(until) - first);
  }

 private:
  const storage::ElementTree& tree() const { return elements().tree(); }

  storage::ElementEditor* editor_ = nullptr;  // during update_together()
};

}  // namespace quorate::redis
