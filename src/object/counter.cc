#include "quorate/object/counter.h"

#include <algorithm>
#include <charconv>
#include <string>

#include "quorate/object/string_object.h"

#include "string_state.h"

namespace quorate::object {

namespace {

// Returns a delta that replaces all siblings with their sum, which includes the increment `own`.
Delta resolved(const Object& object, const ActorTable& actors, const StringState& state,
               const ActorTotal& own, Hlc hlc, int64_t value) {
  Baseline baseline{state.erased, state.latest.later_than(state.erased)};
  baseline.absorbed.raise(own);
  Delta delta;
  delta.write("", Version{.dot = own.dot,
                          .hlc = hlc,
                          .expiry_ms = read_expiry(object, actors).value_or(0),
                          .payload = Blob::make(std::to_string(value)),
                          .baseline = baseline.encode(),
                          .kind = Kind::raw});
  delta.supersede_all(object);
  return delta;
}

}  // namespace

std::optional<int64_t> parse_integer(std::string_view text) {
  int64_t value = 0;
  const char* end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, value);
  if (error != std::errc{} || stop != end) return std::nullopt;
  // from_chars accepts leading zeros and "-0", which are not canonical.
  const std::string_view digits = text.substr(text.front() == '-' ? 1 : 0);
  if (digits.front() == '0' && text.size() > 1) return std::nullopt;
  return value;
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
                                                 Dot dot, Hlc hlc, int64_t amount) {
  const StringState state = StringState::of(object, actors);
  auto value = state.value();
  if (!value) return std::unexpected(value.error());
  const ActorTotal* const last = state.latest.find(dot.actor);
  const ActorTotal* const erased = state.erased.find(dot.actor);
  ActorTotal own{dot, 0, dot.n};
  if (last != nullptr && (erased == nullptr || erased->dot.n < last->dot.n)) {
    own.total = last->total;
    own.since = last->since;
  }
  own.total += amount;
  if (__builtin_add_overflow(*value, amount, &*value) || own.total > kMaxTotal ||
      own.total < -kMaxTotal) {
    return std::unexpected(CounterError::overflow);
  }
  Increment result;
  result.value = *value;
  if (count_values(object) > 1) {
    result.delta = resolved(object, actors, state, own, hlc, *value);
    return result;
  }
  result.delta.write("", Version{.dot = dot,
                                 .hlc = hlc,
                                 .expiry_ms = 0,
                                 .payload = encode_total(own),
                                 .baseline = {},
                                 .kind = Kind::counter});
  if (const Element* string = object.find("")) {
    for (const Version& version : string->versions) {
      if (version.kind == Kind::counter && version.dot.actor == dot.actor) {
        result.delta.supersede(version.dot);
      }
    }
  }
  return result;
}

}  // namespace quorate::object
