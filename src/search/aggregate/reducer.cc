#include "search/aggregate/reducer.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <limits>
#include <utility>

#include "quorate/object/key.h"

#include "search/text/words.h"

namespace quorate::redis::search {
namespace {

// In the order of Reducer::Kind.
constexpr std::array<std::string_view, 12> kReducerNames{"count",
                                                         "count_distinct",
                                                         "count_distinctish",
                                                         "tolist",
                                                         "first_value",
                                                         "random_sample",
                                                         "sum",
                                                         "min",
                                                         "max",
                                                         "avg",
                                                         "stddev",
                                                         "quantile"};

int64_t size_of(const Value& value) { return static_cast<int64_t>(value.memory_bytes()); }

void sort_values(Value::List& values, Pace& pace) {
  std::ranges::sort(values, [&](const Value& one, const Value& other) {
    pace.step();
    return ValueLess()(one, other);
  });
}

// Returns the bytes that it has freed.
int64_t remove_duplicates(Reducer::State& state, Pace& pace) {
  sort_values(state.values, pace);
  int64_t freed = 0;
  Value::List distinct;
  for (Value& value : state.values) {
    if (distinct.empty() || ValueLess()(distinct.back(), value)) {
      distinct.push_back(std::move(value));
    } else {
      freed += size_of(value);
    }
  }
  state.values = std::move(distinct);
  state.distinct = state.values.size();
  return freed;
}

int64_t add_distinct(Reducer::State& state, const Value& value, Pace& pace) {
  constexpr size_t kBatchMin = 16;
  if (value.list() == nullptr) {
    state.values.push_back(value);
  } else {
    state.values.insert(state.values.end(), value.list()->begin(), value.list()->end());
  }
  const bool has_doubled = state.values.size() >= 2 * state.distinct + kBatchMin;
  return size_of(value) - (has_doubled ? remove_duplicates(state, pace) : 0);
}

}  // namespace

Reducer::Reducer(ArgumentReader& in, const std::function<std::string(std::string_view)>& use) {
  const std::string function = lower_case(in.text("REDUCE"));
  const auto* const found = std::ranges::find(kReducerNames, function);
  if (found == kReducerNames.end()) throw Refusal("No such reducer `" + excerpt(function) + "`");
  kind_ = static_cast<Kind>(found - kReducerNames.begin());
  const Args args = in.list("REDUCE");
  parse_arguments(args, use);
  name_ = "__generated_alias" + function;
  for (const std::string_view& arg : args) {
    if (&arg != args.data()) name_ += ',';
    name_ += lower_case(arg.substr(arg.starts_with('@') ? 1 : 0));
  }
  if (in.skip("AS")) name_ = in.text("AS");
}

void Reducer::parse_arguments(Args args, const std::function<std::string(std::string_view)>& use) {
  constexpr uint64_t kSampleMax = 1000;
  ArgumentReader in(args);
  if (kind_ != Kind::count) property_ = use(in.text("REDUCE"));
  if (kind_ == Kind::random_sample) sample_size_ = in.count("RANDOM_SAMPLE", 0, kSampleMax);
  if (kind_ == Kind::quantile) {
    quantile_ = in.number("QUANTILE");
    if (quantile_ < 0 || quantile_ > 1) throw Refusal("Percentage must be between 0.0 and 1.0");
  }
  if (kind_ == Kind::first_value && in.skip("BY")) {
    order_by_ = use(in.text("BY"));
    descending_ = !in.skip("ASC") && in.skip("DESC");
  }
  if (!in.at_end()) in.fail_unknown();
}

void Reducer::add_number(State& state, double number) const {
  const bool is_first = state.count++ == 0;
  if (kind_ == Kind::min || kind_ == Kind::max) {
    const auto [least, most] = std::minmax(state.number, number);
    state.number = is_first ? number : kind_ == Kind::min ? least : most;
  } else if (kind_ == Kind::stddev) {
    const double deviation = number - state.number;  // Welford's algorithm; `number` is the mean.
    state.number += deviation / static_cast<double>(state.count);
    state.squares += deviation * (number - state.number);
  } else {
    state.number += number;
  }
}

// The state has the value, and the value by which it was chosen.
int64_t Reducer::add_first(State& state, const Row& row) const {
  const Value& by = value_of(row, order_by_);
  if (!state.values.empty() && !std::is_lt(compare(by, state.values[1], descending_))) return 0;
  const int64_t before = size_of({std::exchange(state.values, {value_of(row, property_), by})});
  return size_of(state.values[0]) + size_of(by) + size_of({}) - before;
}

// Reservoir sampling.
int64_t Reducer::add_sample(State& state, const Value& value) const {
  const uint64_t seen = ++state.count;
  if (state.values.size() < sample_size_) return size_of(state.values.emplace_back(value));
  const uint64_t place = object::key_hash(value.to_string(), seen) % seen;
  return place < sample_size_ ? size_of(value) - size_of(std::exchange(state.values[place], value))
                              : 0;
}

int64_t Reducer::add(State& state, const Row& row, Pace& pace) const {
  if (kind_ == Kind::first_value) return add_first(state, row);
  if (kind_ == Kind::count) ++state.count;
  const Value& value = value_of(row, property_);
  if (kind_ == Kind::count || value.is_null()) return 0;
  if (kind_ == Kind::random_sample) return add_sample(state, value);
  if (kind_ <= Kind::tolist) return add_distinct(state, value, pace);
  const auto number = value.to_number();
  if (number && kind_ == Kind::quantile) return size_of(state.values.emplace_back(*number));
  if (number) add_number(state, *number);
  return 0;
}

Value Reducer::result(State& state, Pace& pace) const {
  constexpr double kEndless = std::numeric_limits<double>::infinity();
  const auto count = static_cast<double>(state.count);
  switch (kind_) {
    case Kind::count:
      return {count};
    case Kind::count_distinct:
    case Kind::count_distinctish:
      remove_duplicates(state, pace);
      return {static_cast<double>(state.distinct)};
    case Kind::tolist:
      remove_duplicates(state, pace);
      [[fallthrough]];
    case Kind::random_sample:
      return {std::move(state.values)};
    case Kind::first_value:
      return std::move(state.values[0]);
    case Kind::sum:
      return {state.number};
    case Kind::min:
    case Kind::max:
      return {state.count != 0 ? state.number : kind_ == Kind::min ? kEndless : -kEndless};
    case Kind::avg:
      return {state.count == 0 ? NAN : state.number / count};
    case Kind::stddev:
      return {state.count < 2 ? 0 : std::sqrt(state.squares / (count - 1))};
    case Kind::quantile:
      break;
  }
  if (state.values.empty()) return {double{NAN}};
  sort_values(state.values, pace);
  const double rank = std::ceil(quantile_ * static_cast<double>(state.values.size()));
  return state.values[static_cast<size_t>(std::max(rank, 1.0)) - 1];
}

}  // namespace quorate::redis::search
