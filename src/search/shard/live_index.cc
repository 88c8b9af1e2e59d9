#include "search/shard/live_index.h"

#include <optional>
#include <utility>

#include "search/base/refusal.h"

namespace quorate::redis::search {
namespace {

size_t bytes_in_set(std::string_view key) {
  constexpr size_t kEntryBytes = 64;
  return kEntryBytes + key.size();
}

// What was read of one key.
struct KeyValues {
  std::optional<std::vector<FieldValues>> values;
  uint64_t expiry_ms = 0;
  double score = 1;
  std::string failure;
};

// This may take long, so it is not done while the key is read.
void validate_shapes(KeyValues& read, Pace& pace) {
  if (!read.values) return;
  try {
    for (const FieldValues& values : *read.values) {
      if (values.shape) values.shape->validate(pace);
    }
  } catch (const Refusal& refusal) {
    read.failure = refusal.what();
    read.values.reset();
  }
}

}  // namespace

LiveIndex::LiveIndex(Worker& worker, std::shared_ptr<const Definition> definition, uint16_t db)
    : worker_(worker),
      pace_(worker.pace()),
      definition_(std::move(definition)),
      db_(db),
      index_(definition_) {}

void LiveIndex::mark_dirty(std::string_view key) {
  if (dirty_.contains(key)) return;
  dirty_.emplace(key);
  key_bytes_ += bytes_in_set(key);
  worker_.wake();
}

void LiveIndex::mark_dirty(uint16_t slot) {
  dirty_slots_.add(slot);
  has_dirty_slots_ = true;
  worker_.wake();
}

void LiveIndex::mark_keys_of_dirty_slots() {
  const object::SlotSet slots = std::exchange(dirty_slots_, {});
  has_dirty_slots_ = false;
  for (DocumentId id = 0; id < index_.end(); ++id, pace_.step()) {
    const Document& document = index_.document(id);
    if (document.is_live && slots.contains(document.slot)) mark_dirty(document.key);
  }
  for (const std::string& key : failed_keys_) {
    if (slots.contains(key_of(key).slot)) mark_dirty(key);
    pace_.step();
  }
}

void LiveIndex::set_failure(std::string_view key, const std::string& failure) {
  if (failure.empty()) {
    const auto known = failed_keys_.find(key);
    if (known == failed_keys_.end()) return;
    failed_keys_.erase(known);
    key_bytes_ -= bytes_in_set(key);
    return;
  }
  if (failed_keys_.emplace(key).second) key_bytes_ += bytes_in_set(key);
  last_failure_ = failure;
  last_failed_key_ = key;
}

// While a colocation rule moves a key, this shard may have its old copy, its new one, both or none.
std::vector<object::Key> LiveIndex::copies_of(std::span<const std::string> names) const {
  const KeyPlacement& placement = worker_.env().placement();
  std::vector<object::Key> keys;
  for (const std::string& name : names) {
    const object::Key key = key_of(name);
    if (placement.moves(key)) {
      keys.insert(keys.end(), {placement.old_copy(name), placement.new_copy(name)});
    } else {
      keys.push_back(key);
    }
  }
  const storage::StoreShape& shape = worker_.env().store().shape();
  std::erase_if(keys, [&](const object::Key& key) { return !shape.owns(key.slot); });
  return keys;
}

// After a failed read, the keys that were not read are removed, and a new build finds them again.
void LiveIndex::index_keys(std::span<const std::string> names) {
  const std::vector<object::Key> keys = copies_of(names);
  std::vector<KeyValues> read(keys.size());
  try {
    worker_.visit_keys(keys, pace_, [&](size_t i) {
      KeyReader reader(worker_.env().scheduler().keys(), keys[i], *definition_);
      if (!reader.exists()) return;
      try {
        if (!reader.passes_filter()) return;
        read[i].score = reader.score();
        read[i].values = reader.indexed_values();
        read[i].expiry_ms = reader.expiry_ms();
      } catch (const Refusal& refusal) {
        read[i].failure = refusal.what();
      }
    });
  } catch (const Refusal& refusal) {
    read_error_ = refusal.what();
    position_ = 0;
  }
  size_t i = 0;
  for (const std::string& name : names) {
    bool is_indexed = false;
    std::string failure;
    for (; i < keys.size() && keys[i].name == name; ++i) {
      validate_shapes(read[i], pace_);
      if (!read[i].failure.empty()) failure = read[i].failure;
      if (!read[i].values) continue;
      index_.put(keys[i], *read[i].values, read[i].expiry_ms, read[i].score, pace_);
      is_indexed = true;
    }
    if (!is_indexed) index_.remove(name, pace_);
    set_failure(name, failure);
  }
}

// Keys that are written meanwhile stay dirty, so this ends however fast they are.
void LiveIndex::index_dirty_keys() {
  constexpr size_t kBatchKeys = 64;
  if (has_dirty_slots_) mark_keys_of_dirty_slots();
  std::vector<std::string> batch;
  for (const std::string& key : std::exchange(dirty_, {})) {
    key_bytes_ -= bytes_in_set(key);
    batch.push_back(key);
    if (batch.size() == kBatchKeys && !is_dropped_) index_keys(std::exchange(batch, {}));
  }
  if (!is_dropped_) index_keys(batch);
}

void LiveIndex::refresh() {
  const uint64_t due_ms = worker_.env().store().due_ms();
  for (const auto& [expiry_ms, id] : index_.expiries()) {
    if (expiry_ms > due_ms) break;
    mark_dirty(index_.document(id).key);
    pace_.step(4);
  }
  index_dirty_keys();
  report_read_error();
}

void LiveIndex::refresh(const WordSet& keys) {
  if (has_dirty_slots_) mark_keys_of_dirty_slots();
  for (const std::string& key : keys) {
    if (is_dropped_ || dirty_.erase(key) == 0) continue;
    key_bytes_ -= bytes_in_set(key);
    index_keys({&key, 1});
  }
  report_read_error();
}

void LiveIndex::report_read_error() {
  if (read_error_.empty()) return;
  worker_.wake();
  throw Refusal(std::exchange(read_error_, {}));
}

void LiveIndex::build_some() {
  constexpr uint64_t kKeysPerWalk = 512;
  const auto type = definition_->on_json ? storage::ElementType::json : storage::ElementType::hash;
  runtime::Result<Position> reached;
  worker_.wait([&](const std::function<void()>& done) {
    KeyWalk::start(
        worker_.env(), {.db = db_, .from = position_, .places_max = kKeysPerWalk},
        [&](Position, std::string_view name, storage::ElementType own) {
          if (own == type && definition_->covers(name)) mark_dirty(name);
        },
        [&, done](runtime::Result<Position> result) {
          reached = std::move(result);
          done();
        });
  });
  if (!reached)
    read_error_ = "ERR the keys could not be read from disk: " + reached.error().message;
  position_ = reached.value_or(position_);
}

bool LiveIndex::work() {
  constexpr size_t kLinksPerRound = 4;
  if (is_building()) build_some();
  if (has_dirty_keys()) index_dirty_keys();
  if (!is_built()) return read_error_.empty();
  for (size_t i = 0; i < kLinksPerRound; ++i) {
    FieldVectors* const vectors = index_.vectors_with_backlog();
    if (vectors == nullptr) return false;
    vectors->link_next(pace_);
  }
  return true;
}

}  // namespace quorate::redis::search
