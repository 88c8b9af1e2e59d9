#include "search/vector/vector_store.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>
#include <limits>
#include <numeric>
#include <utility>

namespace quorate::redis::search {
namespace {

// Sums term(i) for all i below `size`. Independent partial sums let the compiler use SIMD.
template <class Term>
double sum_of(size_t size, Term term) {
  std::array<double, 8> sums{};
  size_t i = 0;
  for (; i + sums.size() <= size; i += sums.size()) {
#pragma GCC unroll 8
    for (size_t lane = 0; lane < sums.size(); ++lane) sums[lane] += term(i + lane);
  }
  for (; i < size; ++i) sums[0] += term(i);
  return std::accumulate(sums.begin(), sums.end(), 0.0);
}

double dot_of(std::span<const double> one, std::span<const double> other) {
  return sum_of(one.size(), [&](size_t i) { return one[i] * other[i]; });
}

}  // namespace

VectorStore::VectorStore(const VectorOptions& options)
    : options_(options),
      code_bytes_((options.dimensions + kKernelWidth - 1) / kKernelWidth * kKernelWidth),
      codes_(sizeof(Code) + code_bytes_),
      blobs_(options.blob_bytes()),
      scratch_(options.dimensions) {}

void VectorStore::quantize(std::span<const double> components, Code& code) const {
  constexpr double kLevels = 127;
  double largest = 0;
  for (const double component : components) largest = std::max(largest, std::abs(component));
  const double step = std::max(largest / kLevels, std::numeric_limits<double>::min());
  auto* const bytes = reinterpret_cast<int8_t*>(&code + 1);
  const double squared_error = sum_of(components.size(), [&, per_step = 1 / step](size_t i) {
    const double level = std::nearbyint(components[i] * per_step);
    bytes[i] = static_cast<int8_t>(level);
    return (components[i] - level * step) * (components[i] - level * step);
  });
  const double norm = std::sqrt(dot_of(components, components));
  const double factor = options_.metric != Metric::cosine ? 1 : norm == 0 ? 0 : 1 / norm;
  code.scale = step * factor;
  code.norm = norm * factor;
  code.error = std::sqrt(squared_error) * factor;
}

void VectorStore::add(DocumentId id, std::string_view blob) {
  codes_.make(id);
  blobs_.make(id);
  std::memcpy(blobs_[id], blob.data(), blob.size());
  decode_components(options_.type, blob.data(), scratch_);
  quantize(scratch_, *reinterpret_cast<Code*>(codes_[id]));
  if (id >= present_.size()) present_.resize(id + size_t{1});
  present_[id] = true;
  ++size_;
}

void VectorStore::remove(DocumentId id) {
  present_[id] = false;
  --size_;
}

void VectorStore::dispose(Pace& pace) {
  while (codes_.free_page() || blobs_.free_page()) pace.step(1000);
}

Probe VectorStore::probe(std::vector<double> components) const {
  Probe probe{std::move(components), std::vector<Code>(codes_.record_bytes() / sizeof(Code))};
  std::memset(static_cast<void*>(probe.storage.data()), 0, codes_.record_bytes());
  quantize(probe.components, probe.storage[0]);
  return probe;
}

double VectorStore::exact_distance(const Probe& probe, DocumentId id) {
  decode_components(options_.type, blob(id).data(), scratch_);
  const std::span<const double> one = probe.components, other = scratch_;
  if (options_.metric == Metric::l2) {
    return sum_of(one.size(), [&](size_t i) { return (one[i] - other[i]) * (one[i] - other[i]); });
  }
  const double dot = dot_of(one, other);
  if (options_.metric == Metric::inner_product) return 1 - dot;
  // Rounding must not keep a vector from being found within the radius 0 of itself.
  constexpr double kRoundingError = 1e-15;
  const double norms = std::sqrt(dot_of(one, one)) * std::sqrt(dot_of(other, other));
  const double distance = norms == 0 ? 1 : 1 - dot / norms;
  return distance < kRoundingError ? 0 : distance;
}

// By the Cauchy-Schwarz inequality, the dot products of two vectors x and y and of their codes
// differ by at most error(x) |y| + (|x| + error(x)) error(y).
double VectorStore::least_distance(const Code& one, const Code& other) const {
  constexpr double kRoundingError = 1e-9;
  const double dot_error = one.error * other.norm + (one.norm + one.error) * other.error;
  const double rounding = kRoundingError * (1 + one.norm * one.norm + other.norm * other.norm);
  return estimate_distance(one, other) - (options_.metric == Metric::l2 ? 2 : 1) * dot_error -
         rounding;
}

}  // namespace quorate::redis::search
