// Converts between t-digests and RDB values. No command of Redis reads or sets centroids, so
// replicas, --import and --compare use these values too.
#include <algorithm>
#include <cmath>
#include <fmt/format.h>
#include <optional>

#include "types/module_type.h"
#include "types/t_digest/t_digest_ref.h"
#include "types/t_digest/t_digest_type.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kDigestRule =
    "a t-digest must be well-formed, with a compression of at most 100000";

// A digest that a concurrent DEL has left without a root is saved as an empty one.
ModuleValue save_t_digest(coordinator::KeySpace& space, const coordinator::KeyRef& key) {
  constexpr uint64_t kUnmerged = 0, kCompressions = 0;
  TDigestRef stored(space, key);
  const TDigest digest = stored.exists() ? stored.combined() : TDigest{};
  ModuleValue value{ValueType::t_digest,
                    0,
                    {static_cast<double>(digest.compression), digest.min, digest.max,
                     uint64_t{digest.capacity()}, uint64_t{digest.centroids.size()}, kUnmerged,
                     kCompressions, digest.weight(), double{kUnmerged}}};
  for (const Centroid& centroid : digest.centroids) value.fields.emplace_back(centroid.mean);
  for (const Centroid& centroid : digest.centroids) value.fields.emplace_back(centroid.weight);
  return value;
}

std::optional<TDigest> decode_t_digest(const ModuleValue& value) {
  constexpr double kWeightMax = 0x1p62;
  const auto is_count = [](double number, double most) {
    return number >= 1 && number <= most && number == std::floor(number);
  };
  ModuleFields in(value);
  const double compression = in.next<double>();
  if (!is_count(compression, TDigest::kCompressionMax)) return std::nullopt;
  TDigest digest{static_cast<uint64_t>(compression), in.next<double>(), in.next<double>()};
  in.next<uint64_t>();  // the capacity
  const uint64_t merged = in.next<uint64_t>(), unmerged = in.next<uint64_t>();
  in.next<uint64_t>();  // the compressions so far
  in.next<double>();    // the weights of the merged and the unmerged centroids
  in.next<double>();
  if (merged > std::min(digest.capacity(), value.fields.size())) return std::nullopt;
  digest.centroids.resize(merged);
  for (Centroid& centroid : digest.centroids) centroid.mean = in.next<double>();
  for (Centroid& centroid : digest.centroids) centroid.weight = in.next<double>();
  // Redis does not merge a single observation, and saves it only as the minimum and maximum.
  if (merged == 0 && unmerged == 1) digest.centroids = {{digest.min, 1}};
  if (!in.finished()) return std::nullopt;
  if (digest.centroids.empty()) return TDigest{digest.compression};
  if (!std::isfinite(digest.min) || !std::isfinite(digest.max) || digest.min > digest.max)
    return std::nullopt;
  // Rounding in Redis can move a mean beyond the bounds or its neighbor.
  for (auto& [mean, weight] : digest.centroids) {
    if (std::isnan(mean) || !is_count(weight, kWeightMax)) return std::nullopt;
    mean = std::clamp(mean, digest.min, digest.max);
  }
  if (digest.weight() > kWeightMax) return std::nullopt;
  std::ranges::stable_sort(digest.centroids, {}, &Centroid::mean);
  return digest;
}

void store_t_digest(coordinator::KeySpace& space, const coordinator::KeyRef& key,
                    const TDigest& digest) {
  TDigestRef(space, key).assign(digest);
}

// The centroids are left out, because they depend on when a server has compressed them.
uint64_t summary_of_t_digest(RdbInput& input, RdbEncoding /*encoding*/) {
  const auto digest = decode_t_digest(read_module_value(input));
  if (!digest) return 0;
  return hash_of(fmt::format("{} {} {}", digest->min, digest->max, digest->weight()),
                 digest->compression);
}

}  // namespace

constinit const RdbOps kTDigestRdb =
    ModuleRdb<save_t_digest, decode_t_digest, store_t_digest, kDigestRule>::ops(
        ValueType::t_digest);

constinit const ImportOps kTDigestImport = DumpOnlyImport::ops(summary_of_t_digest);

}  // namespace quorate::redis
