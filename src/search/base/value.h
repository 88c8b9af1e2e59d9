// A Value is what a field of a result has: nothing, a number, a string or a list. A Row is the
// named values of one result. Thread: values.
#pragma once

#include <compare>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace quorate::redis::search {

struct Value {
  using List = std::vector<Value>;

  std::variant<std::monostate, double, std::string, List> content = {};

  bool is_null() const { return content.index() == 0; }
  // These return null for a value of another kind.
  const double* number() const { return std::get_if<double>(&content); }
  const std::string* string() const { return std::get_if<std::string>(&content); }
  const List* list() const { return std::get_if<List>(&content); }

  // A string is parsed.
  std::optional<double> to_number() const;
  // The elements of a list are joined with commas.
  std::string to_string() const;
  size_t memory_bytes() const;
};

// A total order: numbers, then NaN, strings, lists and null.
std::weak_ordering compare(const Value& left, const Value& right);
// The same for SORTBY, under which null is last in either direction.
std::weak_ordering compare(const Value& left, const Value& right, bool descending);

struct ValueLess {
  bool operator()(const Value& left, const Value& right) const {
    return std::is_lt(compare(left, right));
  }
};

using Row = std::vector<std::pair<std::string, Value>>;
// Returns null if the row lacks the name.
const Value& value_of(const Row& row, std::string_view name);
void set_value(Row& row, std::string_view name, Value value);
size_t memory_bytes(const Row& row);

// Accepts a sign, an exponent and "inf", but no NaN.
std::optional<double> parse_number(std::string_view text);
// Writes an integer exactly, and any other number with 12 digits, as RediSearch does.
std::string number_text(double number);

}  // namespace quorate::redis::search
