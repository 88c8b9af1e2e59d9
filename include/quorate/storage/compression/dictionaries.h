// Dictionaries keeps a node's zstd dictionaries in memory, and as meta records in the row store.
//
// Invariant: a dictionary is on disk before the first row that needs it, because a checkpoint calls
// save() before it writes rows. Thread: any; save() on the checkpoint thread.
#pragma once

#include <atomic>
#include <boost/container/flat_map.hpp>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "quorate/runtime/error.h"
#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/value/compressed_value.h"

namespace quorate::storage {

// A snapshot of the dictionaries. It is immutable, so each shard reads its copy without a lock.
struct DictionarySet {
  // Whether a compressed state from a row is well-formed, and its dictionary is in this set.
  bool can_decompress(const EntryState& state) const;
  // Returns the state with an uncompressed payload, which is stored in `scratch` if it had to be
  // decompressed. REQUIRES: can_decompress(state), if it is a compressed state from a row.
  EntryState plain(const EntryState& state, std::string& scratch) const;
  size_t memory_bytes() const;

  boost::container::flat_map<Dictionary::Id, std::shared_ptr<const Dictionary>> by_id;

 private:
  void expand(const EntryState& state, std::string& scratch) const;
};

class Dictionaries {
 public:
  static constexpr size_t kMax = 127;

  // Must be called before any other method.
  runtime::Status load(RowStore& rows);

  std::shared_ptr<const DictionarySet> all() const;
  // Returns null if there are already kMax dictionaries.
  std::shared_ptr<const Dictionary> add(Family family, std::string bytes, SampledKeys keys);
  // REQUIRES: no value needs the dictionary.
  void remove(Dictionary::Id id);
  // Sets whether a record may say which keys its dictionary was trained on. That needs data format
  // 13. A dictionary that is loaded without it may have been trained on any keys of its database.
  void set_saves_keys(bool on) { saves_keys_ = on; }
  // Writes the effects of add() and remove() to the row store.
  runtime::Status save(RowStore& rows);

 private:
  mutable std::mutex mutex_;
  std::shared_ptr<const DictionarySet> all_ = std::make_shared<const DictionarySet>();
  Dictionary::Id last_id_ = Dictionary::kNone;
  std::atomic<bool> saves_keys_ = false;
  // Whether each saved record says all that is known of the keys. Only save() uses it.
  std::map<Dictionary::Id, bool> saved_;
};

}  // namespace quorate::storage
