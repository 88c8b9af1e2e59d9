// Trials of operations (prepared_transaction.h): what is changed during one is taken back at its
// end.
#include <memory>
#include <utility>

#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/store/prepared_transaction.h"

namespace quorate::storage {

void ShardStore::begin_prepare(PrepareObserver& heard) {
  prepared_ = std::make_unique<PreparedTransaction>(*this, heard);
  observer_before_trial_ = std::exchange(observer_, &heard);
}

void ShardStore::lend(const object::Key& key, OwnedEntry entry, const object::CausalContext& dots) {
  Entry* before = find(key);
  if (entry == nullptr) {
    const Collection& elements = *before->collection();
    std::string bytes(elements.encoded_bytes(), '\0');
    elements.encode(bytes.data());
    EntryState head;
    head.dot = before->dot();
    head.hlc = before->hlc();
    head.expiry_ms = before->expiry_ms();
    entry.reset(Entry::make(key.name, head, unpack(bytes)));
  } else if (before == nullptr) {
    before = exchange(key, nullptr, Entry::make(key.name, EntryState{Form::tombstone}));
  }
  const bool visible = is_visible(entry.get());
  count_change(key, before, visible, visible ? entry->expiry_ms() : 0);
  Entry* const lent = exchange(key, before, entry.release());
  clocks_.join(key.slot, dots);
  mark_dirty(counts(key), lent);
}

void ShardStore::use_in_prepare(const object::Key& key) { prepared_->use(key); }

void ShardStore::end_prepare() {
  std::exchange(prepared_, nullptr)->take_back();
  observer_ = observer_before_trial_;
}

// One that is here already goes to the other replicas all the same, and has a record that answers
// wait for: whoever made it may have failed before they had it.
runtime::Status ShardStore::apply_prepared(const object::Change& change) {
  if (clocks_.covers(change.slot, change.dot)) {
    object::CausalContext dots;
    dots.add(change.dot);
    log_clock(change.slot, dots);
  } else if (auto applied = apply(change); !applied) {
    return applied;
  }
  clocks_.close_gap(change.slot);
  if (observer_ != nullptr) observer_->changed(change);
  return {};
}

}  // namespace quorate::storage
