#include "quorate/object/string_object.h"

#include <algorithm>

#include "quorate/object/hyperloglog.h"

#include "string_state.h"

namespace quorate::object {

namespace {

bool has_bytes(const Version& version) {
  return version.kind == Kind::raw || version.kind == Kind::hyperloglog;
}

// Calls `visit` for each version that holds a value of the string. An amended original does not,
// and neither does the amendment of increments that have been removed.
template <class Visit>
void visit_values(const Object& object, Visit&& visit) {
  const Element* const string = object.find("");
  if (string == nullptr) return;
  const Element::Versions& versions = string->versions;
  const bool has_amendments = std::ranges::any_of(versions, &Version::is_amendment);
  const auto is_hidden = [&](const Version& version) {
    if (version.original == version.dot)
      return std::ranges::count(versions, Kind::counter, &Version::kind) == 0;
    return std::ranges::count(versions, version.dot, &Version::original) != 0;
  };
  for (const Version& version : versions) {
    if (has_bytes(version) && !(has_amendments && is_hidden(version))) visit(version);
  }
}

bool has_absorbed(const Version& version) {
  const auto baseline = Baseline::decode(version.baseline.view());
  return baseline && !baseline->absorbed.empty();
}

bool is_hyperloglog(const Version& version) {
  const std::string_view bytes = version.payload.view();
  return has_bytes(version) && hyperloglog::has_header(bytes) && hyperloglog::is_intact(bytes);
}

// Whether both versions could come from EXPIREs of one value: they have the same bytes, each has
// absorbed the increments that its writer had seen, or they are HyperLogLogs.
bool same_value(const Version& a, const Version& b) {
  return a.kind == b.kind && (a.payload == b.payload || (has_absorbed(a) && has_absorbed(b)) ||
                              (is_hyperloglog(a) && is_hyperloglog(b)));
}

// Returns the winner's bytes. A HyperLogLog is united with its siblings, except with those that had
// expired when it was written.
BlobRef joined_payload(const Object& object, const Version& winner) {
  if (!is_hyperloglog(winner)) return winner.payload;
  hyperloglog::Registers own{};
  hyperloglog::merge(own, winner.payload.view());
  hyperloglog::Registers all = own;
  visit_values(object, [&](const Version& version) {
    const bool expired = version.expiry_ms != 0 && version.expiry_ms <= hlc_ms(winner.hlc);
    if (&version == &winner || expired || !is_hyperloglog(version)) return;
    hyperloglog::merge(all, version.payload.view());
  });
  if (all == own) return winner.payload;
  return Blob::make(hyperloglog::encode(all, hyperloglog::Encoding::smaller));
}

uint64_t effective_expiry_ms(const Object& object, const Version& winner) {
  uint64_t expiry_ms = winner.expiry_ms;
  visit_values(object, [&](const Version& version) {
    if (&version != &winner && same_value(version, winner))
      expiry_ms = longer(expiry_ms, version.expiry_ms);
  });
  return expiry_ms;
}

// REQUIRES: state.exists().
std::expected<StringValue, CounterError> value_of(const Object& object, const StringState& state) {
  StringValue read{{}, state.expiry_ms()};
  if (state.winner != nullptr) {
    read = {joined_payload(object, *state.winner), effective_expiry_ms(object, *state.winner),
            state.winner->kind};
  }
  if (!state.counted) return read;
  const auto value = state.sum();
  if (value) {
    read.bytes = Blob::make(value->text());
  } else if (value.error() == CounterError::overflow) {
    return std::unexpected(value.error());
  }
  return read;
}

}  // namespace

bool is_newer(const Version& a, const Version& b, const ActorTable& actors) {
  return a.hlc > b.hlc || (a.hlc == b.hlc && actors.compare(a.dot, b.dot) > 0);
}

const Version* winner(const Object& object, const ActorTable& actors) {
  const Version* best = nullptr;
  visit_values(object, [&](const Version& version) {
    if (best == nullptr || is_newer(version, *best, actors)) best = &version;
  });
  return best;
}

std::size_t count_values(const Object& object) {
  std::size_t count = 0;
  visit_values(object, [&count](const Version&) { ++count; });
  return count;
}

std::vector<SiblingValue> read_siblings(const Object& object, const ActorTable& actors) {
  std::vector<SiblingValue> values;
  visit_values(object, [&](const Version& version) {
    values.push_back({version.payload, version.expiry_ms, &version});
  });
  std::ranges::sort(values, [&](const SiblingValue& a, const SiblingValue& b) {
    return is_newer(*a.version, *b.version, actors);
  });
  if (!values.empty() && is_hyperloglog(*values.front().version)) return values;
  const auto read = read_string(object, actors);
  if (!read || !*read) return values;  // on overflow, omit the increments
  if (values.empty()) values.push_back({{}, (*read)->expiry_ms});
  values.front().bytes = (*read)->bytes;
  return values;
}

std::expected<std::optional<StringValue>, CounterError> read_string(const Object& object,
                                                                    const ActorTable& actors) {
  const StringState state = StringState::of(object, actors);
  if (!state.exists()) return std::nullopt;
  return value_of(object, state);
}

std::optional<uint64_t> read_expiry(const Object& object, const ActorTable& actors) {
  if (const Version* const value = winner(object, actors)) {
    return effective_expiry_ms(object, *value);
  }
  const StringState state = StringState::of(object, actors);
  return state.exists() ? std::optional(state.expiry_ms()) : std::nullopt;
}

Delta write_string(const Object& object, Dot dot, Hlc hlc, BlobRef payload, uint64_t expiry_ms,
                   Kind kind) {
  Delta delta;
  delta.write("", Version{.dot = dot,
                          .hlc = hlc,
                          .expiry_ms = expiry_ms,
                          .payload = std::move(payload),
                          .baseline = Baseline{all_totals(object), {}}.encode(),
                          .kind = kind});
  delta.supersede_all(object);
  return delta;
}

Delta erase(const Object& object, Dot dot, Hlc hlc) {
  Delta delta;
  BlobRef baseline = Baseline{all_totals(object), {}}.encode();
  if (baseline.empty()) {
    delta.remove(dot);
  } else {
    delta.write("", Version{.dot = dot,
                            .hlc = hlc,
                            .expiry_ms = 0,
                            .payload = {},
                            .baseline = std::move(baseline),
                            .kind = Kind::reset});
  }
  delta.supersede_all(object);
  return delta;
}

std::expected<Delta, CounterError> set_expiry(const Object& object, const ActorTable& actors,
                                              Dot dot, Hlc hlc, uint64_t expiry_ms) {
  const StringState state = StringState::of(object, actors);
  const auto value = value_of(object, state);
  if (!value) return std::unexpected(value.error());
  const Baseline baseline{state.erased, state.latest.later_than(state.erased)};
  Delta delta;
  delta.write("", Version{.dot = dot,
                          .hlc = hlc,
                          .expiry_ms = expiry_ms,
                          .payload = value->bytes,
                          .baseline = baseline.encode(),
                          .kind = value->kind});
  delta.supersede_all(object);
  return delta;
}

// Without a winner the value is 0 plus the increments, which keep their own versions.
Delta amend(const Object& object, const ActorTable& actors, Dot dot, Hlc hlc,
            std::optional<std::string_view> payload, uint64_t expiry_ms) {
  const Version* const value = winner(object, actors);
  Version amendment = value != nullptr ? *value : Version{.payload = Blob::make("0")};
  if (value == nullptr || value->original == value->dot) {
    amendment.original = dot;
  } else if (!value->is_amendment()) {
    amendment.original = value->dot;
  }
  amendment.dot = dot;
  amendment.hlc = hlc;
  amendment.expiry_ms = expiry_ms;
  amendment.kind = Kind::raw;
  if (payload) amendment.payload = Blob::make(*payload);
  Delta delta;
  delta.write("", std::move(amendment));
  supersede_amendments(object, delta);
  return delta;
}

}  // namespace quorate::object
