// An Expression is the argument of APPLY or FILTER in FT.AGGREGATE, or of FILTER in FT.CREATE.
//
// From the weakest to the strongest, its operators are ||, &&, the comparisons, + and -, * / and %,
// ^, and the prefixes ! - and +. Arithmetic on null gives null. Errors: Refusal. Thread: a value.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "search/aggregate/functions.h"
#include "search/base/pace.h"

namespace quorate::redis::search {

inline constexpr size_t kExpressionNodesMax = 512;

class Expression {
 public:
  // Calls `use` with the name of each property that the expression reads.
  static Expression parse(std::string_view text, const std::function<void(std::string_view)>& use);

  Value evaluate(const Row& row, Pace& pace) const;

 private:
  class Parser;

  // With neither a function nor a property, the expression is the constant.
  const Function* function_ = nullptr;
  std::vector<Expression> operands_;
  std::string property_;
  Value constant_;
};

}  // namespace quorate::redis::search
