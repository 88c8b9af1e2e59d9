#include "quorate/rdb/rdb_array.h"

#include <bit>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "rdb/redis_double_text.h"

namespace quorate::redis {
namespace {

// Redis chooses the form of a text anew when it loads it, so Quorate writes only the first.
constexpr uint64_t kArrayText = 0, kArrayInteger = 1, kArrayDouble = 2, kArrayShortText = 3;

// Redis stores a value as a double only if this function restores its text.
std::string array_double_text(double value) {
  std::string text = redis_double_text(value);
  if (text.find_first_not_of("-0123456789") == std::string::npos) text += ".0";
  return text;
}

std::string_view read_array_text(RdbInput& input, std::string& scratch) {
  constexpr size_t kShortTextBytesMax = 7;
  const uint64_t form = input.length();
  if (form == kArrayInteger) return scratch = std::to_string(static_cast<int64_t>(input.fixed64()));
  if (form == kArrayDouble) return scratch = array_double_text(input.binary_double());
  const std::string_view text = input.string(scratch);
  if (form != kArrayText && (form != kArrayShortText || text.size() > kShortTextBytesMax)) {
    input.reject("a damaged element of an array");
  }
  return text;
}

uint64_t read_array_index(RdbInput& input) {
  const uint64_t index = input.length();
  if (index > kArrayIndexMax) input.reject("no index of an array");
  return index;
}

}  // namespace

void read_array(RdbInput& input, RdbVisitor& visitor) {
  constexpr uint64_t kItemBytesMin = 3;
  uint64_t left = input.count(kItemBytesMin);
  if (left == 0) return input.reject("an array without elements");
  const uint64_t has_cursor = input.length();
  if (has_cursor > 1) return input.reject("a damaged cursor of an array");
  visitor.array_cursor(has_cursor == 0 ? 0 : read_array_index(input) + 1);
  std::string scratch;
  for (; left > 0 && input.ok(); --left) {
    const uint64_t index = read_array_index(input);
    const std::string_view text = read_array_text(input, scratch);
    if (input.ok()) visitor.array_item(index, text);
  }
}

std::optional<double> array_double_in(std::string_view text) {
  constexpr uint64_t kTagBits = 3;  // Redis keeps the kind of a value in these.
  double number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number, std::chars_format::fixed);
  if ((std::bit_cast<uint64_t>(number) & kTagBits) != 0 || !text.contains('.')) return std::nullopt;
  if (text.contains('e') || array_double_text(number) != text) return std::nullopt;
  return number;
}

void write_array_cursor(RdbOutput& output, uint64_t cursor) {
  output.length(cursor == 0 ? 0 : 1);
  if (cursor != 0) output.length(cursor - 1);
}

void write_array_item(RdbOutput& output, uint64_t index, std::string_view text) {
  output.length(index);
  output.length(kArrayText);
  output.text(text);
}

}  // namespace quorate::redis
