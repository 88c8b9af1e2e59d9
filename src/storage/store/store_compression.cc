#include "quorate/storage/store/store_compression.h"

#include "storage/store/compression_queue.h"

namespace quorate::storage {

StoreCompression::StoreCompression(const ShardStore& store)
    : queue_(store.workers().compression.get()) {}

bool StoreCompression::pauses_copies() const {
  return queue_ != nullptr && queue_->pauses_copies();
}

}  // namespace quorate::storage
