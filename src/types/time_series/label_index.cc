#include "types/time_series/label_index.h"

#include <algorithm>
#include <boost/container_hash/hash.hpp>

#include "quorate/engine/key_walk.h"

#include "types/time_series/links.h"

namespace quorate::redis {

LabelIndex::LabelIndex(ShardEnv& env) : env_(env), store_(env.store()) {
  store_.subscribe(storage::StoreEvent::write, *this);
}

LabelIndex::~LabelIndex() { store_.unsubscribe(storage::StoreEvent::write, *this); }

uint32_t& LabelIndex::Database::changes_of(const series::Labels::value_type& label) {
  return changes.at(boost::hash_value(label) % changes.size());
}

void LabelIndex::Database::note_change(const series::Labels::value_type& label) {
  ++changes_of(label);
  may_be_partial = true;
}

object::Key LabelIndex::key_of(uint16_t db, const Id& id) const {
  return object::Key::in_slot(id.first, id.second, db, env_.hash_seed());
}

void LabelIndex::will_write(storage::RecordType type, const object::Key& key,
                            std::string_view element) {
  if (type == storage::RecordType::flush) {
    databases_.erase(key.db);
    ++flushes_;
  }
  const bool is_root = element == series::SeriesRef::kLabelsId.substr(0, 1);
  const bool matters = element.empty() || is_root || element == series::SeriesRef::kLabelsId;
  if (matters && storage::writes_key(type)) undone(key);
}

void LabelIndex::undone(const object::Key& key) {
  if (!databases_.contains(key.db)) return;
  written_.emplace_back(key.db, Id(key.slot, key.name));
  if (written_.size() > 1) return;
  env_.loop().post([index = weak_from_this()] {
    if (const auto self = index.lock()) self->read_written();
  });
}

void LabelIndex::read_written() {
  for (const auto& [db, id] : std::exchange(written_, {})) {
    const auto found = databases_.find(db);
    if (found == databases_.end()) continue;
    if (store_.needs_load(key_of(db, id))) {
      found->second->unread.insert(id);
    } else {
      refresh(db, *found->second, id);
    }
  }
}

// It does not expire the key, because an expired key may still be prolonged by another replica.
void LabelIndex::refresh(uint16_t db, Database& database, const Id& id) {
  database.unread.erase(id);
  const object::Key key = key_of(db, id);
  const coordinator::KeyRef ref{key, store_.find(key), true};
  series::Labels labels;
  if (storage::is_visible(ref.entry) && ref.type() == series::SeriesRef::kType)
    labels = series::SeriesRef(env_.scheduler().keys(), ref).labels();
  if (const auto old = database.labels.find(id); old != database.labels.end()) {
    if (old->second == labels) return;
    for (const auto& label : old->second) {
      if (!env_.clustered()) database.note_change(label);
      std::set<const Id*>& keys = database.keys[label];
      keys.erase(&old->first);
      if (keys.empty()) database.keys.erase(label);
    }
    database.labels.erase(old);
  }
  if (labels.empty()) return;
  const auto& [kept, its_labels] = *database.labels.emplace(id, std::move(labels)).first;
  for (const auto& label : its_labels) {
    database.note_change(label);
    database.keys[label].insert(&kept);
  }
}

std::optional<series::SeriesRef> LabelIndex::open(uint16_t db, const Id& id) {
  coordinator::KeySpace& space = env_.scheduler().keys();
  return series::series_at(space, space.open(key_of(db, id)));
}

runtime::Async<runtime::Status> LabelIndex::load(uint16_t db, Id id) {
  constexpr uint64_t kLongTurnUs = 2000;
  if (env_.loop().turn_us() > kLongTurnUs) {
    co_await runtime::yield(env_.loop());
  }
  const object::Key key = key_of(db, id);
  if (!store_.needs_load(key)) co_return runtime::Status();
  const runtime::Future<runtime::Status> loaded(env_.loop());
  store_.load(key, loaded.setter());
  runtime::Status status = co_await loaded;
  if (!status) co_return status;
  co_return store_.load_blocking(key);  // The key may have become cold again.
}

runtime::Async<runtime::Result<LabelIndex::Found>> LabelIndex::find(uint16_t db,
                                                                    series::Labels any) {
  if (!databases_.contains(db)) {
    databases_[db] = std::make_shared<Database>();
    databases_[db]->first_version = env_.random().next();
  }
  const std::shared_ptr<Database> database = databases_[db];  // A flush may drop it.
  if (!database->is_walked) {
    KeyWalk::Visit note = [&unread = database->unread](Position position, std::string_view name,
                                                       storage::ElementType type) {
      if (type == series::SeriesRef::kType) unread.emplace(slot_of(position), name);
    };
    KeyWalk walk(env_, {.db = db}, std::move(note));
    const runtime::Result<Position> reached = co_await walk.run();
    if (!reached) co_return std::unexpected(reached.error());
    database->is_walked = true;
  }
  read_written();
  while (!database->unread.empty()) {
    const Id id = *database->unread.begin();
    const runtime::Status status = co_await load(db, id);
    if (!status) co_return std::unexpected(status.error());
    refresh(db, *database, id);
  }
  std::ranges::sort(any);
  any.erase(std::unique(any.begin(), any.end()), any.end());
  std::vector<Id> ids;
  if (env_.clustered() || !env_.scheduler().lock_table().has_transactions())
    database->may_be_partial = false;
  if (database->may_be_partial) ++database->first_version;
  uint64_t version = database->first_version;
  for (const auto& label : any) {
    version += database->changes_of(label);
    const auto found = database->keys.find(label);
    if (found == database->keys.end()) continue;
    for (const Id* const id : found->second) ids.push_back(*id);
  }
  std::ranges::sort(ids);
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  co_return Found{std::move(ids), version};
}

}  // namespace quorate::redis
