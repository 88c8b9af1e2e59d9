// SetRef: a set as its commands see it. Thread: the shard's.
#pragma once

#include "quorate/coordinator/values/collection_ref.h"

namespace quorate::redis {

class SetRef : public coordinator::CollectionRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::set;
  // REQUIRES: the key does not exist, or is a set.
  SetRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
      : CollectionRef(space, key, kType) {}

  // Whether the member is new. One that is there is added again while there are replicas: so it
  // outlives a removal that did not know of this.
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
