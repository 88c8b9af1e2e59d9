#include "repair/local_keys.h"

#include <algorithm>
#include <string>
#include <utility>

#include "quorate/object/key.h"
#include "quorate/runtime/mutants.h"
#include "quorate/storage/value/key_digest.h"

namespace quorate::repair {
namespace {

constexpr size_t kLateNameBytes = 64u << 10;  // in one request

uint64_t hash_in_database(uint16_t db, uint64_t key_hash) {
  return key_hash + db * 0x9e3779b97f4a7c15U;
}

}  // namespace

bool visit_key_changes(std::string_view batch, const object::ActorTable& actors,
                       const VisitKeyChange& visit) {
  if (batch.empty()) return true;
  auto reader = object::ChangeReader::open(batch);
  if (!reader) return false;
  std::vector<object::ActorId> indices(reader->actors().size());
  for (size_t i = 0; i < indices.size(); ++i) indices[i] = static_cast<object::ActorId>(i);
  const auto handles = handles_of(reader->actors(), actors);
  object::Change change;
  while (true) {
    const auto more = reader->next_untranslated(indices, change);
    if (!more || !*more) return more.has_value();
    if (!object::is_flush(change.kind)) visit(change, handles);
  }
}

bool brings_dots_of(const object::CausalContext& context, const object::Change& change,
                    const storage::ShardStore& store) {
  const storage::SlotClocks& clocks = store.clocks();
  const auto is_new = [&](object::Dot dot) {
    return context.covers(dot) && !clocks.covers(change.slot, dot);
  };
  if (change.kind == object::ChangeKind::range) {
    const auto state = object::RangeState::decode(change.payload);
    return state && std::ranges::any_of(state->object.elements, [&](const object::Element& of) {
             return std::ranges::any_of(of.versions, is_new, &object::Version::dot);
           });
  }
  if (object::is_simple(change.kind)) return is_new(change.dot);
  const auto delta = object::delta_of(change);
  return delta && !clocks.covers(change.slot, delta->dots.without(delta->dots.without(context)));
}

bool skip_empty_databases(const storage::ShardStore& store, uint16_t slot, Cursor& at) {
  for (; at.db < store.shape().databases; ++at.db, at.hash = 0) {
    if (!store.table().has_database(at.db)) continue;
    const storage::SlotCounts& counts = store.table().counts(at.db, slot);
    if (counts.resident != 0 || counts.cold != 0) return true;
  }
  return false;
}

LocalKeys::LocalKeys(const RepairParts& parts, uint16_t slot, object::CausalContext covers)
    : parts_(parts), slot_(slot), covers_(std::move(covers)) {}

uint64_t LocalKeys::id_of(uint16_t db, std::string_view name) const {
  return hash_in_database(db, object::key_hash(name, parts_.store.shape().hash_seed));
}

// ---- the local keys

void LocalKeys::list(Listed done) {
  listed_ = std::move(done);
  const uint64_t keys = parts_.store.core().count_keys(slot_);
  ids_.reserve(keys);
  unconfirmed_.reserve(keys);
  list_portion();
}

// A key whose row is unreadable is not listed, so its state is fetched from the source.
void LocalKeys::list_portion() {
  if (!skip_empty_databases(parts_.store, slot_, at_)) return std::exchange(listed_, nullptr)({});
  storage::DigestScan::read(
      parts_.store, {slot_, at_.db, at_.hash}, storage::DigestScan::Of::versions,
      [self = shared_from_this()](const auto& portion) {
        if (portion) return self->add(*portion);
        std::exchange(self->listed_, nullptr)(std::unexpected(portion.error()));
      });
}

void LocalKeys::add(const storage::PortionDigests& portion) {
  for (const storage::DigestedKey& key : portion.keys) {
    const uint64_t id = hash_in_database(at_.db, key.hash);
    ids_.emplace(key.digest, id);
    if (key.live) unconfirmed_.insert(id);
  }
  at_ = at_.after(portion.end);
  if (!portion.end) return list_portion();
  parts_.loop.post([self = shared_from_this()] { self->list_portion(); });
}

// ---- pages from the source

std::vector<uint16_t> LocalKeys::compare(std::span<const uint64_t> digests) {
  std::vector<uint16_t> tags;
  for (const uint64_t digest : digests) {
    const auto equal = ids_.find(digest);
    if (equal != ids_.end()) {
      unconfirmed_.erase(equal->second);
    } else {
      tags.push_back(storage::name_tag(digest));
    }
  }
  std::ranges::sort(tags);
  tags.erase(std::ranges::unique(tags).begin(), tags.end());
  return tags;
}

bool LocalKeys::note_sent(std::string_view changes) {
  return visit_key_changes(changes, parts_.actors, [this](const object::Change& change, auto) {
    const uint64_t id = id_of(change.db, change.key);
    sent_.insert(id);
    unconfirmed_.erase(id);
    late_.erase(id);
  });
}

void LocalKeys::note_lost(std::string_view changes) {
  visit_key_changes(changes, parts_.actors, [this](const object::Change& change, auto) {
    const uint64_t id = id_of(change.db, change.key);
    sent_.erase(id);
    late_.try_emplace(id, KeyName{change.db, std::string(change.key)});
  });
}

bool LocalKeys::is_unconfirmed(uint16_t db, uint64_t hash) const {
  const uint64_t id = hash_in_database(db, hash);
  return unconfirmed_.contains(id) && !late_.contains(id);
}

void LocalKeys::confirm(uint16_t db, std::string_view name) { unconfirmed_.erase(id_of(db, name)); }

// ---- changes that arrive by other paths

void LocalKeys::will_apply(const object::Change& change) {
  if (object::is_flush(change.kind) || runtime::mutant(runtime::Mutant::late_changes_ignored)) {
    return;
  }
  const uint64_t id = id_of(change.db, change.key);
  if (sent_.contains(id) || late_.contains(id) || !brings_dots_of(covers_, change, parts_.store))
    return;
  late_.emplace(id, KeyName{change.db, std::string(change.key)});
}

std::vector<KeyName> LocalKeys::take_late() {
  std::vector<KeyName> names;
  size_t bytes = 0;
  while (!late_.empty() && names.size() < kNamedKeysMax && bytes < kLateNameBytes) {
    const auto first = late_.begin();
    unconfirmed_.insert(first->first);
    bytes += first->second.name.size();
    names.push_back(std::move(first->second));
    late_.erase(first);
  }
  return names;
}

}  // namespace quorate::repair
