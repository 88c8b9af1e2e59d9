// How the store reads compressed values, and what it tells its CompressionQueue.
#include <string>

#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/store/compression_queue.h"

namespace quorate::storage {

EntryState ShardStore::expand(const object::Key& key, const Entry& entry) {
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

object::Object ShardStore::object_of(const EntryState& state) const {
  std::string scratch;
  return storage::object_of(dictionaries_->plain(state, scratch));
}

object::Object ShardStore::object_of(const std::optional<EntryState>& state) const {
  return state ? object_of(*state) : object::Object{};
}

object::Object ShardStore::object_of(const Entry* entry) const {
  return entry != nullptr ? object_of(entry->state()) : object::Object{};
}

uint64_t ShardStore::digest_of(const Entry& entry) const {
  if (!entry.packed()) return storage::digest_of(entry.state(), actors_);
  std::string scratch;
  return storage::digest_of(dictionaries_->plain(entry.state(), scratch), actors_);
}

// Puts an entry in its place that has the same value and marks, in other bytes.
Entry* ShardStore::restate(const object::Key& key, Entry* entry, const EntryState& state) {
  Entry* const other = Entry::make(key.name, state);
  other->set_referenced(entry->referenced());
  expanded_.erase(other);  // an entry that is gone may have had its address
  const bool dirty = entry->dirty();
  exchange(key, entry, other);
  if (dirty) mark_dirty(counts(key), other);
  return other;
}

void ShardStore::note_stored(const object::Key& key, Entry* entry) {
  if (compression_ != nullptr) compression_->note_stored(key, entry);
}

void ShardStore::note_flush(uint16_t db) {
  if (compression_ != nullptr) compression_->note_flushed(db);
}

CompressionStatistics ShardStore::compression_statistics() const {
  if (compression_ == nullptr) return {};
  const auto all = compressor_->dictionaries().all();
  const auto saved_bytes = static_cast<int64_t>(table_.tally().saved_bytes);
  return {table_.tally().compressed_values,
          static_cast<uint64_t>(std::max<int64_t>(saved_bytes, 0)), compression_->size(),
          all->by_id.size(), all->memory_bytes()};
}

}  // namespace quorate::storage
