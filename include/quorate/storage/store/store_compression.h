// StoreCompression gives other modules access to the compression of a shard's store, which may have
// none. It holds no state. Thread: the shard's. See docs/internals/compression.md.
#pragma once

namespace quorate::storage {

class CompressionQueue;
class ShardStore;

class StoreCompression {
 public:
  explicit StoreCompression(const ShardStore& store);

  // Whether a catch-up should wait for the compressor. A turn runs when the wait has ended.
  bool pauses_copies() const;

 private:
  CompressionQueue* queue_;  // may be null
};

}  // namespace quorate::storage
