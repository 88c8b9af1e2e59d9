#include "repair/range_transfer.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/runtime/mutants.h"
#include "quorate/storage/value/element_ranges.h"
#include "quorate/storage/value/stored_object.h"

#include "repair/key_elements.h"
#include "repair/local_keys.h"

namespace quorate::repair {
namespace {

constexpr size_t kPartsOfRange = 16;
// The source may have to load the collection first.
constexpr uint64_t kRangeTimeoutUs = 120'000'000;

std::unexpected<runtime::Error> unreadable_ranges() {
  return runtime::fail("the other replica's ranges cannot be read");
}

}  // namespace

RangeTransfer::RangeTransfer(const RepairParts& parts, KeyName name, const object::NodeId& from)
    : parts_(parts),
      from_(from),
      request_{std::move(name)},
      key_(request_.key.key(parts.store.shape().hash_seed)) {}

void RangeTransfer::replace_while(std::function<bool()> is_wanted) {
  QUORATE_ASSERT(!source_ && done_ == nullptr);
  is_wanted_ = std::move(is_wanted);
  request_.replaces = true;
}

// The first request is that of a replacement, whose response tells an absent key from a refusal.
void RangeTransfer::stage_into(std::shared_ptr<Stage> stage) {
  QUORATE_ASSERT(!source_ && done_ == nullptr);
  stage_ = std::move(stage);
  request_.replaces = true;
}

// Ranges may also come from a transfer between regions. While this transfer's own ranges are being
// applied, only their number tells the two apart.
void RangeTransfer::will_apply(const object::Change& change) {
  if (change.kind == object::ChangeKind::range && own_ranges_) {
    disturbed_ = (*own_ranges_)-- <= 0 || disturbed_;
    return;
  }
  disturbed_ = disturbed_ || (source_ && brings_dots_of(source_->seen, change, parts_.store));
}

void RangeTransfer::will_drop(const object::Key& key) {
  const bool is_among = key.name.empty() || key.name == key_.name;
  disturbed_ = disturbed_ || (key.slot == key_.slot && key.db == key_.db && is_among);
}

void RangeTransfer::step(Stepped done) {
  QUORATE_ASSERT(done_ == nullptr);
  done_ = std::move(done);
  if (!source_) return send();
  if (!parts_.store.backlogged()) return with_key(&RangeTransfer::send_next);
  // Backpressure, as for a client: wait for a checkpoint, so that written data can leave memory.
  parts_.store.checkpoint(
      [self = shared_from_this()] { self->with_key(&RangeTransfer::send_next); });
}

runtime::Async<runtime::Status> RangeTransfer::run() {
  while (stage_ == nullptr || stage_->is_usable) {
    runtime::Future<runtime::Result<bool>> stepped(parts_.loop);
    step(stepped.setter());
    const runtime::Result<bool> is_complete = co_await stepped;
    if (!is_complete) co_return std::unexpected(is_complete.error());
    if (*is_complete) break;
  }
  co_return runtime::Status();
}

void RangeTransfer::end_step(runtime::Result<bool> result) {
  body_ = {};
  std::exchange(done_, nullptr)(std::move(result));
}

void RangeTransfer::with_key(Action action) {
  parts_.access.when_ready(key_, [self = shared_from_this(), action](const auto& status) {
    if (!status) return self->end_step(std::unexpected(status.error()));
    if (self->is_wanted_ && !self->is_wanted_()) return self->end_step(true);
    try {
      std::invoke(action, *self);
    } catch (const storage::UnreadableSegment& error) {
      self->end_step(runtime::fail(error.what()));
    }
  });
}

// ---- requests

// Elements that are pushed to a list or stream from now on are not in the source's context. The
// pass skips them, or the ends of a busy queue would differ forever.
void RangeTransfer::plan_pass() {
  object::ElementRange span = source_.value().backlog;
  const auto backlog = storage::Collection::backlog_of(storage::Collection::type_of(span.from));
  if (!backlog) return to_compare_.push_back({});
  const object::ElementRange own = span_of_ids(KeyElements(parts_.store, key_).tree(), *backlog);
  if (own.from != own.until)
    span = {std::min(span.from, own.from), std::max(span.until, own.until)};
  to_compare_ = {{{}, backlog->from}, std::move(span), {backlog->until, {}}};
}

void RangeTransfer::send_next() {
  if (to_compare_.empty()) {
    const bool repeats = std::exchange(disturbed_, false) &&
                         !runtime::mutant(runtime::Mutant::changed_ranges_not_resent);
    if (!repeats) return remember_context();
    plan_pass();
  }
  const KeyElements elements(parts_.store, key_);
  request_.ranges.clear();
  for (; !to_compare_.empty() && request_.ranges.size() < kRequestedRangesMax;
       to_compare_.pop_front()) {
    const storage::RangeSums sums = storage::sums_of(elements.tree(), to_compare_.front());
    request_.ranges.push_back({std::move(to_compare_.front()), sums.inside().digest,
                               storage::is_within_leaf(elements.tree(), sums)});
  }
  send();
}

void RangeTransfer::send() {
  parts_.sources().call(
      from_, cluster::PeerService::ranges, wire::encode(request_),
      cluster::CallTimeout::while_healthy(kRangeTimeoutUs),
      [self = shared_from_this()](auto peer_response) { self->received(peer_response); });
}

void RangeTransfer::received(cluster::PeerCalls::Response peer_response) {
  if (!peer_response) return end_step(runtime::fail("the other replica does not respond"));
  body_ = *peer_response;
  auto response = wire::decode<RangeResponse>(body_);
  if (!response) return end_step(unreadable_ranges());
  response_ = *std::move(response);
  if (response_.incarnation == 0 || (source_ && response_.incarnation != source_->incarnation)) {
    return end_step(runtime::fail("the other replica has restarted, or does not have the key"));
  }
  if (request_.replaces && response_.outcomes.empty() && response_.changes.empty()) {
    return with_key(&RangeTransfer::remove_key);
  }
  if (source_) return merge_ranges();
  if (stage_ != nullptr) request_.replaces = false;
  intern_actors([this] { read_context(); });
}

// Sets handles_ for the changes of the response.
void RangeTransfer::intern_actors(runtime::Task then) {
  const auto reader = object::ChangeReader::open(response_.changes);
  if (!reader) return end_step(unreadable_ranges());
  parts_.access.intern(reader->actors(), [self = shared_from_this(),
                                          then = std::move(then)](const auto& handles) mutable {
    if (!handles) return self->end_step(std::unexpected(handles.error()));
    self->handles_ = *handles;
    then();
  });
}

// ---- the first response

void RangeTransfer::read_context() {
  object::Change change;
  auto reader = object::ChangeReader::open(response_.changes);
  const bool has_range = reader && reader->next(handles_, change).value_or(false) &&
                         change.kind == object::ChangeKind::range;
  auto state = has_range ? object::RangeState::decode(change.payload) : unreadable_ranges();
  if (!state) return end_step(unreadable_ranges());
  source_ = {response_.incarnation, std::move(state->object.seen), change.dot, change.hlc,
             std::move(state->range)};
  with_key(&RangeTransfer::begin_passes);
}

void RangeTransfer::begin_passes() {
  const storage::ShardStore& store = parts_.store;
  const object::CausalContext& theirs = source_.value().seen;
  if (!request_.replaces && store.clocks().covers(key_.slot, theirs)) {
    // Replicas that have seen the same changes but still differ have lost data.
    const storage::Entry* const entry = store.find(key_);
    const bool both_live = response_.shown_digest != 0 && (entry == nullptr || is_visible(entry));
    request_.unites = both_live && theirs.covers(store.contexts().seen_by(key_)) &&
                      (entry == nullptr || store.digest_of(*entry) != response_.shown_digest);
    if (!request_.unites) return remember_context();
  }
  disturbed_ = false;
  if (KeyElements(store, key_).tree().sum().digest == response_.versions_digest) {
    return remember_context();
  }
  plan_pass();
  end_step(false);
}

// ---- later responses

void RangeTransfer::merge_ranges() {
  const size_t outcomes = response_.outcomes.size();
  if (outcomes == 0 || outcomes > request_.ranges.size()) return end_step(unreadable_ranges());
  if (response_.changes.empty()) return with_key(&RangeTransfer::note_outcomes);
  if (request_.replaces || stage_ != nullptr) {
    return intern_actors([this] { with_key(&RangeTransfer::take_ranges); });
  }
  own_ranges_ = std::ranges::count(response_.outcomes, RangeResponse::Outcome::sent);
  parts_.access.apply(from_, response_.changes, [self = shared_from_this()](auto applied) {
    self->own_ranges_.reset();
    if (applied == ReplicaAccess::Applied::yes)
      return self->with_key(&RangeTransfer::note_outcomes);
    self->end_step(runtime::fail("the other replica's ranges cannot be applied"));
  });
}

// ReplicaAccess::apply() would refuse these ranges, like any repair of a key in a frozen tail.
void RangeTransfer::take_ranges() {
  auto reader = object::ChangeReader::open(response_.changes);
  for (object::Change change; reader;) {
    const auto has_more = reader->next(handles_, change);
    if (has_more && !*has_more) return note_outcomes();
    const bool is_of_key = has_more && change.kind == object::ChangeKind::range &&
                           change.db == key_.db && change.key == key_.name;
    if (!is_of_key) break;
    if (auto status = take(change); !status) return end_step(std::unexpected(status.error()));
  }
  end_step(unreadable_ranges());
}

// The source has nothing of the key.
void RangeTransfer::remove_key() {
  const storage::Entry* const entry = parts_.store.find(key_);
  if (stage_ != nullptr) {
    if (is_visible(entry)) stage_->is_usable = false;
  } else if (entry != nullptr) {
    const object::RangeState nothing{object::RangeState::Mode::replace};
    const auto status = take(range_change(key_, entry->dot(), entry->hlc(), nothing, body_));
    if (!status) return end_step(std::unexpected(status.error()));
  }
  end_step(true);
}

runtime::Status RangeTransfer::take(const object::Change& change) {
  if (stage_ != nullptr) {
    if (stage_->changes.bytes() + change.payload.size() > stage_->bytes_max) {
      stage_->is_usable = false;
    }
    if (stage_->is_usable) stage_->changes.add(change);
    return {};
  }
  const uint64_t position = parts_.store.journal().end_position();
  runtime::Status status = parts_.store.merger().apply(change);
  has_replaced_ = has_replaced_ || parts_.store.journal().end_position() != position;
  return status;
}

// The unfinished ranges go to the front of the queue, in order. Going depth-first keeps it short.
void RangeTransfer::note_outcomes() {
  using Outcome = RangeResponse::Outcome;
  const KeyElements elements(parts_.store, key_);
  for (size_t i = request_.ranges.size(); i-- > 0;) {
    object::ElementRange& range = request_.ranges[i].ids;
    if (i >= response_.outcomes.size()) {
      to_compare_.push_front(std::move(range));
    } else if (i + 1 == response_.outcomes.size() && !response_.sent_until.empty()) {
      to_compare_.push_front({response_.sent_until, std::move(range.until)});
    } else if (response_.outcomes[i] == Outcome::differs) {
      const auto parts = storage::divide(elements.tree(), range, kPartsOfRange);
      to_compare_.insert(to_compare_.begin(), parts.begin(), parts.end());
    }
  }
  end_step(false);
}

// Adds the source's context to the key, which changes no value. This must run in the same turn as
// the check that the pass was not disturbed.
void RangeTransfer::remember_context() {
  const Source& source = source_.value();
  const bool forgets = runtime::mutant(runtime::Mutant::ranges_not_remembered);
  const object::RangeState state{object::RangeState::Mode::remember,
                                 object::ElementRange::none(),
                                 {forgets ? object::CausalContext() : source.seen, {}}};
  const object::Change change = range_change(key_, source.dot, source.hlc, state, body_);
  if (stage_ != nullptr) {
    if (parts_.store.clocks().covers(key_.slot, source.seen)) return end_step(true);
    stage_->changes.add(change);
    if (source.seen.covers(source.dot)) stage_->last_dots.emplace_back(key_.slot, source.dot);
    return end_step(true);
  }
  const auto status = parts_.store.merger().apply(change);
  if (!status) return end_step(std::unexpected(status.error()));
  parts_.access.after_journal([self = shared_from_this()] { self->end_step(true); });
}

}  // namespace quorate::repair
