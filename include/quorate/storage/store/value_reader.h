// ValueReader reads the entries of a shard, whether their values are compressed or not.
//
// It holds the zstd dictionaries that the shard's entries and rows need, and the values that were
// expanded in the current turn. StoreCore owns it. Thread: the shard's.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "quorate/object/key.h"
#include "quorate/object/object.h"
#include "quorate/storage/value/entry.h"

namespace quorate::storage {

class CompressionQueue;
struct DictionarySet;

class ValueReader {
 public:
  explicit ValueReader(const object::ActorTable& actors);

  // Returns the entry's state, with a compressed payload expanded. The result is valid as long as
  // the entry is, but not after forget_expanded() or the end of the turn.
  EntryState read(const object::Key& key, const Entry& entry) {
    return entry.compressed() ? expand(key, entry) : entry.state();
  }
  void forget_expanded() {
    if (!expanded_.empty()) expanded_.clear();
  }
  // Must be called for a new compressed entry, because a freed one may have had its address.
  void forget_expanded(const Entry* entry) { expanded_.erase(entry); }

  // These are the functions of stored_object.h, extended to compressed values. An absent state or
  // entry gives the empty object.
  object::Object object_of(const EntryState& state) const;
  object::Object object_of(const std::optional<EntryState>& state) const;
  object::Object object_of(const Entry* entry) const;
  uint64_t digest_of(const Entry& entry) const;

  // Never null.
  const std::shared_ptr<const DictionarySet>& dictionaries() const { return dictionaries_; }
  void set_dictionaries(std::shared_ptr<const DictionarySet> all) {
    dictionaries_ = std::move(all);
  }
  // Sets the queue that is notified of each expansion. REQUIRES: set before a value is expanded.
  void set_compression(CompressionQueue* compression) { compression_ = compression; }

 private:
  EntryState expand(const object::Key& key, const Entry& entry);

  const object::ActorTable& actors_;
  CompressionQueue* compression_ = nullptr;
  std::shared_ptr<const DictionarySet> dictionaries_;
  std::map<const Entry*, std::string> expanded_;
};

}  // namespace quorate::storage
