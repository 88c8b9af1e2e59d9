// SetRef is the typed reference through which commands read and change a set. Thread: the shard's.
#pragma once

#include "quorate/coordinator/values/collection_ref.h"

namespace quorate::redis {

class SetRef : public coordinator::CollectionRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::set;
  // REQUIRES: the key does not exist, or is a set.
  SetRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
      : CollectionRef(space, key, kType) {}

  // Returns whether the member is new. If the store is replicated, an existing member is written
  // again, so that it survives a concurrent removal (the set is an add-wins CRDT).
  bool add(std::string_view member) {
    const bool fresh = !has(member);
    if (fresh) {
      space_.put_element(key_, id_of(member), {}, 0);
    } else if (space_.store().replicated()) {
      space_.note_element(key_, id_of(member), {}, 0);
    }
    return fresh;
  }
};

}  // namespace quorate::redis
