#include "storage/store/writes/range_merge.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "quorate/runtime/mutants.h"
#include "quorate/storage/value/element_ranges.h"
#include "quorate/storage/value/key_context.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/value/segment_directory.h"

namespace quorate::storage {
namespace {

using Mode = object::RangeState::Mode;

// A collection is not rebuilt if more elements than this survive.
constexpr size_t kSurvivorsMax = 4096;

bool has_one_version(const EntryState& state) {
  return state.form == Form::raw || state.form == Form::counter;
}

}  // namespace

bool shows_uncovered(const EntryState& state, const SlotClocks& clocks, uint16_t slot) {
  if (state.form == Form::raw || state.form == Form::counter)
    return !clocks.covers(slot, state.dot);
  bool uncovered = false;
  const auto check = [&](const ElementView& element) {
    uncovered = uncovered || shows_uncovered(element.state, clocks, slot);
  };
  if (state.collection != nullptr) {
    visit_range(state.collection->tree(), {}, check);
  } else if (state.form == Form::collection) {
    PackedCollection(state.payload).visit_all(check);
  } else {
    for (const object::Element& element : outline_of(state).elements) {
      for (const auto& version : element.versions) uncovered |= !clocks.covers(slot, version.dot);
    }
  }
  return uncovered;
}

RangeMerge::RangeMerge(ShardStore& store, const object::Key& key, const object::RangeState& state,
                       From from)
    : store_(store),
      core_(store.core()),
      key_(key),
      state_(state),
      from_(from),
      entry_(store.find(key)),
      elements_(entry_ == nullptr ? nullptr : entry_->collection()),
      // A change that the other replica lacks may have removed what it still has.
      unites_(state.mode == Mode::unite &&
              (entry_ == nullptr || state.object.seen.covers(entry_->dot()))) {
  if (elements_ != nullptr) return;
  made_ =
      std::make_unique<Collection>(core_.collection_context(), core_.values().object_of(entry_));
  elements_ = made_.get();
}

bool RangeMerge::run(object::Dot dot, object::Hlc hlc) {
  const bool replaces = state_.mode == Mode::replace;
  const bool most_may_go = state_.range.is_all() && !unites_ && !replaces &&
                           core_.is_large(*elements_) &&
                           state_.object.elements.size() < elements_->tree().size() / 2;
  const ColdLeaves cold = !replaces && misses_cold_segments() ? ColdLeaves::skip : ColdLeaves::read;
  if (most_may_go && cold == ColdLeaves::read) keep_only_survivors();
  std::vector<std::string> only_here;
  const auto check = [&](const ElementView& element) {
    const bool may_go = replaces || (!unites_ && may_be_superseded(element.state));
    if (may_go && state_.object.find(element.id) == nullptr) only_here.emplace_back(element.id);
  };
  visit_range(elements_->tree(), state_.range, check, cold);
  // Additions come first, so that the collection is never empty in between.
  for (const object::Element& element : state_.object.elements) merge_element(element.id, &element);
  for (const std::string& id : only_here) merge_element(id, nullptr);
  if (state_.mode == Mode::remember) remember_context();

  const bool later = entry_ == nullptr || core_.is_later(dot, hlc, entry_->state());
  const bool is_later_removal = later && entry_ != nullptr && entry_->form() == Form::tombstone;
  if (!changed_ && (!is_later_removal || state_.mode != Mode::remember)) return false;
  if (later) {
    store(dot, hlc);
  } else {
    store(entry_->dot(), entry_->hlc());
  }
  return true;
}

void RangeMerge::encode_accepted(std::string_view encoded, std::string& out) const {
  if (refused_.empty() && !encoded.empty()) {
    out += encoded;
    return;
  }
  std::vector<object::Dot> sorted = refused_;
  std::ranges::sort(sorted);
  object::CausalContext refused;
  for (const object::Dot dot : sorted) refused.add(dot);
  object::RangeState accepted{state_.mode, state_.range, uncovered_part(state_.object, refused)};
  accepted.object.seen = state_.object.seen;
  accepted.encode(out);
}

template <class Change>
void RangeMerge::change(Change&& apply) {
  changed_ = true;
  if (made_ != nullptr) {
    apply();
  } else {
    core_.resize(key_, entry_, apply);
  }
}

bool RangeMerge::may_be_superseded(const EntryState& element) const {
  return !has_one_version(element) || state_.object.seen.covers(element.dot);
}

// Whether the other replica has seen every dot in `known` that a cold segment may have.
bool RangeMerge::covers_cold_segments(const object::CausalContext& known) const {
  const SegmentDirectory* const directory = elements_->segments();
  if (directory == nullptr) return false;
  const object::CausalContext unseen = known.without(state_.object.seen);
  return unseen.without(directory->cold_dots) == unseen;
}

// Whether there are cold segments, and the other replica has seen none of their versions.
bool RangeMerge::misses_cold_segments() const {
  if (!elements_->has_cold_segments()) return false;
  const object::CausalContext& cold = elements_->segments()->cold_dots;
  return cold.without(state_.object.seen) == cold;
}

// A state of the whole key may remove millions of elements. If few are left, a new collection of
// these takes the place of the old one, which another thread frees.
void RangeMerge::keep_only_survivors() {
  const object::CausalContext known = store_.contexts().seen_by(key_);
  const bool all_seen = state_.object.seen.covers(known);
  const bool skips_cold = covers_cold_segments(known);
  const ElementTree& tree = elements_->tree();
  auto rest = std::make_unique<Collection>(core_.collection_context());
  const auto keep_unseen = [&](const ElementBlock& block) {
    for (size_t i = 0; i < block.size(); ++i) {
      const auto [id, state] = block.at(i);
      if (!has_one_version(state) || !state_.object.seen.covers(state.dot)) rest->set(id, state);
    }
    return rest->tree().size() <= kSurvivorsMax;
  };
  for (size_t rank = 0; rank < tree.size() && !all_seen;) {
    const ElementTree::Leaf leaf = tree.leaf_at(rank);
    rank = leaf.end;
    if (skips_cold && leaf.block->is_cold()) continue;
    if (!tree.visit_leaf(*leaf.block, ElementTree::Way::forward, keep_unseen)) return;
  }
  for (const object::Element& theirs : state_.object.elements) {
    if (const auto own = elements_->find(theirs.id)) rest->set(theirs.id, *own);
  }
  if (rest->tree().size() == tree.size()) return;
  if (all_seen || skips_cold) store_.log().feed().will_drop(key_);
  rest->set_seen(elements_->seen());
  made_ = std::move(rest);
  elements_ = made_.get();
  changed_ = true;
}

void RangeMerge::merge_element(std::string_view id, const object::Element* theirs) {
  const ElementPlace place = elements_->tree().place_of(id);
  object::Object own, other;
  if (place.found) {
    const EntryState state = place.element().state;
    const bool same = theirs != nullptr && theirs->versions.size() == 1 && has_one_version(state) &&
                      theirs->versions.front().dot == state.dot;
    if (same) return;
    own = object_of(state);
    for (const object::Version& version : own.elements.front().versions) {
      if (state_.object.seen.covers(version.dot)) other.seen.add(version.dot);
      if (version.is_amendment() && state_.object.seen.covers(version.original))
        other.seen.add(version.original);
    }
  }
  if (theirs != nullptr) {
    other.elements.push_back({"", theirs->versions});
    const auto is_here = [&](object::Dot dot) {
      return place.found && own.elements.front().has(dot);
    };
    const auto was_removed = [&](object::Dot dot) {
      return dot.n != 0 && !is_here(dot) && store_.contexts().has_seen(key_, elements_, dot);
    };
    for (const object::Version& version : theirs->versions) {
      if (unites_ && store_.contexts().flushes_cover(key_.slot, key_.db, version.dot)) return;
      const bool was_accepted =
          from_ == From::journal && !runtime::mutant(runtime::Mutant::ranges_replayed_as_new);
      if (is_here(version.dot) || was_accepted || state_.mode == Mode::replace) continue;
      if (!was_removed(version.dot) && !was_removed(version.original)) continue;
      own.seen.add(version.dot);
      refused_.push_back(version.dot);
    }
  }
  object::Object after = unites_ ? object::unite(own, other) : object::merge(own, other);
  if (state_.mode == Mode::replace) after = std::move(other);
  if (after.elements == own.elements) return;
  after.seen = {};
  const EntryState state = element_state_of(after, core_.actors(), {}, 0, scratch_);
  if (made_ == nullptr) store_.log().feed().will_write(RecordType::merged, key_, id);
  change([&] { elements_->set(place, id, state); });
}

void RangeMerge::remember_context() {
  for (const object::CausalContext::Run& run : state_.object.seen.runs()) {
    if (core_.clocks().covers_run(key_.slot, run) || elements_->has_seen(run)) continue;
    change([&] { elements_->add_seen(run); });
    store_.contexts().note_seen(key_, run);
  }
}

void RangeMerge::store(object::Dot dot, object::Hlc hlc) {
  hlc = std::max({hlc, state_.object.highest_hlc(), entry_ != nullptr ? entry_->hlc() : 0});
  const bool may_be_no_collection = elements_->size() == 0 || elements_->tree().size() == 1;
  if (made_ != nullptr || may_be_no_collection) {
    store_.log().feed().will_write(RecordType::joined, key_, {});
  }
  if (may_be_no_collection) {
    core_.store(
        key_, entry_,
        entry_state_of(elements_->object(), core_.collection_context(), dot, hlc, scratch_));
    return;
  }
  const EntryState head{Form::collection, dot, hlc, elements_->expiry_ms()};
  SlotCounts& counts = core_.counts(key_);
  core_.count_change(key_, entry_, true, head.expiry_ms);
  core_.counters().note_element_expiry(counts, *elements_);
  Entry* entry = entry_;
  if (made_ == nullptr) {
    entry->set_expiry(head.expiry_ms, dot, hlc);
  } else {
    entry = core_.exchange(key_, entry, Entry::make(key_.name, head, std::move(made_)));
    core_.note_stored(key_, entry);
  }
  entry->set_referenced(true);
  core_.counters().mark_dirty(counts, entry);
}

}  // namespace quorate::storage
