// ExpiryChange gives a string a new expiry without reading or copying its value.
//
// The result is a new version that supersedes the old one, its *base*, and has the same value. The
// journal record (RecordType::expiry) and the replicated change (object::ChangeKind::expiry) name
// the base instead of repeating the value. They have the value after all if it is short, if some
// node cannot read data format 13, or if a receiver may lack the base.
//
//   context of the record = expiry, actor of the base, number of the base, all varints
//
// Thread: the shard's. See docs/internals/storage.md, "A new expiry".
#pragma once

#include <cstdint>
#include <optional>

#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

class ExpiryChange {
 public:
  // REQUIRES: the key is not cold, and does not change otherwise while this exists.
  ExpiryChange(ShardStore& store, const object::Key& key, Entry* entry)
      : store_(store), core_(store.core()), key_(key), entry_(entry) {}

  // Whether the key is a plain string with this version.
  bool is_plain(object::Dot version) const {
    return entry_ != nullptr && entry_->form() == Form::raw && entry_->dot() == version;
  }
  // Returns the value of that version of the string, even if it has siblings or a context. Returns
  // nothing if the key has no such version.
  std::optional<object::BlobRef> value_of(object::Dot version) const;

  // Makes a local change, and returns the key's entry. REQUIRES: the entry has Form::raw.
  Entry* write(uint64_t expiry_ms, object::MayConflict may_conflict);
  // Applies another replica's change. REQUIRES: is_plain() for its base.
  void merge(const object::Change& change);
  runtime::Status replay(const Record& record);

 private:
  bool may_omit_value() const;
  void append_record(EntryState state);
  void publish(const EntryState& state);

  ShardStore& store_;
  StoreCore& core_;
  const object::Key& key_;
  Entry* const entry_;
};

}  // namespace quorate::storage
