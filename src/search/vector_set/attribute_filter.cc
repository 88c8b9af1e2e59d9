#include "search/vector_set/attribute_filter.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <cmath>
#include <cstring>
#include <optional>
#include <utility>

#include "search/base/refusal.h"
#include "search/base/value.h"

namespace quorate::redis::search {
namespace {

using AttributeKind = AttributeValue::Kind;
using FilterOperation = AttributeFilter::Operation;

constexpr unsigned kFilterDepthMax = 128;

// Reads JSON values from the front of a text. The literals of an expression are read like them, so
// strings may also have single quotes, and lists a trailing comma.
class LiteralReader {
 public:
  explicit LiteralReader(std::string_view text) : rest_(text) {}

  // Skips white space first, as all functions do.
  std::string_view rest() {
    while (!rest_.empty() && std::isspace(static_cast<unsigned char>(rest_[0])) != 0)
      rest_.remove_prefix(1);
    return rest_;
  }
  bool skip(std::string_view token) {
    if (!rest().starts_with(token)) return false;
    rest_.remove_prefix(token.size());
    return true;
  }

  bool read(AttributeValue& value, unsigned depth = 0) {
    value = {.kind = AttributeKind::number};
    if (const auto quoted = take_quoted()) {
      value.kind = AttributeKind::string;
      value.text = unescaped(*quoted);
      value.number = parse_number(value.text).value_or(0);
    } else if (skip("[")) {
      value.kind = AttributeKind::list;
      return depth < kFilterDepthMax && read_items(value.items, depth + 1);
    } else if (skip("null")) {
      value.kind = AttributeKind::null;
    } else if (skip("true")) {
      value.number = 1;
    } else if (!skip("false")) {
      return read_number(value.number);
    }
    return true;
  }

  // Moves to the value of a member of the object with which the text begins.
  bool seek_member(std::string_view name) {
    if (!skip("{")) return false;
    for (auto own = take_quoted(); own && skip(":"); own = take_quoted()) {
      if (*own == name) return true;
      skip_value();
      if (!skip(",")) break;
    }
    return false;
  }

 private:
  // Returns what stands between the quotes.
  std::optional<std::string_view> take_quoted() {
    if (!rest().starts_with('"') && !rest_.starts_with('\'')) return std::nullopt;
    size_t end = 1;
    while (end < rest_.size() && rest_[end] != rest_[0]) end += rest_[end] == '\\' ? 2 : 1;
    if (end >= rest_.size()) return std::nullopt;
    return std::exchange(rest_, rest_.substr(end + 1)).substr(1, end - 1);
  }

  // As in Redis, \u is not decoded.
  static std::string unescaped(std::string_view quoted) {
    constexpr std::string_view kLetters = "bfnrt", kControls = "\b\f\n\r\t";
    std::string text;
    for (size_t i = 0; i < quoted.size(); ++i) {
      const size_t control = quoted[i] == '\\' ? kLetters.find(quoted[++i]) : kLetters.npos;
      text += control == kLetters.npos ? quoted[i] : kControls[control];
    }
    return text;
  }

  bool read_number(double& number) {
    if (rest_.find_first_of("0123456789") != (rest_.starts_with('-') ? 1U : 0U)) return false;
    const auto [end, error] = std::from_chars(rest_.data(), rest_.data() + rest_.size(), number);
    rest_.remove_prefix(static_cast<size_t>(end - rest_.data()));
    return error == std::errc();
  }

  bool read_items(std::vector<AttributeValue>& items, unsigned depth) {
    while (!skip("]")) {
      if (!read(items.emplace_back(), depth)) return false;
      if (!skip(",")) return skip("]");
    }
    return true;
  }

  void skip_value() {
    for (size_t depth = 0; !rest().empty();) {
      const char next = rest_[0];
      if (next == '"') {
        if (!take_quoted()) rest_ = {};
        continue;
      }
      const bool closes = next == '}' || next == ']';
      if (depth == 0 && (closes || next == ',')) return;
      if (closes) --depth;
      if (next == '{' || next == '[') ++depth;
      rest_.remove_prefix(1);
    }
  }

