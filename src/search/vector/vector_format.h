// The options of a VECTOR field, and the binary form in which clients send vectors: the components
// in little-endian order, without a header. Thread: pure functions.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <numeric>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::redis::search {

enum class ComponentType : uint8_t { float32, float64, float16, bfloat16, int8, uint8 };
inline constexpr std::array<std::string_view, 6> kComponentTypeNames{
    "FLOAT32", "FLOAT64", "FLOAT16", "BFLOAT16", "INT8", "UINT8"};

// The distances are 1 - cosine, 1 - inner product, and the square of the Euclidean distance.
enum class Metric : uint8_t { cosine, inner_product, l2 };
inline constexpr std::array<std::string_view, 3> kMetricNames{"COSINE", "IP", "L2"};

inline constexpr size_t kDimensionsMax = 32'768;
// The most candidates that a search of the graph keeps (HNSW's `ef`).
inline constexpr size_t kBeamMax = 4096;

// Sums term(i) for all i below `size`. Independent partial sums let the compiler use SIMD.
template <class Term>
double sum_of(size_t size, Term term) {
  std::array<double, 8> sums{};
  size_t i = 0;
  for (; i + sums.size() <= size; i += sums.size()) {
    for (size_t lane = 0; lane < sums.size(); ++lane) sums[lane] += term(i + lane);
  }
  for (; i < size; ++i) sums[0] += term(i);
  return std::accumulate(sums.begin(), sums.end(), 0.0);
}

struct VectorOptions {
  ComponentType type = ComponentType::float32;
  Metric metric = Metric::cosine;
  size_t dimensions = 0;
  bool has_graph = false;  // HNSW or SVS-VAMANA instead of FLAT
  bool is_vamana = false;  // This changes only the names in FT.INFO.
  size_t m = 16, ef_construction = 200, ef_runtime = 64;
  // A binary vector has one bit for each component, in whole words of 64, and the cosine metric.
  // Only vector sets have them, and the functions below do not apply to them.
  bool is_binary = false;

  size_t blob_bytes() const;
};

// Returns nothing if the blob has the wrong size, or a component that is not finite or so large
// that a distance could overflow.
std::optional<std::vector<double>> decode_vector(const VectorOptions& options,
                                                 std::string_view blob);
// The same without checks. REQUIRES: `blob` has as many components as `components`.
void decode_components(ComponentType type, const char* blob, std::span<double> components);
// Returns the squared distance between two vectors, each of which is multiplied by its factor.
double scaled_distance(const VectorOptions& options, const char* one, double one_factor,
                       const char* other, double other_factor);
// Rounds to the nearest value of the type. Returns nothing if a component is beyond its range.
std::optional<std::string> encode_vector(ComponentType type, std::span<const double> components);

}  // namespace quorate::redis::search
