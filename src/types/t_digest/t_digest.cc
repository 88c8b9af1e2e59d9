#include "types/t_digest/t_digest.h"

#include <algorithm>
#include <cmath>
#include <numbers>

namespace quorate::redis {
namespace {

// A centroid at the quantile q may have the weight q * (1 - q) * scale. So the first and the last
// one never grow.
void merge_neighbors(std::vector<Centroid>& centroids, double total, double scale) {
  size_t last = 0;
  double before = 0;
  for (size_t i = 1; i < centroids.size(); ++i) {
    const Centroid next = centroids[i];
    Centroid& open = centroids[last];
    const double weight = open.weight + next.weight;
    const double from = before / total, until = (before + weight) / total;
    if (weight <= scale * std::min(from * (1 - from), until * (1 - until))) {
      open = {std::lerp(open.mean, next.mean, next.weight / weight), weight};
    } else {
      before += open.weight;
      centroids[++last] = next;
    }
  }
  centroids.resize(last + 1);
}

}  // namespace

double TDigest::weight() const {
  double sum = 0;
  for (const Centroid& centroid : centroids) sum += centroid.weight;
  return sum;
}

void TDigest::add(double value) {
  min = std::min(min, value);
  max = std::max(max, value);
  centroids.push_back({value, 1});
}

void TDigest::add(const TDigest& other) {
  min = std::min(min, other.min);
  max = std::max(max, other.max);
  centroids.insert(centroids.end(), other.centroids.begin(), other.centroids.end());
}

void TDigest::compress() {
  if (centroids.size() < 2) return;
  std::ranges::stable_sort(centroids, {}, &Centroid::mean);
  const double total = weight();
  double scale = 2 * std::numbers::pi * total * std::log(total) / static_cast<double>(compression);
  do {
    merge_neighbors(centroids, total, scale);
    scale *= 2;
  } while (centroids.size() >= capacity());
}

// A centroid of one observation is exact. Any other has its mean at the middle of its ranks.
Distribution::Distribution(const TDigest& digest) {
  if (digest.centroids.empty()) return;
  points_ = {{0, digest.min}};
  if (digest.centroids.front().weight > 1) points_.push_back({1, digest.min});
  for (const auto& [mean, weight] : digest.centroids) {
    if (weight > 1) {
      points_.push_back({observations_ + weight / 2, mean});
    } else {
      points_.push_back({observations_, mean});
      points_.push_back({observations_ + 1, mean});
    }
    observations_ += weight;
  }
  if (digest.centroids.back().weight > 1) points_.push_back({observations_ - 1, digest.max});
  points_.push_back({observations_, digest.max});
}

double Distribution::value_at(double rank) const {
  if (rank < 1) return points_.front().value;
  if (rank >= observations_ - 1) return points_.back().value;
  const auto above = std::ranges::upper_bound(points_, rank, {}, &Point::rank);
  const Point& below = above[-1];
  return std::lerp(below.value, above->value, (rank - below.rank) / (above->rank - below.rank));
}

double Distribution::rank_of(double value) const {
  const auto equal = std::ranges::equal_range(points_, value, {}, &Point::value);
  if (!equal.empty()) return (equal.front().rank + equal.back().rank) / 2;
  const auto above = equal.end();
  if (above == points_.begin()) return 0;
  if (above == points_.end()) return observations_;
  const Point& below = above[-1];
  const long double base = below.value;  // The difference of two doubles can overflow a double.
  return std::lerp(below.rank, above->rank,
                   static_cast<double>((value - base) / (above->value - base)));
}

double mean_between(std::span<const Centroid> centroids, double from_rank, double until_rank) {
  long double sum = 0;
  double rank = 0;
  for (const auto& [mean, weight] : centroids) {
    const double overlap = std::min(rank + weight, until_rank) - std::max(rank, from_rank);
    if (overlap > 0) sum += static_cast<long double>(mean) * overlap;
    rank += weight;
  }
  return static_cast<double>(sum / std::max(until_rank - from_rank, 1.0));
}

}  // namespace quorate::redis