  std::string_view rest_;
};

struct FilterOperator {
  std::string_view token;
  FilterOperation operation;
  unsigned precedence;
};

// A token comes before those that are its prefixes.
constexpr FilterOperator kFilterOperators[] = {
    {"**", FilterOperation::power, 5},    {"*", FilterOperation::multiply, 4},
    {"/", FilterOperation::divide, 4},    {"%", FilterOperation::remainder, 4},
    {"+", FilterOperation::add, 3},       {"-", FilterOperation::subtract, 3},
    {"<=", FilterOperation::at_most, 2},  {"<", FilterOperation::less, 2},
    {">=", FilterOperation::at_least, 2}, {">", FilterOperation::greater, 2},
    {"==", FilterOperation::equal, 2},    {"!=", FilterOperation::unequal, 2},
    {"in", FilterOperation::in, 2},       {"and", FilterOperation::both, 1},
    {"&&", FilterOperation::both, 1},     {"or", FilterOperation::either, 0},
    {"||", FilterOperation::either, 0},
};
constexpr unsigned kNegationPrecedence = 6;

bool is_true(const AttributeValue& value) {
  return value.kind == AttributeKind::list || !value.text.empty() || value.number != 0;
}

bool are_equal(const AttributeValue& one, const AttributeValue& other) {
  if (one.kind == AttributeKind::string && other.kind == one.kind) return one.text == other.text;
  if (one.kind == AttributeKind::null || other.kind == AttributeKind::null)
    return one.kind == other.kind;
  return one.number == other.number;
}

bool is_in(const AttributeValue& part, const AttributeValue& whole) {
  if (part.kind == AttributeKind::string && whole.kind == part.kind) {
    return memmem(whole.text.data(), whole.text.size(), part.text.data(), part.text.size()) !=
           nullptr;
  }
  return std::ranges::any_of(whole.items, [&](const auto& item) { return are_equal(part, item); });
}

bool holds(FilterOperation operation, const AttributeValue& left, const AttributeValue& right) {
  switch (operation) {
    case FilterOperation::less:
      return left.number < right.number;
    case FilterOperation::at_most:
      return left.number <= right.number;
    case FilterOperation::greater:
      return left.number > right.number;
    case FilterOperation::at_least:
      return left.number >= right.number;
    case FilterOperation::equal:
      return are_equal(left, right);
    case FilterOperation::unequal:
      return !are_equal(left, right);
    case FilterOperation::in:
      return is_in(left, right);
    case FilterOperation::both:
      return is_true(left) && is_true(right);
    default:
      return is_true(left) || is_true(right);
  }
}

double result_of(FilterOperation operation, const AttributeValue& left,
                 const AttributeValue& right) {
  switch (operation) {
    case FilterOperation::power:
      return std::pow(left.number, right.number);
    case FilterOperation::multiply:
      return left.number * right.number;
    case FilterOperation::divide:
      return left.number / right.number;
    case FilterOperation::remainder:
      return std::fmod(left.number, right.number);
    case FilterOperation::add:
      return left.number + right.number;
    case FilterOperation::subtract:
      return left.number - right.number;
    default:
      return holds(operation, left, right) ? 1 : 0;
  }
}

// Parses by precedence climbing.
class FilterParser {
 public:
  using Operation = FilterOperation;
  using Step = AttributeFilter::Step;

  FilterParser(std::string_view text, std::vector<Step>& steps)
      : text_(text), in_(text), steps_(steps) {}

  void parse() {
    expression(0, 0);
    if (!in_.rest().empty()) fail();
  }

 private:
  [[noreturn]] void fail() {
    throw Refusal("ERR syntax error in FILTER expression near: " +
                  excerpt(in_.rest().empty() ? text_ : in_.rest()));
  }

  void expression(unsigned least_precedence, unsigned depth) {
    if (depth > kFilterDepthMax) throw Refusal("ERR the FILTER expression is nested too deeply");
    operand(depth);
    for (;;) {
      const auto* const next = std::ranges::find_if(
          kFilterOperators, [this](const auto& own) { return in_.rest().starts_with(own.token); });
      if (next == std::end(kFilterOperators) || next->precedence < least_precedence) return;
      in_.skip(next->token);
      expression(next->precedence + (next->operation == Operation::power ? 0 : 1), depth + 1);
      steps_.push_back({next->operation, {.kind = AttributeKind::number}});
    }
  }

  void operand(unsigned depth) {
    if (in_.skip("(")) {
      expression(0, depth + 1);
      if (!in_.skip(")")) fail();
    } else if (in_.skip("not") || in_.skip("!")) {
      expression(kNegationPrecedence, depth + 1);
      steps_.push_back({Operation::negate, {.kind = AttributeKind::number}});
    } else if (in_.rest().starts_with('.')) {
      const std::string_view rest = in_.rest();
      const std::string_view selector(
          rest.begin(), std::find_if_not(rest.begin() + 1, rest.end(), [](unsigned char letter) {
            return std::isalnum(letter) != 0 || letter == '_' || letter == '-';
          }));
      if (selector.size() == 1) fail();
      in_.skip(selector);
      steps_.push_back({Operation::select, {}, std::string(selector.substr(1))});
    } else if (!in_.read(steps_.emplace_back().value)) {
      fail();
    }
  }

  const std::string_view text_;
  LiteralReader in_;
  std::vector<Step>& steps_;
};

}  // namespace

AttributeFilter::AttributeFilter(std::string_view expression)
    : expression_bytes_(expression.size()) {
  constexpr size_t kBytesMax = 64 << 10;
  if (expression.size() > kBytesMax) throw Refusal("ERR the FILTER expression exceeds 64 KiB");
  FilterParser(expression, steps_).parse();
}

bool AttributeFilter::matches(std::string_view attributes) {
  constexpr uint64_t kBytesReadMax = 500'000'000;
  if (attributes.empty()) return false;
  work_ += expression_bytes_;
  stack_.clear();
  for (Step& step : steps_) {
    if (work_ > kBytesReadMax)
      throw Refusal("ERR the FILTER expression takes too long on this set");
    if (step.operation == Operation::select) {
      work_ += attributes.size();
      LiteralReader in(attributes);
      if (!in.seek_member(step.member) || !in.read(step.value)) return false;
    } else if (step.operation == Operation::negate) {
      step.value.number = is_true(*stack_.back()) ? 0 : 1;
      stack_.pop_back();
    } else if (step.operation != Operation::literal) {
      step.value.number = result_of(step.operation, *stack_[stack_.size() - 2], *stack_.back());
      stack_.resize(stack_.size() - 2);
    }
    stack_.push_back(&step.value);
  }
  return is_true(*stack_.back());
}

}  // namespace quorate::redis::search
