#include "quorate/storage/value/key_context.h"

#include "quorate/object/codec.h"
#include "quorate/runtime/assert.h"
#include "quorate/storage/value/collection.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::storage {
namespace {

// In the encodings of an object and of a collection, the context begins at these offsets, with the
// number of its runs.
constexpr size_t kContextInObject = 1, kContextInCollection = 2;

EntryState collection_with(EntryState state, const object::CausalContext& context,
                           std::string& scratch) {
  scratch = state.payload.substr(0, kContextInCollection);
  object::ByteWriter out(scratch);
  context.write_to(out);
  out.raw(Collection::blocks_in(state.payload));
  state.payload = scratch;
  return state;
}

}  // namespace

object::CausalContext context_of(const EntryState& state) {
  if (!has_context(state)) return {};
  if (state.collection != nullptr) return state.collection->seen();
  if (state.form == Form::collection) return Collection::seen_in(state.payload);
  object::ByteReader in(state.payload.substr(state.compressed ? 0 : kContextInObject));
  return object::CausalContext::read_from(in);
}

bool has_context(const EntryState& state) {
  const auto has_runs_at = [&state](size_t offset) {
    return state.payload.size() > offset && state.payload[offset] != 0;
  };
  if (state.form == Form::raw || state.form == Form::counter) return false;
  if (state.form != Form::collection) return state.compressed || has_runs_at(kContextInObject);
  if (state.collection != nullptr) return state.collection->has_own_context();
  return Collection::is_encoded(state.payload) && has_runs_at(kContextInCollection);
}

std::optional<EntryState> without_context(const EntryState& state, const object::ActorTable& actors,
                                          std::string& scratch) {
  QUORATE_ASSERT(state.collection == nullptr);
  if (!has_context(state)) return state;
  if (state.compressed) return compressed_part_of(state, scratch);
  if (state.form == Form::collection) return collection_with(state, {}, scratch);
  object::Object object = object_of(state);
  object.seen = {};
  const EntryState value = entry_state_of(object, actors, state.dot, state.hlc, scratch);
  const bool same = value.dot == state.dot && value.hlc == state.hlc &&
                    value.expiry_ms == state.expiry_ms &&
                    (value.form == Form::tombstone) == (state.form == Form::tombstone);
  return same ? std::optional(value) : std::nullopt;
}

EntryState compressed_part_of(const EntryState& state, std::string& scratch) {
  QUORATE_ASSERT(state.compressed);
  if (!has_context(state)) return state;
  if (state.form == Form::collection) return collection_with(state, {}, scratch);
  object::ByteReader in(state.payload);
  object::CausalContext::read_from(in);
  EntryState value = state;
  value.form = Form::raw;
  value.payload = in.raw(in.remaining());
  return value;
}

EntryState with_context(EntryState value, const object::CausalContext& context,
                        std::string& scratch) {
  if (context.empty()) return value;
  if (value.form == Form::collection) return collection_with(value, context, scratch);
  QUORATE_ASSERT(value.form == Form::raw);
  scratch.clear();
  if (value.compressed) {
    object::ByteWriter out(scratch);
    context.write_to(out);
    out.raw(value.payload);
  } else {
    object::Object object = object_of(value);
    object.seen = context;
    object.encode(scratch);
  }
  value.form = Form::encoded;
  value.payload = scratch;
  return value;
}

object::Object outline_of(const EntryState& state) {
  if (!state.compressed) return object_of(state);
  QUORATE_ASSERT(state.form != Form::collection);
  object::Object object = object_of({Form::raw, state.dot, state.hlc, state.expiry_ms});
  object.seen = context_of(state);
  return object;
}

}  // namespace quorate::storage
