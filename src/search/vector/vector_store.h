// VectorStore has the vectors of one field, each in its original form and as a *code*.
//
// A code is a vector's norm, and its direction with one signed byte per component (scalar
// quantization). Every metric follows from two norms and the *gap*, which is the squared distance
// between the two directions. A code records its quantization error, which bounds the error of a
// gap. So a scan computes few exact distances and still finds the exact result, and an estimate
// reads the original vectors if their codes are too close to tell them apart.
// The code of a binary vector has its bits, and no error. Thread: one at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "search/base/pace.h"
#include "search/vector/dot_product.h"
#include "search/vector/record_array.h"
#include "search/vector/vector_format.h"

namespace quorate::redis::search {

// The quantized components of the direction follow this header.
struct alignas(kCacheLineBytes) Code {
  double norm = 0, inverse_norm = 0;
  double scale = 0;           // A component is about its byte times this.
  double squared_length = 0;  // The squared length of the quantized direction.
  double error = 0;           // The distance between the true and the quantized direction.
  double precise_gap = 0;     // Gaps below the sum of this for two codes are not estimated.

  const int8_t* bytes() const { return reinterpret_cast<const int8_t*>(this + 1); }
};

// A view of the vector from which distances are measured.
struct Origin {
  const Code* code = nullptr;
  const char* blob = nullptr;
  // The inner product is no metric, so a graph for it is linked by the distances of the inverted
  // vectors x / |x|^2 (Zhou et al., "Möbius Transformation for Fast Inner Product Search on
  // Graph").
  bool is_inverted = false;
};

// A query vector.
struct Probe {
  std::vector<double> components;
  std::string blob;
  std::vector<Code> storage;

  Origin origin() const { return {storage.data(), blob.data()}; }
};

class VectorStore {
 public:
  explicit VectorStore(const VectorOptions& options);

  // The ids of the vectors are those below this.
  VectorId size() const { return size_; }
  size_t memory_bytes() const { return codes_.memory_bytes() + blobs_.memory_bytes(); }

  // REQUIRES: the vector is binary, or decode_vector() accepts it.
  VectorId add(std::string_view blob);
  // Frees the memory in slices. Only the destructor may follow.
  void dispose(Pace& pace);
  // REQUIRES: decode_vector() has returned the components.
  Probe probe(std::vector<double> components) const;
  // REQUIRES: the vector is binary, or decode_vector() accepts it.
  Probe probe_of(std::string_view blob) const;

  // ---- REQUIRES: id < size()
  // The last vector takes the id.
  void remove(VectorId id);
  std::string_view blob(VectorId id) const {
    return {reinterpret_cast<const char*>(blobs_[id]), blobs_.record_bytes()};
  }
  void prefetch(VectorId id) const { codes_.prefetch(id); }
  void prefetch_blob(VectorId id) const { blobs_.prefetch(id); }
  // Returns the origin with which the vector chooses its neighbors in a graph.
  Origin origin_for_links(VectorId id) const {
    return {&code(id), blob(id).data(), options_.metric == Metric::inner_product};
  }

  double exact_distance(const Probe& probe, VectorId id);
  double estimate_distance(const Origin& from, VectorId id) const {
    const Code& other = code(id);
    double gap = quantized_gap(*from.code, other);
    if (gap < from.code->precise_gap + other.precise_gap) {
      gap = scaled_distance(options_, from.blob, from.code->inverse_norm, blob(id).data(),
                            other.inverse_norm);
    }
    if (from.is_inverted) return inverted_distance(*from.code, other, gap);
    return distance_at(from.code->norm, other.norm, gap);
  }
  // Returns a number that the exact distance is not below.
  double least_distance(const Probe& probe, VectorId id) const;

  // The cost of one estimate for a Pace.
  size_t steps_per_estimate() const { return 1 + code_bytes_ / 256; }

 private:
  const Code& code(VectorId id) const { return *reinterpret_cast<const Code*>(codes_[id]); }
  void quantize(std::span<const double> components, Code& code) const;
  void copy_bits(std::string_view blob, Code& code) const;
  Probe empty_probe(std::string blob) const;
  double quantized_gap(const Code& one, const Code& other) const {
    const double dot = one.scale * other.scale * dot_(one.bytes(), other.bytes(), code_bytes_);
    return one.squared_length + other.squared_length - 2 * dot;
  }
  // Differences of the norms count more than in the paper. The longest vectors would otherwise be
  // the nearest neighbors of all others, and have no links left for each other.
  static double inverted_distance(const Code& one, const Code& other, double gap) {
    constexpr double kNormWeight = 4;
    const double apart = one.inverse_norm - other.inverse_norm;
    return kNormWeight * apart * apart + one.inverse_norm * other.inverse_norm * gap;
  }
  double distance_at(double norm, double other_norm, double gap) const {
    if (options_.metric == Metric::cosine) return gap / 2;
    if (options_.metric == Metric::inner_product) return 1 - norm * other_norm * (1 - gap / 2);
    return (norm - other_norm) * (norm - other_norm) + norm * other_norm * gap;
  }

  const VectorOptions options_;
  const size_t code_bytes_;
  decltype(DotKernel::run) dot_ = options_.is_binary ? dot_of_bits : dot_kernels()[0].run;
  RecordArray codes_, blobs_;
  VectorId size_ = 0;
  std::vector<double> scratch_;
};

}  // namespace quorate::redis::search
