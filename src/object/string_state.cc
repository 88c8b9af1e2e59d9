#include "string_state.h"

#include "quorate/object/string_object.h"

namespace quorate::object {

namespace {

Baseline baseline_of(const Version& version) {
  return Baseline::decode(version.baseline.view()).value_or(Baseline{});
}

}  // namespace

StringState StringState::of(const Object& object, const ActorTable& actors) {
  StringState state;
  state.winner = object::winner(object, actors);
  const Element* string = object.find("");
  if (string == nullptr) return state;
  std::optional<uint64_t> repeated_ms;
  for (const Version& version : string->versions) {
    if (version.kind == Kind::counter) {
      if (const auto total = total_of(version)) state.latest.raise(*total);
      repeated_ms = longer(repeated_ms.value_or(version.expiry_ms), version.expiry_ms);
    } else if (!version.baseline.empty()) {
      const Baseline baseline = baseline_of(version);
      state.erased.join(baseline.erased);
      state.latest.join(baseline.erased);
      state.latest.join(baseline.absorbed);
      if (&version == state.winner) state.absorbed = baseline.absorbed;
    }
  }
  state.repeated_expiry_ms = repeated_ms.value_or(0);
  state.counted = !state.latest.later_than(state.accounted()).empty();
  return state;
}

Totals StringState::accounted() const {
  Totals totals = erased;
  totals.join(absorbed);
  return totals;
}

std::expected<Decimal, CounterError> StringState::sum(bool fractional) const {
  std::optional<Decimal> sum;
  if (winner == nullptr) {
    sum.emplace();
  } else if (const auto integer = parse_integer(winner->payload.view())) {
    sum = Decimal{*integer};
  } else if (fractional || (counted && latest.later_than(erased).has_fractions())) {
    sum = Decimal::parse(winner->payload.view());
  }
  if (!sum || (winner != nullptr && winner->kind != Kind::raw)) {
    return std::unexpected(CounterError::not_an_integer);
  }
  const Totals before = accounted();
  const Totals on_top = latest.later_than(before);
  for (const ActorTotal& item : on_top.items())
    *sum = *sum + item.beyond(before.find(item.dot.actor));
  return *sum;
}

std::expected<int64_t, CounterError> StringState::value() const {
  const auto decimal = sum();
  if (!decimal) return std::unexpected(decimal.error());
  // Concurrent increments may leave the range. Reads still return their exact sum.
  if (decimal->whole < INT64_MIN || decimal->whole > INT64_MAX)
    return std::unexpected(CounterError::overflow);
  if (decimal->fraction != 0) return std::unexpected(CounterError::not_an_integer);
  return static_cast<int64_t>(decimal->whole);
}

Totals all_totals(const Object& object) {
  Totals totals;
  const Element* string = object.find("");
  if (string == nullptr) return totals;
  for (const Version& version : string->versions) {
    if (version.kind == Kind::counter) {
      if (const auto total = total_of(version)) totals.raise(*total);
    } else if (!version.baseline.empty()) {
      const Baseline baseline = baseline_of(version);
      totals.join(baseline.erased);
      totals.join(baseline.absorbed);
    }
  }
  return totals;
}

void supersede_amendments(const Object& object, Delta& delta) {
  const Element* const string = object.find("");
  if (string == nullptr) return;
  for (const Version& version : string->versions) {
    if (version.is_amendment()) delta.supersede(version.dot);
  }
}

}  // namespace quorate::object
