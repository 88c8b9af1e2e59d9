// TDigest is a merging t-digest (Dunning and Ertl 2019) in memory, and Distribution answers the
// queries on one. The scale function and the interpolation are those of RedisBloom, so that digests
// can move between the two. Thread: values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <limits>
#include <span>
#include <vector>

namespace quorate::redis {

struct Centroid {
  double mean = 0;    // finite
  double weight = 1;  // a whole number of observations
};

struct TDigest {
  static constexpr uint64_t kCompressionMax = 100'000;

  uint64_t compression = 100;
  double min = std::numeric_limits<double>::max(), max = std::numeric_limits<double>::lowest();
  std::vector<Centroid> centroids = {};

  // Redis has room for this many centroids.
  size_t capacity() const { return 6 * compression + 10; }
  double weight() const;

  // These two leave the centroids in any order and number.
  void add(double value);
  void add(const TDigest& other);
  // Sorts the centroids, and merges neighbors until there are fewer than capacity().
  void compress();
};

// A piecewise linear function between values and ranks. The observation number i, counted from 0,
// covers the ranks from i to i + 1.
class Distribution {
 public:
  // REQUIRES: the centroids are sorted.
  explicit Distribution(const TDigest& digest);

  double observations() const { return observations_; }
  // REQUIRES, of both: there are observations.
  double value_at(double rank) const;
  // The observations below the value, and half of those that equal it.
  double rank_of(double value) const;

 private:
  struct Point {
    double rank = 0, value = 0;
  };

  std::vector<Point> points_;  // ascending in both fields
  double observations_ = 0;
};

// The mean of the observations between two ranks. REQUIRES: the centroids are sorted.
double mean_between(std::span<const Centroid> centroids, double from_rank, double until_rank);

}  // namespace quorate::redis
