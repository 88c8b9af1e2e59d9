// HashRef: a hash as its commands see it. Thread: the shard's.
#pragma once

#include "quorate/coordinator/values/collection_ref.h"

namespace quorate::redis {

class HashRef : public coordinator::CollectionRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::hash;
  // REQUIRES: the key does not exist, or is a hash.
  HashRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
      : CollectionRef(space, key, kType) {}

  // 0: it has none. Nothing: there is no such field.
  std::optional<uint64_t> expiry_ms(std::string_view field) {
    const auto state = find(field);
    if (!state) return std::nullopt;
    return state->expiry_ms;
  }

  // Whether the field is new. REQUIRES: `value` views nothing of the hash.
  bool set(std::string_view field, std::string_view value, uint64_t expiry_ms = 0) {
    const bool fresh = !has(field);
    space_.put_element(key_, id_of(field), value, expiry_ms);
    return fresh;
  }
  // The same value with another expiry. REQUIRES: has(field).
  void set_expiry(std::string_view field, uint64_t expiry_ms) {
    std::string scratch;
    const std::string value(*get(field, scratch));
    space_.put_element(key_, id_of(field), value, expiry_ms);
  }
  coordinator::KeySpace::Sum increment(std::string_view field, int64_t amount) {
    return space_.increment(key_, amount, id_of(field));
  }
};

}  // namespace quorate::redis
