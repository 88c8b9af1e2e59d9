#include "quorate/storage/value/stored_object.h"

#include <algorithm>
#include <cstring>
#include <optional>
#include <utility>

#include "quorate/object/baseline.h"
#include "quorate/object/score.h"
#include "quorate/object/string_object.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/log.h"
#include "quorate/storage/value/key_context.h"

namespace quorate::storage {
namespace {

// A change that supersedes more dots than this is sent as a delta with a causal context.
constexpr uint64_t kSupersededMax = 64;

// Returns the only version if a simple entry can store it, else null.
const object::Version* only_version(const object::Object::Elements& elements) {
  if (elements.size() != 1) return nullptr;
  const object::Element& element = elements.front();
  if (!element.id.empty() || element.versions.size() != 1) return nullptr;
  const object::Version& version = element.versions.front();
  return version.baseline.empty() && !version.is_amendment() ? &version : nullptr;
}

// Returns the total of a counter contribution that has neither a fraction nor an expiry.
std::optional<object::ActorTotal> plain_total(const object::Version* version) {
  if (version == nullptr || version->kind != object::Kind::counter) return std::nullopt;
  const auto item = object::total_of(*version);
  return item && !item->fraction && version->expiry_ms == 0 ? item : std::nullopt;
}

// Returns the total of a counter contribution if it fits in a simple entry.
std::optional<SmallTotal> small_total(const object::Version& version) {
  const auto item = plain_total(&version);
  if (!item || item->total < INT64_MIN || item->total > INT64_MAX) return std::nullopt;
  return SmallTotal{static_cast<int64_t>(item->total), item->since};
}

object::Object with_version(object::Version version) {
  object::Object object;
  object.elements.emplace_back().versions.push_back(std::move(version));
  return object;
}

}  // namespace

SmallTotal total_of(const EntryState& state) {
  SmallTotal item;
  QUORATE_ASSERT(state.form == Form::counter && state.payload.size() == sizeof item);
  std::memcpy(&item, state.payload.data(), sizeof item);
  // A lone node renumbers the dots of a value that it moves, which can leave `since` above the dot.
  // No other node has a part of such a total.
  if (item.since > state.dot.n) item.since = 0;
  return item;
}

object::Object object_of(const EntryState& state) {
  QUORATE_ASSERT(!state.compressed);
  object::Version version{.dot = state.dot,
                          .hlc = state.hlc,
                          .expiry_ms = state.expiry_ms,
                          .payload = {},
                          .baseline = {},
                          .kind = object::Kind::raw};
  if (state.form == Form::raw) {
    version.payload = object::Blob::make(state.payload);
    return with_version(std::move(version));
  }
  if (state.form == Form::counter) {
    const SmallTotal item = total_of(state);
    return with_version(
        object::version_of_total({state.dot, item.total, item.since}, state.hlc, state.expiry_ms));
  }
  if (state.form == Form::collection) {
    if (state.collection != nullptr) return state.collection->object();
    object::Object object = PackedCollection(state.payload).object();
    object.seen = context_of(state);
    return object;
  }
  if (state.payload.empty()) return {};
  auto object = object::Object::decode(state.payload);
  if (object) return *std::move(object);
  spdlog::error("A stored object cannot be read: {}", object.error().message);
  return {};
}

double score_of(const EntryState& state, const object::ActorTable& actors) {
  if (state.form == Form::raw) return object::score_of(state.payload);
  if (state.form == Form::counter) return static_cast<double>(total_of(state).total);
  const auto value = object::read_string(object_of(state), actors);
  return value && *value ? object::score_of((*value)->bytes.view()) : 0;
}

uint64_t digest_of(const EntryState& state, const object::ActorTable& actors) {
  const bool simple = state.form == Form::raw || state.form == Form::counter;
  if (simple) [[likely]]
    return actors.digest(state.dot);
  if (state.collection != nullptr) return state.collection->digest();
  uint64_t digest = 0;
  if (state.form == Form::collection) {
    QUORATE_ASSERT(!state.compressed);
    PackedCollection(state.payload).visit_all([&](const ElementView& element) {
      digest += digest_of(element.state, actors);
    });
    return digest;
  }
  return digest_of(outline_of(state), actors);
}

uint64_t digest_of(const object::Object& object, const object::ActorTable& actors) {
  const bool with_resets = object::resets_matter(object);
  uint64_t digest = 0;
  for (const object::Element& element : object.elements) {
    for (const object::Version& version : element.versions) {
      const bool counts = version.kind != object::Kind::reset || with_resets;
      if (counts) digest += actors.digest(version.dot);
    }
  }
  return digest;
}

EntryState entry_state_of(const object::Object& object, const CollectionContext& context,
                          object::Dot dot, object::Hlc hlc, std::string& scratch) {
  const auto has_id = [](const object::Element& element) { return !element.id.empty(); };
  if (std::ranges::any_of(object.elements, has_id)) {
    const Collection elements(context, object);
    if (elements.size() != 0) {
      scratch.resize(elements.encoded_bytes());
      elements.encode(scratch.data());
      return {Form::collection, dot, std::max(hlc, object.highest_hlc()), elements.expiry_ms(),
              scratch};
    }
  }
  return entry_state_of(object, context.actors, dot, hlc, scratch);
}

EntryState entry_state_of(const object::Object& object, const object::ActorTable& actors,
                          object::Dot dot, object::Hlc hlc, std::string& scratch) {
  EntryState state;
  scratch.clear();
  const object::Version* const version = only_version(object.elements);
  if (version != nullptr && object.seen.empty()) {
    const auto total = small_total(*version);
    if (version->kind == object::Kind::raw || total) {
      scratch = total ? total->bytes() : version->payload.view();
      state.form = total ? Form::counter : Form::raw;
      state.dot = version->dot;
      state.hlc = version->hlc;
      state.expiry_ms = version->expiry_ms;
      state.payload = scratch;
      return state;
    }
  }
  const auto expiry_ms = object::read_expiry(object, actors);
  state.form = expiry_ms ? Form::encoded : Form::tombstone;
  state.dot = dot;
  state.hlc = std::max(hlc, object.highest_hlc());
  state.expiry_ms = expiry_ms.value_or(0);
  if (!object.elements.empty() || !object.seen.empty()) object.encode(scratch);
  state.payload = scratch;
  return state;
}

EntryState element_state_of(const object::Object& element, const object::ActorTable& actors,
                            object::Dot dot, object::Hlc hlc, std::string& scratch) {
  if (element.elements.empty()) return entry_state_of(element, actors, dot, hlc, scratch);
  const auto& versions = element.elements.front().versions;
  const auto newest = std::ranges::max_element(
      versions, [&](const auto& a, const auto& b) { return object::is_newer(b, a, actors); });
  return entry_state_of(element, actors, newest->dot, newest->hlc, scratch);
}

object::Change change_of(const object::Delta& delta, object::Dot dot, object::Hlc hlc,
                         std::string& payload, std::vector<object::Dot>& superseded) {
  object::Change change;
  change.kind = object::ChangeKind::delta;
  change.dot = dot;
  change.hlc = hlc;
  payload.clear();
  superseded.clear();
  const object::Version* version = only_version(delta.change.elements);
  const object::CausalContext others = delta.change.seen.without(delta.dots);
  uint64_t count = 0;
  for (const auto& run : others.runs()) count += run.last - run.first + 1;
  if (count > kSupersededMax) {
    delta.encode(payload);
  } else if (delta.change.elements.empty()) {
    change.kind = object::ChangeKind::remove;
  } else if (version != nullptr && version->kind == object::Kind::raw) {
    change.kind = object::ChangeKind::raw;
    change.hlc = version->hlc;
    change.expiry_ms = version->expiry_ms;
    payload = version->payload.view();
  } else if (const auto item = plain_total(version)) {
    change.kind = object::ChangeKind::counter;
    change.total = item->total;
    change.since = item->since;
  } else {
    delta.encode(payload);
  }
  change.payload = payload;
  if (change.kind == object::ChangeKind::delta) return change;
  for (const auto& run : others.runs()) {
    for (uint64_t n = run.first; n <= run.last; ++n) superseded.push_back({run.actor, n});
  }
  change.superseded = superseded;
  return change;
}

}  // namespace quorate::storage
