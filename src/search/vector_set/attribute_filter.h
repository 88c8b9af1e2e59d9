// AttributeFilter is the FILTER expression of VSIM, which tests the JSON attributes of an element.
//
// `.name` selects a member of the top-level object. An element does not match if a selected member
// is missing, malformed or an object. Operators convert their operands to numbers, except that
// strings can be compared for equality and searched with `in`. Errors: both functions throw
// Refusal. Thread: one at a time. Source: the documentation of Redis 8.8.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::redis::search {

struct AttributeValue {
  enum class Kind : uint8_t { null, number, string, list };

  Kind kind = Kind::null;
  double number = 0;  // This is the value of a string that spells a number, and otherwise 0.
  std::string text = {};
  std::vector<AttributeValue> items = {};
};

class AttributeFilter {
 public:
  explicit AttributeFilter(std::string_view expression);

  // Refuses once all calls together have taken about a second.
  bool matches(std::string_view attributes);

  enum class Operation : uint8_t {
    literal,
    select,
    negate,
    power,
    multiply,
    divide,
    remainder,
    add,
    subtract,
    less,
    at_most,
    greater,
    at_least,
    equal,
    unequal,
    in,
    both,
    either,
  };

  struct Step {
    Operation operation = Operation::literal;
    AttributeValue value = {};  // the literal, or the latest result
    std::string member = {};    // what `select` selects
  };

 private:
  std::vector<Step> steps_;  // in postfix order
  std::vector<const AttributeValue*> stack_;
  size_t expression_bytes_ = 0;
  uint64_t work_ = 0;
};

}  // namespace quorate::redis::search
