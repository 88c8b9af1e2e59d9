#include "search/vector/vector_store.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <utility>

#include "quorate/runtime/assert.h"

namespace quorate::redis::search {
namespace {

double dot_of(std::span<const double> one, std::span<const double> other) {
  return sum_of(one.size(), [&](size_t i) { return one[i] * other[i]; });
}

size_t code_bytes_for(const VectorOptions& options) {
  const size_t used = options.is_binary ? options.blob_bytes() : options.dimensions;
  return (used + kKernelWidth - 1) / kKernelWidth * kKernelWidth;
}

}  // namespace

VectorStore::VectorStore(const VectorOptions& options)
    : options_(options),
      code_bytes_(code_bytes_for(options)),
      codes_(sizeof(Code) + code_bytes_),
      blobs_(options.blob_bytes()),
      scratch_(options.dimensions) {}

// A vector without a usable direction counts as orthogonal to all others.
void VectorStore::quantize(std::span<const double> components, Code& code) const {
  constexpr double kLevels = 127, kNormMin = 1e-70;
  auto* const bytes = reinterpret_cast<int8_t*>(&code + 1);
  code = {.norm = std::sqrt(dot_of(components, components))};
  code.inverse_norm = 1 / std::max(code.norm, kNormMin);
  if (code.norm < kNormMin) {
    code.squared_length = 1;
    code.error = 2;
    return;
  }
  double largest = 0;
  for (const double component : components) largest = std::max(largest, std::abs(component));
  const double step = largest / kLevels;
  const double squared_levels = sum_of(components.size(), [&, per_step = 1 / step](size_t i) {
    const double level = std::nearbyint(components[i] * per_step);
    bytes[i] = static_cast<int8_t>(level);
    return level * level;
  });
  code.scale = step * code.inverse_norm;
  code.squared_length = squared_levels * code.scale * code.scale;
  const double squared_error = sum_of(components.size(), [&](size_t i) {
    const double difference = components[i] * code.inverse_norm - bytes[i] * code.scale;
    return difference * difference;
  });
  code.error = std::sqrt(squared_error);
  // Errors e in random directions shift a gap g by about e^2, and scatter it by
  // 2 e sqrt(g / dimensions). These factors keep the shift below 1/16 and the scatter below 1 %.
  constexpr double kForShift = 16, kForScatter = 40'000, kForRounding = 1e-12;
  const double factor = std::max(kForShift, kForScatter / static_cast<double>(components.size()));
  code.precise_gap = squared_error * factor + kForRounding;
}

// With this scale, quantized_gap() returns 4 / dimensions for each bit that differs.
void VectorStore::copy_bits(std::string_view blob, Code& code) const {
  code = {.norm = 1,
          .inverse_norm = 1,
          .scale = std::sqrt(2 / static_cast<double>(options_.dimensions))};
  blob.copy(reinterpret_cast<char*>(&code + 1), blob.size());
}

VectorId VectorStore::add(std::string_view blob) {
  QUORATE_ASSERT(blob.size() == blobs_.record_bytes());
  const VectorId id = size_++;
  codes_.make(id);
  blobs_.make(id);
  std::memcpy(blobs_[id], blob.data(), blob.size());
  Code& own = *reinterpret_cast<Code*>(codes_[id]);
  if (options_.is_binary) {
    copy_bits(blob, own);
  } else {
    decode_components(options_.type, blob.data(), scratch_);
    quantize(scratch_, own);
  }
  return id;
}

void VectorStore::remove(VectorId id) {
  QUORATE_ASSERT(id < size_);
  const VectorId last = --size_;
  for (RecordArray* const records : {&codes_, &blobs_}) {
    if (id != last) std::memcpy((*records)[id], (*records)[last], records->record_bytes());
    records->truncate(size_);
  }
}

void VectorStore::dispose(Pace& pace) {
  while (codes_.free_page() || blobs_.free_page()) pace.step(1000);
}

Probe VectorStore::empty_probe(std::string blob) const {
  Probe probe{{}, std::move(blob), std::vector<Code>(codes_.record_bytes() / sizeof(Code))};
  std::memset(static_cast<void*>(probe.storage.data()), 0, codes_.record_bytes());
  return probe;
}

Probe VectorStore::probe_of(std::string_view blob) const {
  if (!options_.is_binary) return probe(decode_vector(options_, blob).value());
  Probe binary = empty_probe(std::string(blob));
  copy_bits(blob, binary.storage[0]);
  return binary;
}

Probe VectorStore::probe(std::vector<double> components) const {
  Probe probe = empty_probe(encode_vector(options_.type, components).value());
  probe.components = std::move(components);
  quantize(probe.components, probe.storage[0]);
  return probe;
}

double VectorStore::exact_distance(const Probe& probe, VectorId id) {
  if (options_.is_binary) return estimate_distance(probe.origin(), id);
  decode_components(options_.type, blob(id).data(), scratch_);
  const std::span<const double> one = probe.components, other = scratch_;
  if (options_.metric == Metric::l2) {
    return sum_of(one.size(), [&](size_t i) { return (one[i] - other[i]) * (one[i] - other[i]); });
  }
  const double dot = dot_of(one, other);
  if (options_.metric == Metric::inner_product) return 1 - dot;
  // Rounding must not keep a vector from being found within the radius 0 of itself.
  constexpr double kRoundingError = 1e-15;
  const double norms = probe.storage[0].norm * code(id).norm;
  const double distance = norms == 0 ? 1 : 1 - dot / norms;
  return distance < kRoundingError ? 0 : distance;
}

// By the triangle inequality, the distance of two directions is at least that of their codes less
// both errors.
double VectorStore::least_distance(const Probe& probe, VectorId id) const {
  constexpr double kRoundingError = 1e-9, kRoundingOfRoot = 1e-6;
  const Code &one = probe.storage[0], &other = code(id);
  const double apart = std::sqrt(std::max(quantized_gap(one, other), 0.0));
  const double least = std::max(apart - one.error - other.error - kRoundingOfRoot, 0.0);
  const double size =
      options_.metric == Metric::cosine ? 0 : one.norm * one.norm + other.norm * other.norm;
  return distance_at(one.norm, other.norm, least * least) - kRoundingError * (1 + size);
}

}  // namespace quorate::redis::search
