#include "repair/source_page.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/join.h"
#include "quorate/runtime/mutants.h"
#include "quorate/storage/store/portion_load.h"
#include "quorate/storage/value/key_digest.h"

#include "repair/local_keys.h"

namespace quorate::repair {
namespace {

constexpr size_t kDigestsPerState = 4;  // A page may have this many times more digests than states.
constexpr size_t kStateWeight = 256, kDigestWeight = 32;

}  // namespace

SourcePage::SourcePage(const Parts& parts, FetchRequest request, Done done)
    : parts_(parts),
      request_(std::move(request)),
      slot_(request_.slot),
      done_(std::move(done)),
      at_(request_.from),
      states_(parts.repair.actors) {
  response_.walk = parts.walk;
  response_.has = request_.wanted;
}

void SourcePage::start() {
  if (request_.walk != 0 && request_.walk != parts_.walk) {
    return done_(encode_page({}, parts_.repair.actors), 0);
  }
  if (request_.walk == 0) response_.covers = store().clocks().clock(slot_);
  if (request_.wanted == Wanted::named) return select_named();
  if (request_.walk != 0 || request_.wanted == Wanted::tagged) return next_portion();
  start_with_clock();
}

void SourcePage::start_with_clock() {
  const auto handles = handles_of(request_.actors, parts_.repair.actors);
  object::CausalContext missing = response_.covers.without(translated(request_.clock, handles));
  auto places = parts_.recent.find(slot_, missing);
  if (!places) return begin_walk();
  recent_ = true;
  response_.has = Wanted::states;
  response_.covers = std::move(missing);
  places_ = *std::move(places);
  load_places();
}

// The walk sends states instead of digests if a key's context may be ahead of the slot clock, as
// when the removal of a field arrived before the field. Digests do not show that, so the requester
// would accept the field later and never get the removal.
void SourcePage::begin_walk() {
  ++parts_.statistics.walks;
  if (std::exchange(recent_, false)) {
    states_.finish(scratch_);
    keys_ = 0;
    response_.damaged = false;
    response_.covers = store().clocks().clock(slot_);
  }
  const bool ahead = store().contexts().keys_see_ahead(slot_) &&
                     !runtime::mutant(runtime::Mutant::digests_despite_ahead);
  response_.has = ahead ? Wanted::states : request_.wanted;
  next_portion();
}

bool SourcePage::full() const {
  const SlotSource::Settings& limit = parts_.settings;
  return states_.bytes() >= limit.page_bytes || keys_ >= limit.page_keys;
}

bool SourcePage::has_scanned_enough() const {
  return scanned_ >= parts_.settings.page_keys * kDigestsPerState;
}

size_t SourcePage::weight() const {
  return std::max(states_.bytes(), keys_ * kStateWeight) + scanned_ * kDigestWeight;
}

// ---- a walk

void SourcePage::next_portion() {
  if (!skip_empty_databases(store(), slot_, at_) || (request_.until && at_ >= *request_.until)) {
    response_.last = true;
    return finish();
  }
  if (full() || has_scanned_enough()) return stop_at(at_);
  const auto self = shared_from_this();
  if (response_.has == Wanted::states) {
    return storage::load_portion(store(), slot_, at_.db, at_.hash, [self](const auto& portion) {
      if (!portion) return self->fail();
      self->add_portion(*portion);
    });
  }
  const auto read = [self](const auto& portion) {
    if (!portion) return self->fail();
    self->response_.damaged = self->response_.damaged || portion->damaged;
    if (self->response_.has == Wanted::digests) {
      self->add_digests(*portion);
    } else {
      self->select_tagged(*portion);
    }
  };
  storage::DigestScan::read(store(), {slot_, at_.db, at_.hash}, storage::DigestScan::Of::versions,
                            read);
}

// Here and below, a page never ends between two keys with the same hash.
void SourcePage::add_portion(const storage::Portion& portion) {
  response_.damaged = response_.damaged || !portion.unreadable.empty();
  std::optional<uint64_t> stopped_at, last;
  store().table().visit_slot(at_.db, slot_, at_.hash, [&](uint64_t hash, const auto* entry) {
    if (portion.end && hash >= *portion.end) return false;
    if (last && hash != *last && full()) {
      stopped_at = hash;
      return false;
    }
    last = hash;
    add_state({entry->key(), hash, slot_, at_.db});
    return true;
  });
  if (stopped_at) {
    stop_at({at_.db, *stopped_at});
  } else {
    leave_portion(portion.end);
  }
}

void SourcePage::add_digests(const storage::PortionDigests& portion) {
  std::optional<uint64_t> last;
  for (const storage::DigestedKey& key : portion.keys) {
    if (last && key.hash != *last && has_scanned_enough()) return stop_at({at_.db, key.hash});
    last = key.hash;
    response_.digests.push_back(key.digest);
    ++scanned_;
  }
  leave_portion(portion.end);
}

// A tag depends only on the key's name, so a key is found even if it has changed since its digest
// was sent.
void SourcePage::select_tagged(const storage::PortionDigests& portion) {
  places_.clear();
  place_ = 0;
  for (const storage::DigestedKey& key : portion.keys) {
    if (request_.until && Cursor{at_.db, key.hash} >= *request_.until) break;
    ++scanned_;
    const Place place{at_.db, key.hash};
    const bool wanted = std::ranges::binary_search(request_.tags, storage::name_tag(key.digest));
    if (wanted && (places_.empty() || places_.back() != place)) places_.push_back(place);
  }
  portion_end_ = portion.end;
  // A portion's size in bytes is bounded, so all its keys may be loaded at once.
  load_window_ = std::max(load_window_, places_.size());
  load_places();
}

void SourcePage::leave_portion(std::optional<uint64_t> end) {
  at_ = at_.after(end);
  next_portion();
}

void SourcePage::stop_at(Cursor next) {
  response_.next = next;
  finish();
}

void SourcePage::fail() {
  response_.damaged = response_.last = true;
  finish();
}

// ---- single keys

void SourcePage::select_named() {
  for (const KeyName& key : request_.names) {
    const uint64_t hash = object::key_hash(key.name, store().shape().hash_seed);
    const bool wanted = key.db < store().shape().databases && Cursor{key.db, hash} >= at_;
    if (wanted) places_.push_back({key.db, hash});
  }
  std::ranges::sort(places_);
  places_.erase(std::ranges::unique(places_).begin(), places_.end());
  load_places();
}

void SourcePage::load_places() {
  if (place_ == places_.size()) return places_done();
  const size_t end = std::min(places_.size(), place_ + load_window_);
  load_window_ = std::min(2 * load_window_, kNamedKeysMax);
  store().pins().retain(slot_);
  const runtime::Join<runtime::Status> loads;
  const storage::Table& table = store().table();
  for (size_t i = place_; i < end; ++i) {
    const object::Key key{{}, places_[i].hash, slot_, places_[i].db};
    if (!table.has_database(key.db) || !store().core().is_cold(key)) continue;
    if (table.has_hash(key) && !table.counts(key.db, slot_).rows_shared) continue;
    store().load(key, loads.expect());
  }
  loads.then([self = shared_from_this(), end](const std::vector<runtime::Status>& results) {
    for (const runtime::Status& status : results) {
      if (!status) self->response_.damaged = true;
    }
    self->add_places(end);
    self->store().pins().release(self->slot_);
  });
}

// The key of a recent change may no longer exist. Only a walk lets the requester detect that
// (stale_keys.h).
void SourcePage::add_places(size_t end) {
  for (; place_ < end; ++place_) {
    const Place& place = places_[place_];
    if (full()) {
      if (recent_) return begin_walk();
      return stop_at({place.db, place.hash});
    }
    if (!store().table().has_database(place.db)) continue;
    const size_t keys_before = keys_;
    store().table().visit_slot(place.db, slot_, place.hash, [&](uint64_t hash, const auto* entry) {
      if (hash != place.hash) return false;
      add_state({entry->key(), hash, slot_, place.db});
      return true;
    });
    if (recent_ && keys_ == keys_before && !response_.damaged) return begin_walk();
  }
  load_places();
}

void SourcePage::places_done() {
  if (response_.has == Wanted::tagged) return leave_portion(portion_end_);
  parts_.statistics.recent_pages += recent_ ? 1 : 0;
  response_.last = true;
  finish();
}

// ---- building the response

void SourcePage::add_state(const object::Key& key) {
  std::optional<object::Change> state;
  try {
    state = store().merger().state_of(key, scratch_, storage::Merger::Ranges::yes);
  } catch (const storage::UnreadableSegment&) {
    response_.damaged = true;
  }
  if (!state) return;
  states_.add(*state);
  ++keys_;
  ++parts_.statistics.states_sent;
}

void SourcePage::finish() {
  for (unsigned db = 0; response_.last && db < store().shape().databases; ++db) {
    const auto flushes = store().contexts().flushes_of(slot_, static_cast<uint16_t>(db), scratch_);
    if (flushes) states_.add(*flushes);
  }
  const size_t page_weight = weight();
  std::string changes;
  states_.finish(changes);
  response_.changes = changes;
  done_(encode_page(response_, parts_.repair.actors), page_weight);
}

}  // namespace quorate::repair
