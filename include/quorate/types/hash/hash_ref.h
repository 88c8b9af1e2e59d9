// HashRef is the typed reference through which commands read and change a hash. Thread: the
// shard's.
#pragma once

#include "quorate/coordinator/values/collection_ref.h"

namespace quorate::redis {

class HashRef : public coordinator::CollectionRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::hash;
  // REQUIRES: the key does not exist, or is a hash.
  HashRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
      : CollectionRef(space, key, kType) {}

  size_t live_size() const { return exists() ? space_.live_size(key_) : 0; }

  // Returns 0 if the field does not expire, and nothing if it does not exist.
  std::optional<uint64_t> expiry_ms(std::string_view field) {
    const auto state = find(field);
    if (!state) return std::nullopt;
    return state->expiry_ms;
  }

  // Returns whether the field is new. REQUIRES: `value` does not view the hash.
  bool set(std::string_view field, std::string_view value, uint64_t expiry_ms = 0) {
    const bool fresh = !has(field);
    space_.put_element(key_, id_of(field), value, expiry_ms);
    return fresh;
  }
  // Changes only the expiry of the field. REQUIRES: has(field).
  void set_expiry(std::string_view field, uint64_t expiry_ms) {
    space_.set_element_expiry(key_, id_of(field), expiry_ms);
  }
  // Writes the result of HINCRBYFLOAT.
  void set_sum(std::string_view field, std::string_view sum) {
    const uint64_t kept_expiry_ms = expiry_ms(field).value_or(0);
    space_.put_sum(key_, sum, kept_expiry_ms, id_of(field));
  }
  coordinator::KeySpace::Sum increment(std::string_view field, int64_t amount) {
    return space_.increment(key_, amount, id_of(field));
  }
};

}  // namespace quorate::redis
