// StoreCompression gives other modules access to the compression of a shard's store, which may have
// none. It holds no state. Thread: the shard's. See docs/internals/compression.md.
#pragma once

#include <cstddef>

namespace quorate::storage {

class CompressionQueue;
class Entry;
class KeyPatterns;
class ShardStore;

class StoreCompression {
 public:
  explicit StoreCompression(const ShardStore& store);

  // Whether a catch-up should wait for the compressor. A turn runs when the wait has ended.
  bool pauses_copies() const;

  // Sets the key patterns of the ACL users. Values whose dictionary they forbid are compressed
  // again in the background.
  void set_key_patterns(KeyPatterns patterns) const;
  // See Dictionaries::set_saves_keys().
  void set_saves_dictionary_keys(bool on) const;
  // The memory of an entry as a client may learn it. While the entry has a dictionary that its key
  // may no longer use, that is its uncompressed size.
  size_t reported_bytes(const Entry& entry) const;

 private:
  CompressionQueue* queue_;  // may be null
};

}  // namespace quorate::storage
