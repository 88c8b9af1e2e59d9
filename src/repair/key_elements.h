// KeyElements presents a key in memory as a Collection, whatever form its entry has. An absent key
// is an empty collection. The object is valid until the key changes. Thread: the shard's.
#pragma once

#include <memory>
#include <optional>

#include "quorate/storage/store/shard_store.h"

namespace quorate::repair {

class KeyElements {
 public:
  KeyElements(const storage::ShardStore& store, const object::Key& key) {
    const storage::Entry* const entry = store.find(key);
    elements_ = entry == nullptr ? nullptr : entry->collection();
    if (elements_ != nullptr) return;
    made_ = std::make_unique<storage::Collection>(
        store.core().collection_context(),
        entry == nullptr ? object::Object() : store.core().values().object_of(entry->state()));
    elements_ = made_.get();
  }

  const storage::ElementTree& tree() const { return elements_->tree(); }
  std::optional<object::ElementRange> backlog() const {
    return storage::Collection::backlog_of(elements_->type());
  }
  bool has_cold_segments() const { return elements_->has_cold_segments(); }

 private:
  std::unique_ptr<storage::Collection> made_;
  const storage::Collection* elements_ = nullptr;
};

}  // namespace quorate::repair
