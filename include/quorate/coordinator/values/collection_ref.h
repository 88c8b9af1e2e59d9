// CollectionRef is the base class of the typed references in types/, through which commands read
// and change a collection. It addresses elements by name. What a name means depends on the type: a
// field, a member or a position.
//
// Expired elements are treated as absent. Thread: the shard's.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/coordinator/values/key_space.h"

namespace quorate::coordinator {

class CollectionRef {
 public:
  // REQUIRES: the key does not exist, or is of that type.
  CollectionRef(KeySpace& space, const KeyRef& key, storage::ElementType type)
      : space_(space), key_(key), id_(1, static_cast<char>(type)) {}

  bool exists() const { return key_.exists; }
  // The number of elements, which may include expired ones.
  size_t size() const { return key_.exists ? space_.size(key_) : 0; }
  const storage::Collection& elements() const { return space_.elements(key_); }

  bool has(std::string_view name) { return find(name).has_value(); }
  // Returns the element's value, or nothing if it does not exist. The result points into `scratch`
  // or the collection, and is valid until the collection changes.
  std::optional<std::string_view> get(std::string_view name, std::string& scratch) {
    const auto state = find(name);
    if (!state) return std::nullopt;
    return space_.text(*state, scratch);
  }
  // Removes the element, and returns whether it existed.
  bool remove(std::string_view name) {
    if (!has(name)) return false;
    space_.remove_element(key_, id_of(name));
    return true;
  }
  // Removes the whole key. REQUIRES: it exists.
  void clear() { space_.remove(key_); }

  // Calls visit(name, value, expiry_ms) for each element until it returns false. The order is
  // stable while the collection does not change.
  template <class Visit>
  void visit(Visit&& visit) const {
    if (!key_.exists) return;
    std::string scratch;
    space_.visit(key_, [&](const storage::ElementView& element) {
      return !is_live(element.state) ||
             visit(name_of(element), space_.text(element.state, scratch), element.state.expiry_ms);
    });
  }
  // Calls visit(name, value) for about `count` elements in the order of their hashes, starting at
  // `place`, which is the top kPlaceBits bits of a hash. Returns the next place, or 0 at the end.
  static constexpr unsigned kPlaceBits = 39;
  template <class Visit>
  uint64_t scan(uint64_t place, uint64_t count, Visit&& visit) const {
    constexpr unsigned kDroppedBits = 64 - kPlaceBits;
    uint64_t next = 0;
    std::string scratch;
    elements().tree().scan(place << kDroppedBits,
                           [&](uint64_t hash, const storage::ElementView& element) {
                             const uint64_t here = hash >> kDroppedBits;
                             if (count == 0 && here != place) next = here;
                             if (next != 0) return false;
                             place = here;
                             if (!elements().is_shown(element) || !is_live(element.state))
                               return true;
                             if (count > 0) --count;
                             visit(name_of(element), space_.text(element.state, scratch));
                             return true;
                           });
    return next;
  }

  static std::string_view name_of(const storage::ElementView& element) {
    return element.id.substr(1);
  }
  bool is_live(const storage::EntryState& state) const {
    return state.expiry_ms == 0 || state.expiry_ms > space_.due_ms();
  }

 protected:
  std::optional<storage::EntryState> find(std::string_view name) {
    return space_.element(key_, id_of(name));
  }
  // Returns the element id for a name. It is valid until the next call.
  std::string_view id_of(std::string_view name) {
    id_.resize(1);
    id_.insert(id_.end(), name.begin(), name.end());
    return {id_.data(), id_.size()};
  }

  KeySpace& space_;
  KeyRef key_;

 private:
  boost::container::small_vector<char, 64> id_;
};

}  // namespace quorate::coordinator
