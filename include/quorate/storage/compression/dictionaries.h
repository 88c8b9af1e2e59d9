// Dictionaries: those of a node, in memory and as records of its row store.
//
// Invariant: a dictionary is on disk before the first row that needs it, because a checkpoint calls
// save() before it writes rows. Thread: any; save() on the checkpoint thread.
#pragma once

#include <boost/container/flat_map.hpp>
#include <memory>
#include <mutex>
#include <set>
#include <string>

#include "quorate/runtime/error.h"
#include "quorate/storage/lmdb/row_store.h"
#include "quorate/storage/value/compressed_value.h"

namespace quorate::storage {

// The dictionaries of one moment. Immutable, so that a shard reads its own without a lock.
struct DictionarySet {
  // Whether a compressed state, of a row, is well-formed and its dictionary is here.
  bool can_expand(const EntryState& state) const;
  // The state with its plain payload, which is kept in `scratch` if it was compressed.
  // REQUIRES: can_expand(), if it is compressed and of a row.
  EntryState plain(const EntryState& state, std::string& scratch) const;
  size_t memory_bytes() const;

  boost::container::flat_map<Dictionary::Id, std::shared_ptr<const Dictionary>> by_id;

 private:
  void expand(const EntryState& state, std::string& scratch) const;
};

class Dictionaries {
 public:
  static constexpr size_t kMax = 127;

  // Before anything else.
  runtime::Status load(RowStore& rows);

  std::shared_ptr<const DictionarySet> all() const;
  // Null if there are kMax already.
  std::shared_ptr<const Dictionary> add(Family family, std::string bytes);
  // REQUIRES: no value needs it.
  void remove(Dictionary::Id id);
  // Makes the records what add() and remove() have made of the dictionaries.
  runtime::Status save(RowStore& rows);

 private:
  mutable std::mutex mutex_;
  std::shared_ptr<const DictionarySet> all_ = std::make_shared<const DictionarySet>();
  Dictionary::Id last_id_ = Dictionary::kNone;
  std::set<Dictionary::Id> saved_;  // only save() uses it
};

}  // namespace quorate::storage
