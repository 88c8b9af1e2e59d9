#include "search/aggregate/expression.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <utility>

#include "quorate/protocol/table/command_table.h"

#include "search/base/refusal.h"
#include "search/text/words.h"

namespace quorate::redis::search {
namespace {

using Operands = std::span<const Value>;

template <class Operation>
Value arithmetic(Operands both) {
  return {Operation()(require_number(both[0]), require_number(both[1]))};
}
using Remainder = decltype([](double a, double b) { return std::fmod(a, b); });
using Power = decltype([](double a, double b) { return std::pow(a, b); });
using Quotient = decltype([](double a, double b) { return b == 0 ? double{NAN} : a / b; });

// A string is compared with a number as a number, if it is one. Null equals only null.
template <bool (*Holds)(std::partial_ordering)>
Value comparison(Operands both) {
  const Value &left = both[0], &right = both[1];
  if (left.is_null() != right.is_null()) return truth(Holds(std::partial_ordering::unordered));
  if (left.number() == nullptr && right.number() == nullptr)
    return truth(Holds(compare(left, right)));
  return truth(Holds(left.to_number().value_or(NAN) <=> right.to_number().value_or(NAN)));
}

struct Operator {
  unsigned precedence = 0;
  Function function;
};

constexpr unsigned kPowerPrecedence = 6;
// An operator stands before those that are a prefix of it.
constexpr Operator kOperators[] = {
    {1,
     {"||", 2, 2, [](Operands both) { return truth(is_true(both[0]) || is_true(both[1])); }, true}},
    {2,
     {"&&", 2, 2, [](Operands both) { return truth(is_true(both[0]) && is_true(both[1])); }, true}},
    {3, {"==", 2, 2, comparison<std::is_eq>, true}},
    {3, {"!=", 2, 2, comparison<std::is_neq>, true}},
    {3, {"<=", 2, 2, comparison<std::is_lteq>, true}},
    {3, {">=", 2, 2, comparison<std::is_gteq>, true}},
    {3, {"<", 2, 2, comparison<std::is_lt>, true}},
    {3, {">", 2, 2, comparison<std::is_gt>, true}},
    {4, {"+", 2, 2, arithmetic<std::plus<>>}},
    {4, {"-", 2, 2, arithmetic<std::minus<>>}},
    {5, {"*", 2, 2, arithmetic<std::multiplies<>>}},
    {5, {"/", 2, 2, arithmetic<Quotient>}},
    {5, {"%", 2, 2, arithmetic<Remainder>}},
    {kPowerPrecedence, {"^", 2, 2, arithmetic<Power>}},
};
constexpr Function kPrefixOperators[] = {
    {"!", 1, 1, [](Operands one) { return truth(!is_true(one[0])); }, true},
    {"-", 1, 1, [](Operands one) { return Value{-require_number(one[0])}; }},
    {"+", 1, 1, [](Operands one) { return Value{require_number(one[0])}; }},
};

}  // namespace

class Expression::Parser {
 public:
  Parser(std::string_view text, const std::function<void(std::string_view)>& use)
      : size_(text.size()), rest_(text), use_(use) {}

  Expression parse_all() {
    Expression all = parse_binary(1);
    if (!trimmed(rest_).empty()) fail();
    return all;
  }

 private:
  [[noreturn]] void fail() const {
    throw Refusal("Syntax error at offset " + std::to_string(size_ - rest_.size()) + " near '" +
                  excerpt(rest_) + "'");
  }

  bool skip(std::string_view token) {
    while (!rest_.empty() && is_space(rest_[0])) rest_.remove_prefix(1);
    if (!rest_.starts_with(token)) return false;
    rest_.remove_prefix(token.size());
    return true;
  }

  // Precedence climbing. Only ^ associates to the right.
  Expression parse_binary(unsigned least) {
    Expression left = parse_operand();
    for (;;) {
      const auto* const found = std::ranges::find_if(kOperators, [&](const Operator& each) {
        return each.precedence >= least && skip(each.function.name);
      });
      if (found == std::end(kOperators)) return left;
      Expression both;
      both.function_ = &found->function;
      both.operands_.push_back(std::move(left));
      both.operands_.push_back(parse_binary(std::min(found->precedence + 1, kPowerPrecedence)));
      left = std::move(both);
    }
  }

  Expression parse_operand() {
    if (++nodes_ > kExpressionNodesMax)
      throw Refusal("ERR an expression has more than 512 operands");
    Expression operand;
    for (const Function& prefix : kPrefixOperators) {
      if (!skip(prefix.name)) continue;
      operand.function_ = &prefix;
      operand.operands_.push_back(parse_operand());
      return operand;
    }
    if (skip("(")) {
      operand = parse_binary(1);
      if (!skip(")")) fail();
    } else if (skip("@")) {
      operand.property_ = take_name(rest_);
      if (operand.property_.empty()) fail();
      use_(operand.property_);
    } else if (rest_.starts_with('"') || rest_.starts_with('\'')) {
      operand.constant_ = {parse_string()};
    } else if (!parse_constant(operand)) {
      parse_call(operand);
    }
    return operand;
  }

  std::string parse_string() {
    std::string text;
    size_t i = 1;
    for (; i < rest_.size() && rest_[i] != rest_[0]; ++i) {
      if (rest_[i] == '\\' && i + 1 < rest_.size()) ++i;
      text += rest_[i];
    }
    if (i == rest_.size()) fail();
    rest_.remove_prefix(i + 1);
    return text;
  }

  bool parse_constant(Expression& operand) {
    if (skip("NULL")) return true;
    double number = 0;
    const auto [end, error] = std::from_chars(rest_.data(), rest_.data() + rest_.size(), number);
    if (error != std::errc()) return false;
    rest_.remove_prefix(static_cast<size_t>(end - rest_.data()));
    operand.constant_ = {number};
    return true;
  }

  void parse_call(Expression& call) {
    const std::string name = take_name(rest_);
    if (name.empty() || !skip("(")) fail();
    call.function_ = find_function(name);
    if (call.function_ == nullptr) throw Refusal("Unknown function name '" + excerpt(name) + "'");
    while (!skip(")")) {
      if (!call.operands_.empty() && !skip(",")) fail();
      call.operands_.push_back(parse_binary(1));
    }
    const size_t count = call.operands_.size();
    if (count < call.function_->arguments_min || count > call.function_->arguments_max) {
      throw Refusal("Invalid arguments for function '" + name + "'");
    }
  }

  const size_t size_;
  std::string_view rest_;
  const std::function<void(std::string_view)>& use_;
  size_t nodes_ = 0;
};

Expression Expression::parse(std::string_view text,
                             const std::function<void(std::string_view)>& use) {
  if (text.size() > kComputedBytesMax) throw Refusal("ERR an expression exceeds 1 MiB");
  return Parser(text, use).parse_all();
}

Value Expression::evaluate(const Row& row, Pace& pace) const {
  if (function_ == nullptr) return property_.empty() ? constant_ : value_of(row, property_);
  std::vector<Value> arguments;
  arguments.reserve(operands_.size());
  for (const Expression& operand : operands_) {
    arguments.push_back(operand.evaluate(row, pace));
    if (arguments.back().is_null() && !function_->accepts_null) return {};
    pace.step_bytes(check_operand(arguments.back()));
  }
  return function_->call(arguments);
}

}  // namespace quorate::redis::search
