// VectorStore has the vectors of one field, each in its original form and as a *code*.
//
// A code has one signed byte per component (scalar quantization), so distances between codes are
// several times cheaper. It also records its quantization error, which bounds the error of such a
// distance. A scan therefore computes few exact distances and still finds the exact result.
// Thread: one at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "search/base/pace.h"
#include "search/vector/dot_product.h"
#include "search/vector/record_array.h"
#include "search/vector/vector_format.h"

namespace quorate::redis::search {

// The quantized components follow this header. Under Metric::cosine they are those of the
// normalized vector.
struct alignas(kCacheLineBytes) Code {
  double scale = 0;  // A component is about its byte times this.
  double norm = 0;
  double error = 0;  // The distance between the vector and what the code stands for.

  const int8_t* bytes() const { return reinterpret_cast<const int8_t*>(this + 1); }
};

// A query vector.
struct Probe {
  std::vector<double> components;
  std::vector<Code> storage;

  const Code& code() const { return storage[0]; }
};

class VectorStore {
 public:
  explicit VectorStore(const VectorOptions& options);

  size_t size() const { return size_; }
  // One more than the highest id that was ever stored.
  DocumentId end() const { return static_cast<DocumentId>(present_.size()); }
  bool has(DocumentId id) const { return id < present_.size() && present_[id]; }
  size_t memory_bytes() const { return size_ * (codes_.record_bytes() + blobs_.record_bytes()); }

  // REQUIRES: !has(id), and decode_vector() accepts the blob.
  void add(DocumentId id, std::string_view blob);
  // Frees the memory in slices. Only the destructor may follow.
  void dispose(Pace& pace);
  // REQUIRES: decode_vector() has returned the components.
  Probe probe(std::vector<double> components) const;

  // ---- REQUIRES: has(id)
  void remove(DocumentId id);
  std::string_view blob(DocumentId id) const {
    return {reinterpret_cast<const char*>(blobs_[id]), blobs_.record_bytes()};
  }
  const Code& code(DocumentId id) const { return *reinterpret_cast<const Code*>(codes_[id]); }
  void prefetch(DocumentId id) const { codes_.prefetch(id); }
  void prefetch_blob(DocumentId id) const { blobs_.prefetch(id); }
  double exact_distance(const Probe& probe, DocumentId id);

  double estimate_distance(const Code& one, const Code& other) const {
    const double dot = one.scale * other.scale * dot_(one.bytes(), other.bytes(), code_bytes_);
    if (options_.metric != Metric::l2) return 1 - dot;
    return one.norm * one.norm + other.norm * other.norm - 2 * dot;
  }
  // Returns a number that the exact distance is not below.
  double least_distance(const Code& one, const Code& other) const;
  // The cost of one estimate for a Pace.
  size_t steps_per_estimate() const { return 1 + code_bytes_ / 256; }

 private:
  void quantize(std::span<const double> components, Code& code) const;

  const VectorOptions options_;
  const size_t code_bytes_;
  decltype(DotKernel::run) dot_ = dot_kernels()[0].run;
  RecordArray codes_, blobs_;
  std::vector<bool> present_;
  size_t size_ = 0;
  std::vector<double> scratch_;
};

}  // namespace quorate::redis::search
