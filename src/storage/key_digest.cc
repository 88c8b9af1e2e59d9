#include "quorate/storage/key_digest.h"

#include "quorate/object/key.h"
#include "quorate/storage/collection.h"
#include "quorate/storage/stored_object.h"

namespace quorate::storage {
namespace {

uint64_t sum_of_all_versions(const EntryState& state, const object::ActorTable& actors) {
  if (state.form == Form::raw || state.form == Form::counter) return actors.digest(state.dot);
  uint64_t sum = 0;
  const auto add = [&](const ElementView& of) { sum += sum_of_all_versions(of.state, actors); };
  if (state.collection != nullptr) {
    state.collection->tree().visit_blocks([&](const ElementBlock& block) {
      for (size_t i = 0; i < block.size(); ++i) add(block.at(i));
    });
  } else if (state.form == Form::collection) {
    PackedCollection(state.payload).visit_all(add);
  } else {
    const object::Object object = object_of(state);
    for (const object::Element& element : object.elements) {
      for (const object::Version& version : element.versions) sum += actors.digest(version.dot);
    }
  }
  return sum;
}

}  // namespace

uint64_t key_digest(uint16_t db, std::string_view name, const EntryState& state,
                    const object::ActorTable& actors) {
  constexpr uint64_t kTagBits = UINT16_MAX;
  uint64_t versions = sum_of_all_versions(state, actors);
  if (versions == 0) versions = ~actors.digest(state.dot);
  const uint64_t of_name = XXH3_64bits_withSeed(name.data(), name.size(), db);
  return of_name ^ (versions & ~kTagBits);
}

}  // namespace quorate::storage
