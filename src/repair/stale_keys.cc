#include "quorate/repair/stale_keys.h"

#include <string>
#include <utility>
#include <vector>

#include "quorate/object/key.h"
#include "quorate/repair/slot_source.h"

namespace quorate::repair {
namespace {

constexpr size_t kKeysScannedPerTurn = 1024;
constexpr uint64_t kWitnessTimeoutUs = 20'000'000;

// A collision can only keep a stale key, never remove a live one.
uint64_t hash_in_database(uint16_t db, uint64_t key_hash) {
  return key_hash + db * 0x9e3779b97f4a7c15U;
}

}  // namespace

StaleKeys::StaleKeys(const RepairParts& parts, uint16_t slot, const object::NodeId& source,
                     object::CausalContext covers)
    : parts_(parts),
      slot_(slot),
      source_(source),
      covers_(std::move(covers)),
      removals_(parts.actors) {}

bool StaleKeys::note(std::string_view changes, Keys which) {
  if (changes.empty()) return true;
  auto reader = object::ChangeReader::open(changes);
  if (!reader) return false;
  std::vector<object::ActorId> indices(reader->actors().size());
  for (size_t i = 0; i < indices.size(); ++i) indices[i] = static_cast<object::ActorId>(i);
  const auto handles = handles_of(reader->actors(), parts_.actors);
  object::Change change;
  while (true) {
    const auto more = reader->next_untranslated(indices, change);
    if (!more || !*more) return more.has_value();
    if (object::is_flush(change.kind)) continue;
    if (which == Keys::live_and_covered) {
      const auto actor = handles[static_cast<size_t>(change.dot.actor)];
      if (!actor || !covers_.covers(object::Dot{*actor, change.dot.n})) continue;
      const auto state = object::delta_of(change);
      if (!state || state->change.is_tombstone()) continue;
    }
    const uint64_t hash = object::key_hash(change.key, parts_.store.shape().hash_seed);
    sent_.insert(hash_in_database(change.db, hash));
  }
}

void StaleKeys::remove(std::vector<object::NodeId> witnesses, Done done) {
  witnesses_ = std::move(witnesses);
  done_ = std::move(done);
  load_next();
}

// With an empty clock, the request fetches all keys of the slot. They are noted, and not applied.
void StaleKeys::ask_witness(const FetchQuestion& request) {
  parts_.bulk.call(witnesses_.back(), SlotSource::kService, encode_fetch(request, parts_.actors),
                   cluster::Patience::while_healthy(kWitnessTimeoutUs),
                   [self = shared_from_this(), first_page = request.walk == 0](auto response) {
                     self->witness_responded(first_page, response);
                   });
}

// A replica that lacks changes of the source may be an older copy itself, and is no witness.
void StaleKeys::witness_responded(bool first_page, cluster::PeerCalls::Answer response) {
  const auto page = response ? decode_page(*response) : std::nullopt;
  const bool counts =
      page && page->walk != 0 &&
      (!first_page ||
       translated(page->covers, handles_of(page->actors, parts_.actors)).covers(covers_));
  if (counts && note(page->changes, Keys::live_and_covered) && !page->last) {
    FetchQuestion next;
    next.slot = slot_;
    next.walk = page->walk;
    next.from = page->next;
    return ask_witness(next);
  }
  witnesses_.pop_back();
  at_ = {};
  load_next();
}

void StaleKeys::load_next() {
  storage::ShardStore& store = parts_.store;
  for (; at_.db < store.shape().databases; ++at_.db, at_.hash = 0) {
    if (!store.table().has_database(at_.db)) continue;
    const storage::SlotCounts& counts = store.table().counts(at_.db, slot_);
    if (counts.resident == 0 && counts.cold == 0) continue;
    return store.load_portion(
        slot_, at_.db, at_.hash, [self = shared_from_this()](const auto& portion) {
          if (portion) return self->scan(portion->end);
          std::exchange(self->done_, nullptr)(std::unexpected(portion.error()));
        });
  }
  std::exchange(done_, nullptr)(removed_);
}

void StaleKeys::scan(std::optional<uint64_t> portion_end) {
  std::optional<uint64_t> next = portion_end;
  size_t scanned = 0;
  uint64_t last = 0;
  parts_.store.table().visit_slot(at_.db, slot_, at_.hash, [&](uint64_t hash, const auto* entry) {
    if (portion_end && hash >= *portion_end) return false;
    if (++scanned > kKeysScannedPerTurn && hash != last) {
      next = hash;
      return false;
    }
    last = hash;
    const bool live = entry->form() != storage::Form::tombstone;
    if (live && !sent_.contains(hash_in_database(at_.db, hash))) {
      add_removal({entry->key(), hash, slot_, at_.db});
    }
    return true;
  });
  at_ = next ? Cursor{at_.db, *next} : Cursor{static_cast<uint16_t>(at_.db + 1), 0};
  if (!removals_.empty()) return apply_removals();
  if (!next) return load_next();
  parts_.loop.post([self = shared_from_this()] { self->load_next(); });
}

// The state that the source would send of the key: it has seen `covers_`, and shows nothing.
void StaleKeys::add_removal(const object::Key& key) {
  std::string own_payload;
  auto change = parts_.store.state_of(key, own_payload);
  if (!change) return;
  const auto own = object::delta_of(*change);
  if (!own) return;
  object::Delta absent;
  absent.dots = own->dots.without(own->dots.without(covers_));
  if (absent.dots.empty()) return;  // it was written after the source noted its clock
  absent.change.seen = covers_;
  std::string payload;
  absent.encode(payload);
  const auto& run = absent.dots.runs().front();
  change->kind = object::ChangeKind::state;
  change->dot = {run.actor, run.last};
  change->payload = payload;
  removals_.add(*change);
  ++removed_;
}

void StaleKeys::apply_removals() {
  std::string batch;
  removals_.finish(batch);
  if (!witnesses_.empty()) {  // the scan begins again after this one has responded
    removed_ = 0;
    FetchQuestion first;
    first.slot = slot_;
    return ask_witness(first);
  }
  parts_.access.apply(source_, batch, [self = shared_from_this()](ReplicaAccess::Applied result) {
    if (result != ReplicaAccess::Applied::yes) {
      return std::exchange(self->done_, nullptr)(runtime::fail("stale keys cannot be removed now"));
    }
    self->parts_.loop.post([self] { self->load_next(); });
  });
}

}  // namespace quorate::repair
