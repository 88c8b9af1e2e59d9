#include "search/vector_set/set_indexes.h"

#include <algorithm>
#include <utility>

namespace quorate::redis::search {

SetIndexes::SetIndexes(ShardEnv& env, Worker& worker)
    : env_(env),
      space_(env.scheduler().keys()),
      worker_(worker),
      bytes_by_database_(env.store().shape().databases) {
  space_.set_vector_graphs(this);
}

SetIndexes::~SetIndexes() {
  space_.set_vector_graphs(nullptr);
  env_.store().unsubscribe(storage::StoreEvent::write, *this);
}

SetIndexes::Indexes::iterator SetIndexes::find(const object::Key& key) {
  return indexes_.find(PlaceView(key.slot, key.db, key.name));
}

object::Key SetIndexes::key_at(const Place& place) const {
  const auto& [slot, db, name] = place;
  return object::Key::in_slot(slot, name, db, env_.hash_seed());
}

void SetIndexes::schedule(const Place& place) {
  busy_.insert(place);
  worker_.wake();
}

void SetIndexes::mark(Indexes::iterator at, std::string_view id) {
  at->second.index->mark(id);
  schedule(at->first);
}

void SetIndexes::will_write(storage::RecordType type, const object::Key& key,
                            std::string_view element) {
  using storage::RecordType;
  if (storage::writes_key(type)) {
    if (const auto at = find(key); at != indexes_.end()) mark(at, element);
  } else if (type == RecordType::flush || type == RecordType::flushed ||
             type == RecordType::dropped) {
    for (auto at = indexes_.lower_bound(PlaceView(key.slot, 0, ""));
         at != indexes_.end() && std::get<0>(at->first) == key.slot; ++at) {
      if (type == RecordType::dropped || std::get<1>(at->first) == key.db) mark(at, {});
    }
  }
}

void SetIndexes::prepare(const coordinator::KeyRef& key) {
  // Fewer elements are scanned about as fast as a graph is searched.
  constexpr size_t kElementsMin = 512, kEfConstruction = 200;
  if (space_.size(key) <= kElementsMin || find(key.key) != indexes_.end()) return;
  // Nothing announces that a key leaves the memory, so each new index makes room for itself.
  for (const auto& [place, indexed] : indexes_) {
    if (env_.store().table().find(key_at(place)) == nullptr) schedule(place);
  }
  const Place place(key.key.slot, key.key.db, key.key.name);
  indexes_[place].index =
      std::make_unique<SetIndex>(VectorSetRef(space_, key).shape(), kEfConstruction);
  schedule(place);
}

// Returns an index that differs from the set only in its dirty elements, or null.
SetIndex* SetIndexes::verified(VectorSetRef& set) {
  const coordinator::KeyRef& key = set.key();
  storage::ShardStore& store = env_.store();
  prepare(key);
  const auto at = find(key.key);
  if (at == indexes_.end()) return nullptr;
  SetIndex& index = *at->second.index;
  if (index.shape() != set.shape()) return nullptr;
  if (index.has_version(space_.version(key))) return &index;
  // The feed does not announce the changes of a prepare, and a snapshot may have an older entry.
  if (store.preparer().is_preparing() || store.find(key.key) != key.entry) return nullptr;
  if (!index.expects_changes()) mark(at, {});
  return index.is_verified() ? &index : nullptr;
}

SetIndex* SetIndexes::current(VectorSetRef& set) {
  constexpr size_t kScannedPerRead = 32;
  SetIndex* const index = verified(set);
  if (index == nullptr || index->dirty() > set.size() / kScannedPerRead) return nullptr;
  index->read_dirty(set);
  if (!env_.store().preparer().is_tentative()) index->clear_dirty();
  return index;
}

// Returns the index if little work is left to link all elements, or null.
SetIndex* SetIndexes::nearly_linked(VectorSetRef& set) {
  SetIndex* const index = verified(set);
  return index != nullptr && index->dirty() + index->backlog() <= set.size() / 4 ? index : nullptr;
}

bool SetIndexes::is_building(const coordinator::KeyRef& key) {
  constexpr size_t kBacklogMax = 1000;
  VectorSetRef set(space_, key);
  const SetIndex* const index = nearly_linked(set);
  return index != nullptr ? index->backlog() > kBacklogMax : find(key.key) != indexes_.end();
}

// A graph that is built here stalls the shard, so a larger one gets less effort for each element.
std::vector<SetIndexes::Links> SetIndexes::links(const coordinator::KeyRef& key) {
  constexpr size_t kEffort = 500'000, kEfMin = 32, kEfMax = 100;
  VectorSetRef set(space_, key);
  if (SetIndex* const index = nearly_linked(set)) {
    // The marks stay, because a snapshot calls this between the mark of an element and its write.
    index->read_dirty(set);
    return index->links();
  }
  SetIndex temporary(set.shape(), std::clamp(kEffort / (set.size() + 1), kEfMin, kEfMax));
  Pace pace;
  while (temporary.advance(set, 0, pace)) {
  }
  return temporary.links();
}

void SetIndexes::drop(Indexes::iterator at) {
  bytes_by_database_[key_at(at->first).db] -= at->second.counted_bytes;
  dropped_.push_back(std::move(at->second.index));
  indexes_.erase(at);
  if (indexes_.empty()) env_.store().unsubscribe(storage::StoreEvent::write, *this);
}

// Works until a Pace would look at the clock. Returns whether the index has more work.
bool SetIndexes::advance(Indexes::iterator at) {
  const Place place = at->first;
  const object::Key name = key_at(place);
  storage::ShardStore& store = env_.store();
  coordinator::KeyRef key;
  if (store.shape().owns(name.slot) && !store.needs_load(name))
    key = space_.open(name, coordinator::KeySpace::Touch::no);
  if (!key.exists || key.type() != VectorSetRef::kType) {
    drop(at);
    return false;
  }
  VectorSetRef set(space_, key);
  SetIndex& index = *at->second.index;
  if (index.shape() != set.shape()) {
    drop(at);
    prepare(key);
    return indexes_.contains(place);
  }
  // prepare() cannot subscribe, because a snapshot calls it from within the change feed.
  store.subscribe(storage::StoreEvent::write, *this);
  bool has_more = true, is_over = false;
  Pace pace([&is_over] { is_over = true; });
  const uint64_t version = space_.version(key);
  while (has_more && !is_over) has_more = index.advance(set, version, pace);
  bytes_by_database_[name.db] -= std::exchange(at->second.counted_bytes, index.memory_bytes());
  bytes_by_database_[name.db] += at->second.counted_bytes;
  return has_more;
}

bool SetIndexes::work() {
  constexpr size_t kPortionsPerRound = 8;
  Pace pace = worker_.pace();
  for (size_t i = 0; i < kPortionsPerRound && !busy_.empty(); ++i) {
    const auto next = busy_.upper_bound(last_advanced_);
    last_advanced_ = next != busy_.end() ? *next : *busy_.begin();
    if (!advance(indexes_.find(last_advanced_))) busy_.erase(last_advanced_);
    pace.check();
  }
  for (const auto& index : std::exchange(dropped_, {})) index->dispose(pace);
  return !busy_.empty();
}

}  // namespace quorate::redis::search
