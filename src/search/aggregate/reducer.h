// A Reducer computes one value of each group of a GROUPBY. Errors: Refusal. Thread: one at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "search/base/argument_reader.h"
#include "search/base/pace.h"

namespace quorate::redis::search {

class Reducer {
 public:
  // What a reducer remembers of one group.
  struct State {
    uint64_t count = 0;
    double number = 0, squares = 0;
    Value::List values;
    size_t distinct = 0;  // how many of `values` were known to be distinct
  };

  // Parses what follows REDUCE. `use` checks a property, and returns its name.
  Reducer(ArgumentReader& in, const std::function<std::string(std::string_view)>& use);

  const std::string& name() const { return name_; }
  // Returns by how many bytes the state has grown.
  int64_t add(State& state, const Row& row, Pace& pace) const;
  Value result(State& state, Pace& pace) const;

 private:
  enum class Kind : uint8_t {
    count,
    count_distinct,
    count_distinctish,
    tolist,
    first_value,
    random_sample,
    sum,
    min,
    max,
    avg,
    stddev,
    quantile,
  };

  void parse_arguments(Args args, const std::function<std::string(std::string_view)>& use);
  void add_number(State& state, double number) const;
  int64_t add_first(State& state, const Row& row) const;
  int64_t add_sample(State& state, const Value& value) const;

  Kind kind_ = Kind::count;
  std::string name_, property_;
  std::string order_by_;  // FIRST_VALUE orders by this property.
  bool descending_ = false;
  double quantile_ = 0;
  size_t sample_size_ = 0;
};

}  // namespace quorate::redis::search
