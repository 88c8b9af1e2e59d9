#include "repair/stale_keys.h"

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "quorate/object/key.h"
#include "quorate/storage/store/portion_load.h"

namespace quorate::repair {
namespace {

constexpr size_t kKeysScannedPerTurn = 512;
constexpr size_t kStaleNameBytes = 64u << 10;  // in one request to a witness

}  // namespace

StaleKeys::StaleKeys(const RepairParts& parts, PageFetcher& fetcher, uint16_t slot,
                     const object::NodeId& source, std::shared_ptr<LocalKeys> keys)
    : parts_(parts), fetcher_(fetcher), slot_(slot), source_(source), keys_(std::move(keys)) {}

void StaleKeys::remove(std::vector<object::NodeId> witnesses, Done done) {
  witnesses_ = std::move(witnesses);
  done_ = std::move(done);
  load_next();
}

void StaleKeys::load_next() {
  if (skip_empty_databases(parts_.store, slot_, at_)) {
    return storage::load_portion(
        parts_.store, slot_, at_.db, at_.hash, [self = shared_from_this()](const auto& portion) {
          if (portion) return self->scan(portion->end);
          std::exchange(self->done_, nullptr)(std::unexpected(portion.error()));
        });
  }
  keys_->confirm_all();
  std::exchange(done_, nullptr)(removed_);
}

void StaleKeys::scan(std::optional<uint64_t> portion_end) {
  std::optional<uint64_t> next = portion_end;
  size_t scanned = 0, name_bytes = 0;
  uint64_t last = 0;
  parts_.store.table().visit_slot(at_.db, slot_, at_.hash, [&](uint64_t hash, const auto* entry) {
    if (portion_end && hash >= *portion_end) return false;
    if ((++scanned > kKeysScannedPerTurn || name_bytes > kStaleNameBytes) && hash != last) {
      next = hash;
      return false;
    }
    last = hash;
    const bool live = entry->form() != storage::Form::tombstone;
    if (live && keys_->is_unconfirmed(at_.db, hash)) {
      name_bytes += entry->key().size();
      add_removal({entry->key(), hash, slot_, at_.db});
    }
    return true;
  });
  at_ = at_.after(next);
  witness_ = 0;
  if (!removals_.empty()) return query_next_witness();
  if (!next) return load_next();
  parts_.loop.post([self = shared_from_this()] { self->load_next(); });
}

// Builds the state that the source would send for the key: it has seen the source's clock and has
// no versions.
void StaleKeys::add_removal(const object::Key& key) {
  std::string own_payload;
  auto change = parts_.store.merger().state_of(key, own_payload, storage::Merger::Ranges::yes);
  if (!change) return;
  if (change->kind == object::ChangeKind::range) {
    const object::RangeState gone{object::RangeState::Mode::remember, {}, {keys_->covers(), {}}};
    removals_.push_back(std::make_unique<object::OwnedChange>(
        range_change(key, change->dot, change->hlc, gone, own_payload)));
    return;
  }
  const auto own = object::delta_of(*change);
  if (!own) return;
  object::Delta absent;
  absent.dots = own->dots.without(own->dots.without(keys_->covers()));
  if (absent.dots.empty()) return;  // The key was written after the source recorded its clock.
  absent.change.seen = keys_->covers();
  std::string payload;
  absent.encode(payload);
  const auto& run = absent.dots.runs().front();
  change->kind = object::ChangeKind::state;
  change->dot = {run.actor, run.last};
  change->payload = payload;
  removals_.push_back(std::make_unique<object::OwnedChange>(*change));
}

bool StaleKeys::is_stale(const object::Change& removal) const {
  const uint64_t hash = object::key_hash(removal.key, parts_.store.shape().hash_seed);
  return keys_->is_unconfirmed(removal.db, hash);
}

void StaleKeys::query_next_witness() {
  std::erase_if(removals_, [this](const auto& kept) { return !is_stale(kept->change); });
  if (removals_.empty()) return load_next();
  if (witness_ == witnesses_.size()) return apply_removals();
  FetchRequest request;
  request.slot = slot_;
  request.wanted = Wanted::named;
  for (const auto& kept : removals_) request.names.push_back({kept->change.db, kept->key});
  query_witness(request);
}

void StaleKeys::query_witness(const FetchRequest& request) {
  fetcher_.fetch(witnesses_[witness_], request,
                 [self = shared_from_this(), request](auto response) mutable {
                   self->witness_responded(std::move(request), response);
                 });
}

// A replica that lacks changes of the source may be an older copy itself, so it is not a witness.
// One that sends all its keys need not be queried again.
void StaleKeys::witness_responded(FetchRequest request, cluster::PeerCalls::Response response) {
  const auto page = response ? wire::decode<FetchResponse>(*response) : std::nullopt;
  const bool counts =
      page && page->walk != 0 &&
      (request.walk != 0 ||
       translated(page->covers, handles_of(page->actors, parts_.actors)).covers(keys_->covers())) &&
      note_witnessed(page->changes);
  if (counts && !page->last) {
    request.walk = page->walk;
    request.from = page->next;
    return query_witness(request);
  }
  if (counts && page->has == Wanted::named) {
    ++witness_;
  } else {
    witnesses_.erase(witnesses_.begin() + static_cast<std::ptrdiff_t>(witness_));
  }
  query_next_witness();
}

// Confirms each live key of a witness whose latest change the source's clock covers. The changes
// are not applied.
bool StaleKeys::note_witnessed(std::string_view changes) {
  return visit_key_changes(
      changes, parts_.actors, [this](const object::Change& change, const auto& handles) {
        const auto actor = handles[static_cast<size_t>(change.dot.actor)];
        if (!actor || !keys_->covers().covers(object::Dot{*actor, change.dot.n})) return;
        if (change.kind == object::ChangeKind::range) return keys_->confirm(change.db, change.key);
        const auto state = object::delta_of(change);
        if (state && !state->change.is_tombstone()) keys_->confirm(change.db, change.key);
      });
}

void StaleKeys::apply_removals() {
  object::ChangeWriter writer(parts_.actors);
  for (const auto& kept : std::exchange(removals_, {})) {
    writer.add(kept->change);
    // A large key that was changed since may have no stale version at all.
    removed_ += keys_->covers().covers(kept->change.dot) ? 1 : 0;
  }
  std::string batch;
  writer.finish(batch);
  parts_.access.apply(source_, batch, [self = shared_from_this()](ReplicaAccess::Applied result) {
    if (result != ReplicaAccess::Applied::yes) {
      return std::exchange(self->done_, nullptr)(runtime::fail("stale keys cannot be removed now"));
    }
    self->parts_.loop.post([self] { self->load_next(); });
  });
}

}  // namespace quorate::repair
