// An Embedding is a vector as a vector set stores it: its norm, and its quantized direction.
//
// The arithmetic rounds as that of Redis 8.8 does, so that the same VADD stores the same bytes on
// both. Components that are not finite are accepted, as they are there. Thread: pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::redis {

// The numbers are those of Redis's RDB values, and are stored.
enum class Quantization : uint8_t { none, int8, binary };

// What all vectors of a set have in common. The constants are limits of docs/reference/limits.md.
struct VectorShape {
  static constexpr uint32_t kDimensionsMax = 65'536, kLinksMin = 4, kLinksMax = 4096;
  static constexpr uint64_t kProjectionCellsMax = uint64_t{1} << 24;

  Quantization quantization = Quantization::int8;
  uint32_t links = 16;  // HNSW's M
  uint32_t dimensions = 0;
  uint32_t input_dimensions = 0;  // The dimensions before REDUCE, or 0 without it.

  bool operator==(const VectorShape&) const = default;
  bool is_valid() const;
  size_t vector_bytes() const;
  std::string_view quantization_name() const;
};

struct Embedding {
  // One float, one signed byte or one bit for each component. The bits fill words of 64.
  std::string_view bytes;
  float norm = 1;
  // For int8, this is the component of the direction that 127 stands for. Floats are divided by it
  // to give the direction: VADD keeps them as they came, so that a replica can get the same ones.
  float scale = 1;
};

// The result views `bytes`. REQUIRES: the vector has the shape's dimensions.
Embedding quantize(const VectorShape& shape, std::span<const float> vector, std::string& bytes);
// Returns the components of the quantized direction. Those of a binary vector are 1 and -1.
std::vector<float> direction_of(const VectorShape& shape, const Embedding& embedding);
// Returns the bytes as Redis stores them. The result may view `scratch`.
std::string_view redis_bytes(const VectorShape& shape, const Embedding& embedding,
                             std::string& scratch);
// Returns a vector that VADD turns into this embedding again.
std::vector<float> input_for(const VectorShape& shape, const Embedding& embedding);
// Returns 1 minus the cosine, from 0 to 2.
float distance_between(const VectorShape& shape, const Embedding& one, const Embedding& other);

// REDUCE multiplies by a corner of a Hadamard matrix. REQUIRES: the shape has input dimensions.
std::vector<float> projection_matrix(const VectorShape& shape);
std::vector<float> project(const VectorShape& shape, std::span<const float> input);

inline std::string_view bytes_of_floats(std::span<const float> floats) {
  return {reinterpret_cast<const char*>(floats.data()), floats.size_bytes()};
}

}  // namespace quorate::redis
