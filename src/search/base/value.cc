#include "search/base/value.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <fmt/format.h>

#include "quorate/runtime/words.h"

namespace quorate::redis::search {

std::optional<double> Value::to_number() const {
  if (const double* const own = number()) return *own;
  return string() == nullptr ? std::nullopt : parse_number(*string());
}

std::string Value::to_string() const {
  if (number() != nullptr) return number_text(*number());
  if (list() == nullptr) return is_null() ? std::string() : *string();
  std::string joined;
  for (const Value& element : *list()) {
    if (&element != list()->data()) joined += ',';
    joined += element.to_string();
  }
  return joined;
}

size_t Value::memory_bytes() const {
  size_t bytes = sizeof(Value) + (string() == nullptr ? 0 : string()->size());
  if (list() == nullptr) return bytes;
  for (const Value& element : *list()) bytes += element.memory_bytes();
  return bytes;
}

std::weak_ordering compare(const Value& left, const Value& right) {
  if (left.is_null() || right.is_null()) return left.is_null() <=> right.is_null();
  if (left.content.index() != right.content.index()) {
    return left.content.index() <=> right.content.index();
  }
  if (left.string() != nullptr) return *left.string() <=> *right.string();
  if (left.list() != nullptr) {
    return std::lexicographical_compare_three_way(
        left.list()->begin(), left.list()->end(), right.list()->begin(), right.list()->end(),
        [](const Value& one, const Value& other) { return compare(one, other); });
  }
  const double one = *left.number(), other = *right.number();
  if (std::isnan(one) || std::isnan(other)) return std::isnan(one) <=> std::isnan(other);
  return std::weak_order(one, other);
}

std::weak_ordering compare(const Value& left, const Value& right, bool descending) {
  const std::weak_ordering order = compare(left, right);
  return descending && !left.is_null() && !right.is_null() ? 0 <=> order : order;
}

const Value& value_of(const Row& row, std::string_view name) {
  static const Value kNull;
  const auto found = std::ranges::find(row, name, &Row::value_type::first);
  return found == row.end() ? kNull : found->second;
}

void set_value(Row& row, std::string_view name, Value value) {
  const auto found = std::ranges::find(row, name, &Row::value_type::first);
  if (found == row.end()) {
    row.emplace_back(name, std::move(value));
  } else {
    found->second = std::move(value);
  }
}

size_t memory_bytes(const Row& row) {
  size_t bytes = sizeof(Row);
  for (const auto& [name, value] : row) {
    bytes += sizeof(std::string) + name.size() + value.memory_bytes();
  }
  return bytes;
}

std::optional<double> parse_number(std::string_view text) {
  if (text.starts_with('+') && !text.starts_with("+-")) text.remove_prefix(1);
  const auto number = runtime::number_in<double>(text);
  if (!number || std::isnan(*number)) return std::nullopt;
  return number;
}

std::string number_text(double number) {
  if (std::isnan(number)) return "nan";
  if (std::abs(number) < 0x1p63 && number == std::trunc(number)) {
    return std::to_string(static_cast<int64_t>(number));
  }
  return fmt::format("{:.12g}", number);
}

}  // namespace quorate::redis::search
