#include "quorate/storage/store/memory/store_compression.h"

#include <utility>

#include "storage/store/memory/compression_queue.h"

namespace quorate::storage {

StoreCompression::StoreCompression(const ShardStore& store)
    : queue_(store.workers().compression.get()) {}

bool StoreCompression::pauses_copies() const {
  return queue_ != nullptr && queue_->pauses_copies();
}

void StoreCompression::set_key_patterns(KeyPatterns patterns) const {
  if (queue_ != nullptr) queue_->set_key_patterns(std::move(patterns));
}

void StoreCompression::set_saves_dictionary_keys(bool on) const {
  if (queue_ != nullptr) queue_->set_saves_dictionary_keys(on);
}

size_t StoreCompression::reported_bytes(const Entry& entry) const {
  return queue_ != nullptr ? queue_->reported_bytes(entry) : entry.memory_bytes();
}

}  // namespace quorate::storage
