#include "search/query/query_scanner.h"

#include <algorithm>
#include <cmath>
#include <fmt/format.h>

#include "quorate/protocol/table/command_table.h"

#include "search/base/refusal.h"
#include "search/base/value.h"

namespace quorate::redis::search {

void QueryScanner::skip_space() {
  while (!rest_.empty() && is_space(rest_[0])) advance(1);
}

void QueryScanner::skip_separators() {
  constexpr std::string_view kOperators = "\"$%()*-:;@[]{|}~";
  while (!rest_.empty() && !is_at_word() && !kOperators.contains(rest_[0]) &&
         !rest_.starts_with("=>")) {
    advance(separator_bytes(rest_));
  }
}

void QueryScanner::require_dialect_2() const {
  if (dialect_ == Dialect::first) fail();
}

bool QueryScanner::is_at(std::string_view token) {
  skip_space();
  return rest_.starts_with(token);
}

bool QueryScanner::skip(std::string_view token) {
  if (!is_at(token)) return false;
  advance(token.size());
  return true;
}

void QueryScanner::expect(std::string_view token) {
  if (!skip(token)) fail();
}

bool QueryScanner::skip_keyword(std::string_view keyword) {
  skip_space();
  if (rest_.size() > keyword.size() && is_word_byte(rest_[keyword.size()])) return false;
  if (!same_name(rest_.substr(0, keyword.size()), keyword)) return false;
  advance(keyword.size());
  return true;
}

std::string QueryScanner::name() {
  skip_space();
  std::string taken = take_name(rest_);
  if (taken.empty()) fail();
  return taken;
}

std::string QueryScanner::word_or_parameter() {
  if (is_at("$")) return std::string(parameter());
  if (!is_at_word()) fail();
  return take_word(rest_);
}

std::string QueryScanner::field_name() {
  std::string dotted = name();
  while (rest_.starts_with('.')) {
    advance(1);
    dotted += '.' + take_name(rest_);
  }
  return dotted;
}

std::string_view QueryScanner::parameter() {
  require_dialect_2();
  expect("$");
  const std::string wanted = name();
  const auto found = options_.parameters.find(wanted);
  if (found == options_.parameters.end()) {
    throw Refusal("No such parameter `" + excerpt(wanted) + "`");
  }
  constexpr size_t kParameterBytesMax = size_t{8} << 20;
  parameter_bytes_ += found->second.size();
  if (parameter_bytes_ > kParameterBytesMax) fail("The parameters of the query exceed 8 MiB");
  return found->second;
}

double QueryScanner::number() {
  const bool is_negated = skip("-$");
  if (is_negated || skip("+$")) rest_ = {rest_.data() - 1, rest_.size() + 1};
  std::string_view text;
  if (is_at("$")) {
    text = parameter();
  } else {
    const auto is_part = [](char byte) {
      return is_word_byte(byte) || byte == '.' || byte == '+' || byte == '-';
    };
    text = {rest_.begin(), std::ranges::find_if_not(rest_, is_part)};
    advance(text.size());
  }
  const auto parsed = parse_number(text);
  if (!parsed) fail("Syntax error: a number is expected", text);
  return is_negated ? -*parsed : *parsed;
}

uint64_t QueryScanner::count() {
  const double parsed = number();
  if (parsed < 0 || parsed > INT32_MAX || parsed != std::trunc(parsed)) {
    fail("Syntax error: a count is expected", number_text(parsed));
  }
  return static_cast<uint64_t>(parsed);
}

std::string_view QueryScanner::quoted() {
  size_t end = 1;
  while (end < rest_.size() && rest_[end] != rest_[0]) end += rest_[end] == '\\' ? 2 : 1;
  if (end >= rest_.size()) fail();
  const std::string_view text = rest_.substr(1, end - 1);
  advance(end + 1);
  return text;
}

void QueryScanner::fail(std::string_view problem) const {
  constexpr size_t kShownBytes = 20;
  fail(problem, rest_.substr(0, kShownBytes));
}

void QueryScanner::fail(std::string_view problem, std::string_view near) const {
  throw Refusal(
      fmt::format("{} at offset {} near {}", problem, size_ - rest_.size(), excerpt(near)));
}

}  // namespace quorate::redis::search
