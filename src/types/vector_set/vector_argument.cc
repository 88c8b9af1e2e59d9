#include "quorate/types/vector_set/vector_argument.h"

#include <cmath>
#include <cstring>
#include <fmt/format.h>

#include "quorate/engine/arguments.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/words.h"
#include "quorate/types/vector_set/embedding.h"

namespace quorate::redis {
namespace {

// from_chars() is much faster than parse_float(), but knows fewer notations.
std::optional<float> parse_component(std::string_view text) {
  const auto number = runtime::number_in<double>(text);
  if (number && !std::isnan(*number)) return static_cast<float>(*number);
  const auto parsed = parse_float(text);
  return parsed ? std::optional(static_cast<float>(*parsed)) : std::nullopt;
}

}  // namespace

std::optional<std::vector<float>> take_vector(Args& rest) {
  if (rest.size() < 2) return std::nullopt;
  const std::string_view form = rest[0], argument = rest[1];
  rest = rest.subspan(2);
  const bool is_blob = same_name(form, "FP32") && argument.size() % sizeof(float) == 0;
  if (!is_blob && !same_name(form, "VALUES")) return std::nullopt;
  const int64_t size = is_blob ? static_cast<int64_t>(argument.size() / sizeof(float))
                               : object::parse_integer(argument).value_or(0);
  if (size < 1 || size > VectorShape::kDimensionsMax) return std::nullopt;
  std::vector<float> vector(static_cast<size_t>(size));
  if (is_blob) {
    std::memcpy(vector.data(), argument.data(), argument.size());
    return vector;
  }
  if (rest.size() < vector.size()) return std::nullopt;
  for (size_t i = 0; i < vector.size(); ++i) {
    const auto number = parse_component(rest[i]);
    if (!number) return std::nullopt;
    vector[i] = *number;
  }
  rest = rest.subspan(vector.size());
  return vector;
}

std::string dimension_mismatch(size_t given, size_t stored) {
  return fmt::format("ERR Vector dimension mismatch - got {} but set has {}", given, stored);
}

std::string projection_mismatch(size_t given, size_t expected) {
  return fmt::format(
      "ERR Input dimension mismatch for projection - got {} but projection expects {}", given,
      expected);
}

}  // namespace quorate::redis
