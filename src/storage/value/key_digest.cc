#include "quorate/storage/value/key_digest.h"

#include "quorate/storage/value/collection.h"
#include "quorate/storage/value/key_context.h"

namespace quorate::storage {

uint64_t versions_digest(const EntryState& state, const object::ActorTable& actors) {
  if (state.form == Form::raw || state.form == Form::counter) return actors.digest(state.dot);
  if (state.collection != nullptr) return state.collection->tree().sum().digest;
  uint64_t sum = 0;
  if (state.form == Form::collection) {
    PackedCollection(state.payload).visit_all([&](const ElementView& element) {
      sum += versions_digest(element.state, actors);
    });
    return sum;
  }
  const object::Object object = outline_of(state);
  for (const object::Element& element : object.elements) {
    for (const object::Version& version : element.versions) sum += actors.digest(version.dot);
  }
  return sum;
}

uint64_t key_digest(uint16_t db, std::string_view name, const EntryState& state,
                    const object::ActorTable& actors) {
  const uint64_t versions = versions_digest(state, actors);
  return key_digest(db, name, versions != 0 ? versions : ~actors.digest(state.dot));
}

uint64_t key_digest(uint16_t db, std::string_view name, uint64_t versions) {
  constexpr uint64_t kTagBits = UINT16_MAX;
  const uint64_t of_name = XXH3_64bits_withSeed(name.data(), name.size(), db);
  return of_name ^ (versions & ~kTagBits);
}

}  // namespace quorate::storage
