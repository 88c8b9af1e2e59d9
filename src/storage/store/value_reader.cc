#include "quorate/storage/store/value_reader.h"

#include "quorate/storage/compression/dictionaries.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/store/memory/compression_queue.h"

namespace quorate::storage {

ValueReader::ValueReader(const object::ActorTable& actors)
    : actors_(actors), dictionaries_(std::make_shared<const DictionarySet>()) {}

EntryState ValueReader::expand(const object::Key& key, const Entry& entry) {
  const auto [at, fresh] = expanded_.try_emplace(&entry);
  if (fresh) {
    compression_->note_expanded(key);
    return dictionaries_->plain(entry.state(), at->second);
  }
  EntryState state = entry.state();
  state.compressed = false;
  state.payload = at->second;
  return state;
}

object::Object ValueReader::object_of(const EntryState& state) const {
  std::string scratch;
  return storage::object_of(dictionaries_->plain(state, scratch));
}

object::Object ValueReader::object_of(const std::optional<EntryState>& state) const {
  return state ? object_of(*state) : object::Object{};
}

object::Object ValueReader::object_of(const Entry* entry) const {
  return entry != nullptr ? object_of(entry->state()) : object::Object{};
}

uint64_t ValueReader::digest_of(const Entry& entry) const {
  if (!entry.packed()) return storage::digest_of(entry.state(), actors_);
  std::string scratch;
  return storage::digest_of(dictionaries_->plain(entry.state(), scratch), actors_);
}

}  // namespace quorate::storage
