#include "quorate/types/vector_set/embedding.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstring>
#include <numeric>

namespace quorate::redis {
namespace {

constexpr float kInt8Levels = 127;

template <class Number>
Number number_at(std::string_view bytes, size_t i) {
  Number number{};
  std::memcpy(&number, bytes.data() + i * sizeof number, sizeof number);
  return number;
}

// Independent partial sums let the compiler use SIMD.
template <class Sum, class Number>
Sum dot_of_bytes(std::string_view one, std::string_view other) {
  std::array<Sum, 16> sums{};
  const auto term = [&](size_t i) {
    return number_at<Number>(one, i) * number_at<Number>(other, i);
  };
  const size_t size = one.size() / sizeof(Number);
  size_t i = 0;
  for (; i + sums.size() <= size; i += sums.size()) {
    for (size_t lane = 0; lane < sums.size(); ++lane) sums[lane] += term(i + lane);
  }
  for (; i < size; ++i) sums[0] += term(i);
  return std::accumulate(sums.begin(), sums.end(), Sum{0});
}

// Redis adds the squares in groups of four, which decides how they round.
float norm_of(std::span<const float> vector) {
  const auto square = [vector](size_t i) { return vector[i] * vector[i]; };
  float sum = 0;
  size_t i = 0;
  for (; i + 4 <= vector.size(); i += 4)
    sum += square(i) + square(i + 1) + square(i + 2) + square(i + 3);
  for (; i < vector.size(); ++i) sum += square(i);
  return sum == 0 ? 1 : std::sqrt(sum);
}

float projection_cell(size_t row, size_t column, float size) {
  return __builtin_parityll(row & column) == 0 ? size : -size;
}

float projection_cell_size(const VectorShape& shape) {
  return static_cast<float>(1 / std::sqrt(shape.input_dimensions));
}

// Replaces y with the x for which H x = y, where H is the square corner of the Hadamard matrix. Its
// rows beyond the largest power of two repeat the first ones, with the last columns negated.
void solve_hadamard(std::span<double> y) {
  if (y.empty()) return;
  const std::span<double> head = y.first(std::bit_floor(y.size())), tail = y.subspan(head.size());
  for (size_t i = 0; i < tail.size(); ++i) tail[i] = (head[i] - tail[i]) / 2;
  solve_hadamard(tail);
  for (size_t bit = 1; bit < head.size(); bit *= 2) {
    for (size_t i = 0; i < head.size(); ++i) {
      if ((i & bit) != 0) continue;
      const double low = head[i], high = head[i | bit];
      head[i] = (low + high) / 2;
      head[i | bit] = (low - high) / 2;
    }
  }
  for (size_t i = 0; i < tail.size(); ++i) head[i] -= tail[i];
}

}  // namespace

bool VectorShape::is_valid() const {
  return quantization <= Quantization::binary && links >= kLinksMin && links <= kLinksMax &&
         dimensions >= 1 && dimensions <= kDimensionsMax && input_dimensions <= kDimensionsMax &&
         (input_dimensions == 0 || input_dimensions >= dimensions) &&
         uint64_t{input_dimensions} * dimensions <= kProjectionCellsMax;
}

size_t VectorShape::vector_bytes() const {
  if (quantization == Quantization::binary) return (size_t{dimensions} + 63) / 64 * 8;
  return quantization == Quantization::int8 ? dimensions : dimensions * sizeof(float);
}

std::string_view VectorShape::quantization_name() const {
  if (quantization == Quantization::binary) return "bin";
  return quantization == Quantization::int8 ? "int8" : "f32";
}

Embedding quantize(const VectorShape& shape, std::span<const float> vector, std::string& bytes) {
  const float norm = norm_of(vector);
  if (shape.quantization == Quantization::none) {
    bytes = bytes_of_floats(vector);
    return {bytes, norm, norm};
  }
  bytes.assign(shape.vector_bytes(), '\0');
  if (shape.quantization == Quantization::binary) {
    for (size_t i = 0; i < vector.size(); ++i) {
      if (vector[i] / norm > 0) bytes[i / 8] = static_cast<char>(bytes[i / 8] | 1 << i % 8);
    }
    return {bytes, norm, 0};
  }
  float largest = 0;
  for (const float component : vector) largest = std::max(largest, std::abs(component / norm));
  const float factor = largest == 0 ? 0 : kInt8Levels / largest;
  for (size_t i = 0; i < vector.size(); ++i) {
    const float level = std::round(vector[i] / norm * factor);
    if (std::abs(level) <= kInt8Levels) bytes[i] = static_cast<char>(static_cast<int>(level));
  }
  return {bytes, norm, largest};
}

std::vector<float> direction_of(const VectorShape& shape, const Embedding& embedding) {
  const auto& [bytes, norm, scale] = embedding;
  std::vector<float> direction(shape.dimensions);
  for (size_t i = 0; i < direction.size(); ++i) {
    if (shape.quantization == Quantization::none) {
      direction[i] = number_at<float>(bytes, i) / scale;
    } else if (shape.quantization == Quantization::int8) {
      direction[i] = static_cast<float>(number_at<int8_t>(bytes, i)) * scale / kInt8Levels;
    } else {
      direction[i] = (number_at<uint8_t>(bytes, i / 8) >> i % 8 & 1) != 0 ? 1 : -1;
    }
  }
  return direction;
}

std::string_view redis_bytes(const VectorShape& shape, const Embedding& embedding,
                             std::string& scratch) {
  if (shape.quantization != Quantization::none || embedding.scale == 1) return embedding.bytes;
  scratch = bytes_of_floats(direction_of(shape, embedding));
  return scratch;
}

std::vector<float> input_for(const VectorShape& shape, const Embedding& embedding) {
  std::vector<float> vector = direction_of(shape, embedding);
  float length = embedding.norm;
  if (shape.quantization == Quantization::binary)
    length /= std::sqrt(static_cast<float>(shape.dimensions));
  for (float& component : vector) component *= length;
  if (shape.quantization == Quantization::none && embedding.scale == embedding.norm)
    std::memcpy(vector.data(), embedding.bytes.data(), embedding.bytes.size());
  if (shape.input_dimensions == 0) return vector;
  std::vector<double> solved(vector.begin(), vector.end());
  solve_hadamard(solved);
  vector.assign(shape.input_dimensions, 0);
  for (size_t i = 0; i < solved.size(); ++i)
    vector[i] = static_cast<float>(solved[i] / projection_cell_size(shape));
  return vector;
}

float distance_between(const VectorShape& shape, const Embedding& one, const Embedding& other) {
  float cosine = 0;
  if (shape.quantization == Quantization::binary) {
    int differences = 0;
    for (size_t i = 0; i < one.bytes.size() / sizeof(uint64_t); ++i) {
      differences +=
          std::popcount(number_at<uint64_t>(one.bytes, i) ^ number_at<uint64_t>(other.bytes, i));
    }
    return std::min(static_cast<float>(differences) * 2 / static_cast<float>(shape.dimensions),
                    2.0F);
  }
  if (shape.quantization == Quantization::int8) {
    cosine = static_cast<float>(dot_of_bytes<int32_t, int8_t>(one.bytes, other.bytes)) *
             (one.scale / kInt8Levels * (other.scale / kInt8Levels));
  } else {
    cosine = dot_of_bytes<float, float>(one.bytes, other.bytes) / one.scale / other.scale;
  }
  return std::isnan(cosine) ? 1 : 1 - std::clamp(cosine, -1.0F, 1.0F);
}

std::vector<float> projection_matrix(const VectorShape& shape) {
  const float size = projection_cell_size(shape);
  std::vector<float> cells;
  for (size_t row = 0; row < shape.dimensions; ++row) {
    for (size_t column = 0; column < shape.input_dimensions; ++column)
      cells.push_back(projection_cell(row, column, size));
  }
  return cells;
}

std::vector<float> project(const VectorShape& shape, std::span<const float> input) {
  const float size = projection_cell_size(shape);
  std::vector<float> output(shape.dimensions);
  for (size_t column = 0; column < input.size(); ++column) {
    const float term = size * input[column];
    for (size_t row = 0; row < output.size(); ++row)
      output[row] += projection_cell(row, column, term);
  }
  return output;
}

}  // namespace quorate::redis
