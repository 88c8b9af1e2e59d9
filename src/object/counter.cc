#include "quorate/object/counter.h"

#include <algorithm>

#include "quorate/object/string_object.h"
#include "quorate/runtime/words.h"

#include "string_state.h"

namespace quorate::object {

namespace {

// Returns a delta that replaces all siblings with their sum, which includes the increment `own`.
Delta resolved(const Object& object, const ActorTable& actors, const StringState& state,
               const ActorTotal& own, Hlc hlc, const Decimal& value) {
  Baseline baseline{state.erased, state.latest.later_than(state.erased)};
  baseline.absorbed.raise(own);
  Delta delta;
  delta.write("", Version{.dot = own.dot,
                          .hlc = hlc,
                          .expiry_ms = read_expiry(object, actors).value_or(0),
                          .payload = Blob::make(value.text()),
                          .baseline = baseline.encode(),
                          .kind = Kind::raw});
  delta.supersede_all(object);
  return delta;
}

// One increment, which takes the value from `before` to `after`.
struct Step {
  Dot dot;
  Hlc hlc = 0;
  Decimal before, after;
  bool fractional = false;
  MayConflict may_conflict = MayConflict::no;
};

// Returns the actor's total after the step.
ActorTotal total_after(const StringState& state, const Step& step) {
  const ActorTotal* const last = state.latest.find(step.dot.actor);
  const ActorTotal* const erased = state.erased.find(step.dot.actor);
  const bool continues = last != nullptr && (erased == nullptr || erased->dot.n < last->dot.n);
  ActorTotal own = continues ? *last : ActorTotal{step.dot, 0, step.dot.n};
  const Decimal sum = own.sum() + step.after - step.before;
  own.dot = step.dot;
  own.total = sum.whole;
  if (step.fractional) own.fraction = sum.fraction;
  return own;
}

std::expected<Delta, CounterError> delta_for(const Object& object, const ActorTable& actors,
                                             const StringState& state, const Step& step) {
  const ActorTotal own = total_after(state, step);
  if (own.total > kMaxTotal || own.total < -kMaxTotal)
    return std::unexpected(CounterError::overflow);
  if (count_values(object) > 1) return resolved(object, actors, state, own, step.hlc, step.after);
  const bool repeats_expiry = step.may_conflict == MayConflict::yes || state.winner == nullptr;
  Delta delta;
  delta.write("", Version{.dot = step.dot,
                          .hlc = step.hlc,
                          .expiry_ms = repeats_expiry ? state.expiry_ms() : 0,
                          .payload = encode_total(own),
                          .baseline = {},
                          .kind = Kind::counter});
  if (const Element* string = object.find("")) {
    for (const Version& version : string->versions) {
      if (version.kind == Kind::counter && version.dot.actor == step.dot.actor) {
        delta.supersede(version.dot);
      }
    }
  }
  // A new counter must not inherit the expiry of one that was removed.
  if (!state.exists()) supersede_amendments(object, delta);
  return delta;
}

}  // namespace

std::optional<int64_t> parse_integer(std::string_view text) {
  const auto value = runtime::number_in<int64_t>(text);
  if (!value) return std::nullopt;
  // from_chars accepts leading zeros and "-0", which are not canonical.
  const std::string_view digits = text.substr(text.front() == '-' ? 1 : 0);
  if (digits.front() == '0' && text.size() > 1) return std::nullopt;
  return value;
}

// The total of a lone node has no `since`, and no other node has a part of it.
Version version_of_total(const ActorTotal& own, Hlc hlc, uint64_t expiry_ms) {
  Baseline baseline;
  if (expiry_ms != 0 && own.since != 0) baseline.absorbed.raise(own);
  return {.dot = own.dot,
          .hlc = hlc,
          .expiry_ms = expiry_ms,
          .payload = expiry_ms == 0 ? encode_total(own) : Blob::make(own.sum().text()),
          .baseline = baseline.encode(),
          .kind = expiry_ms == 0 ? Kind::counter : Kind::raw};
}

bool resets_matter(const Object& object) {
  Totals erased, shown;
  for (const Element& element : object.elements) {
    for (const Version& version : element.versions) {
      const auto total = version.kind == Kind::counter ? total_of(version) : std::nullopt;
      if (total) shown.raise(*total);
      const auto baseline = Baseline::decode(version.baseline.view());
      if (!baseline) continue;
      shown.join(baseline->absorbed);
      if (version.kind == Kind::reset) erased.join(baseline->erased);
    }
  }
  return std::ranges::any_of(shown.items(), [&](const ActorTotal& item) {
    const ActorTotal* const base = erased.find(item.dot.actor);
    return base != nullptr && base->dot.n >= item.since;
  });
}

std::expected<int64_t, CounterError> counter_value(const Object& object, const ActorTable& actors) {
  return StringState::of(object, actors).value();
}

std::expected<Increment, CounterError> increment(const Object& object, const ActorTable& actors,
                                                 Dot dot, Hlc hlc, int64_t amount,
                                                 MayConflict may_conflict) {
  const StringState state = StringState::of(object, actors);
  const auto before = state.value();
  if (!before) return std::unexpected(before.error());
  int64_t after = 0;
  if (__builtin_add_overflow(*before, amount, &after))
    return std::unexpected(CounterError::overflow);
  auto delta =
      delta_for(object, actors, state, {dot, hlc, {*before}, {after}, false, may_conflict});
  if (!delta) return std::unexpected(delta.error());
  return Increment{*std::move(delta), after};
}

std::expected<Delta, CounterError> increment_to(const Object& object, const ActorTable& actors,
                                                Dot dot, Hlc hlc, const Decimal& sum) {
  const StringState state = StringState::of(object, actors);
  const auto before = state.sum(true);
  if (!before) return std::unexpected(before.error());
  return delta_for(object, actors, state, {dot, hlc, *before, sum, true, MayConflict::yes});
}

}  // namespace quorate::object
