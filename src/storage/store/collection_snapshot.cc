#include "quorate/storage/store/collection_snapshot.h"

#include <algorithm>
#include <utility>

namespace quorate::storage {

// The ids after the last element of a list or stream are skipped. Otherwise the reader would follow
// a fast producer forever.
CollectionSnapshot::CollectionSnapshot(ShardStore& store, const object::Key& key,
                                       const Collection& elements)
    : store_(store), key_(key), type_(elements.type()), unread_(1) {
  if (const auto backlog = Collection::backlog_of(type_)) {
    unread_.front().until = span_of_ids(elements.tree(), *backlog).until;
    unread_.push_back({backlog->until, {}});
  }
}

// The result is valid until the store changes. The key may have shrunk so far that it is packed or
// has no elements.
std::shared_ptr<const Collection> CollectionSnapshot::current() const {
  if (replaced_ != nullptr) return replaced_;
  const Entry* const entry = store_.find(key_);
  if (entry == nullptr || entry->form() != Form::collection) {
    return std::make_shared<Collection>(store_.core().collection_context());
  }
  if (entry->packed()) return store_.core().unpack(store_.read(key_, *entry).payload);
  return {std::shared_ptr<void>(), entry->collection()};
}

bool CollectionSnapshot::needs_load() const {
  return replaced_ == nullptr && store_.find(key_) == nullptr && store_.needs_load(key_);
}

bool CollectionSnapshot::will_write_element(std::string_view id) {
  if (replaced_ != nullptr) {
    const Entry* const entry = store_.find(key_);
    return entry == nullptr || entry->collection() != replaced_.get();
  }
  const auto elements = current();
  const auto has_id = [&](const auto& range) { return contains(elements->tree(), range, id); };
  if (std::ranges::none_of(unread_, has_id)) return true;
  const auto [at, is_first_write] = old_.try_emplace(bound_at(elements->tree().order_of(id)));
  if (!is_first_write) return true;
  if (auto state = elements->find(id)) {
    at->second.payload = std::exchange(state->payload, {});
    at->second.state = *state;
  }
  return true;
}

bool CollectionSnapshot::will_replace() {
  if (replaced_ != nullptr) return true;
  if (needs_load()) return false;
  const Entry* const entry = store_.find(key_);
  const Collection* const elements = entry == nullptr ? nullptr : entry->collection();
  if (elements != nullptr && elements->has_cold_segments()) return false;
  replaced_ = elements != nullptr ? store_.core().table().keep(*elements) : current();
  return true;
}

// Both the live elements and the old ones in the range are limited to about `bytes`.
ElementRange CollectionSnapshot::take_range(const ElementTree& tree, size_t bytes) {
  ElementRange range = unread_.front();
  range.until = measure(tree, range, bytes).cut.value_or(range.until);
  size_t old_bytes = 0;
  for (auto at = old_.begin(); at != old_.end() && range.ends_after(at->first); ++at) {
    if (old_bytes > bytes) range.until = at->first;
    old_bytes += at->first.size() + at->second.payload.size();
  }
  if (range.until == unread_.front().until) {
    unread_.pop_front();
  } else {
    unread_.front().from = range.until;
  }
  return range;
}

void CollectionSnapshot::read(size_t bytes, const std::function<void(const ElementView&)>& visit) {
  const auto elements = current();
  const ElementTree& tree = elements->tree();
  const ElementRange range = take_range(tree, bytes);
  const auto visit_if_shown = [&](const ElementView& element) {
    const bool removed = element.state.form == Form::tombstone;
    if (!removed && Collection::type_of(element.id) == type_) visit(element);
  };
  std::map<std::string_view, EntryState> written;
  auto end = old_.begin();
  for (; end != old_.end() && range.ends_after(end->first); ++end) {
    EntryState& state = written[order_of_bound(end->first).id] = end->second.state;
    state.payload = end->second.payload;
  }
  for (const auto& [id, state] : written) visit_if_shown({id, state});
  visit_range(tree, range, [&](const ElementView& element) {
    if (!written.contains(element.id)) visit_if_shown(element);
  });
  old_.erase(old_.begin(), end);
}

}  // namespace quorate::storage
