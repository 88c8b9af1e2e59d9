#include "quorate/types/zset/geohash.h"

#include <algorithm>
#include <cmath>
#include <gtest/gtest.h>
#include <random>
#include <vector>

namespace quorate::redis {
namespace {

constexpr Place kPalermo{13.361389, 38.115556};
constexpr Place kCatania{15.087269, 37.502669};

bool covers(const std::vector<GeohashRange>& ranges, uint64_t hash) {
  return std::ranges::any_of(ranges, [hash](const GeohashRange& range) {
    return range.first <= hash && hash < range.end;
  });
}

Place stored(const Place& place) { return place_of(static_cast<double>(geohash_of(place))); }

// Whether a search finds the place, wherever it is stored.
bool finds(const GeoArea& area, const Place& place) {
  return covers(area.ranges(), geohash_of(place)) && area.distance_to(stored(place));
}

GeoArea circle(Place center, double radius_m) {
  return {GeoArea::Shape::circle, center, radius_m, radius_m};
}
GeoArea box(Place center, double width_m, double height_m) {
  return {GeoArea::Shape::box, center, width_m / 2, height_m / 2};
}

TEST(Geohash, IsThatOfRedis) {
  EXPECT_EQ(geohash_of(kPalermo), 3479099956230698u);
  EXPECT_EQ(geohash_of(kCatania), 3479447370796909u);
  EXPECT_DOUBLE_EQ(place_of(3479099956230698).longitude, 13.36138933897018433);
  EXPECT_DOUBLE_EQ(place_of(3479099956230698).latitude, 38.11555639549629859);
  EXPECT_EQ(geohash_text(stored(kPalermo)), "sqc8b49rny0");
  EXPECT_EQ(geohash_text(stored(kCatania)), "sqdtr74hyu0");
  EXPECT_NEAR(distance_m(stored(kPalermo), stored(kCatania)), 166274.1516, 0.0001);
}

TEST(Geohash, EndsBeforeThePoles) {
  EXPECT_TRUE(is_on_map({180, kLatitudeMax}));
  EXPECT_TRUE(is_on_map({-180, -kLatitudeMax}));
  EXPECT_FALSE(is_on_map({0, 85.06}));
  EXPECT_FALSE(is_on_map({-180.1, 0}));
  EXPECT_EQ(stored({180, kLatitudeMax}).longitude, 180);
  EXPECT_EQ(stored({180, kLatitudeMax}).latitude, kLatitudeMax);
  EXPECT_EQ(geohash_of({-180, -kLatitudeMax}), 0u);
}

TEST(Geohash, OfAnyScoreIsAPlaceOnTheMap) {
  for (const double score : {-1.0, 1.5, 1e19, 1e300, -1e300, HUGE_VAL, -HUGE_VAL}) {
    EXPECT_TRUE(is_on_map(place_of(score))) << score;
  }
}

TEST(GeoArea, GoesOnBeyondTheDateLine) {
  for (const double side : {1.0, -1.0}) {
    const Place center{side * 179.9, 10};
    for (const GeoArea& area : {circle(center, 50'000), box(center, 100'000, 1000)}) {
      EXPECT_TRUE(finds(area, {side * 179.8, 10}));
      EXPECT_TRUE(finds(area, {180, 10}));
      EXPECT_TRUE(finds(area, {-180, 10}));
      EXPECT_TRUE(finds(area, {side * -179.8, 10}));
      EXPECT_FALSE(finds(area, {side * -179, 10}));
      EXPECT_FALSE(finds(area, {0, 10}));
    }
  }
}

TEST(GeoArea, GoesOnBeyondThePoles) {
  for (const double side : {1.0, -1.0}) {
    const Place center{20, side * 84};
    EXPECT_TRUE(finds(circle(center, 1'300'000), {-160, side * 85}));
    EXPECT_FALSE(finds(circle(center, 1'200'000), {-160, side * 85}));
    EXPECT_TRUE(finds(circle(center, 1'200'000), {-70, side * kLatitudeMax}));
    EXPECT_FALSE(finds(circle(center, 1'200'000), {20, side * 70}));
  }
}

TEST(GeoArea, MayBeTheWholeEarthOrOnePlace) {
  for (const Place& place : {Place{180, kLatitudeMax}, Place{-180, -kLatitudeMax}, Place{}}) {
    EXPECT_TRUE(finds(circle({1, 1}, HUGE_VAL), place));
    EXPECT_TRUE(finds(box({1, 1}, 1e300, 1e300), place));
    EXPECT_TRUE(finds(circle(stored(place), 0), place));
    EXPECT_TRUE(finds(box(stored(place), 0, 0), place));
  }
}

// Against each place's distance alone, in areas of all sizes.
TEST(GeoArea, RangesHaveEveryPlaceAndFewOthers) {
  std::mt19937_64 random(7);  // NOLINT(cert-msc51-cpp): the same places each time
  const auto between = [&random](double low, double high) {
    return std::uniform_real_distribution<double>(low, high)(random);
  };
  const auto anywhere = [&] {
    return Place{between(-180, 180), between(-kLatitudeMax, kLatitudeMax)};
  };
  size_t inside = 0;
  for (int i = 0; i < 2000; ++i) {
    const Place center = anywhere();
    const double height_m = std::pow(10, between(0, 7.5));
    const double width_m = height_m * std::pow(10, between(-1, 1));
    const GeoArea area = i % 2 == 0 ? circle(center, height_m / 2) : box(center, width_m, height_m);
    const std::vector<GeohashRange> ranges = area.ranges();
    ASSERT_LE(ranges.size(), 32u);
    for (size_t at = 1; at < ranges.size(); ++at) {
      ASSERT_LT(ranges[at - 1].end, ranges[at].first);
    }
    // Some are far away and some near, as degrees go.
    const double degrees = height_m / 111'000;
    for (int j = 0; j < 100; ++j) {
      Place place = anywhere();
      if (j % 4 != 0) {
        place.longitude =
            std::remainder(center.longitude + between(-degrees, degrees) * (j % 10 + 1), 360);
        place.latitude =
            std::clamp(center.latitude + between(-degrees, degrees), -kLatitudeMax, kLatitudeMax);
      }
      if (!area.distance_to(stored(place))) continue;
      ++inside;
      ASSERT_TRUE(covers(ranges, geohash_of(place)))
          << "center " << center.longitude << ' ' << center.latitude << ", height " << height_m
          << ", width " << width_m << ", place " << place.longitude << ' ' << place.latitude;
    }
  }
  EXPECT_GT(inside, 10'000u);
}

TEST(GeoArea, RangesAreSmallForASmallArea) {
  uint64_t hashes = 0;
  for (const GeohashRange& range : circle(kPalermo, 1000).ranges()) {
    hashes += range.end - range.first;
  }
  // 2 km by 2 km are some 4700 by 7100 cells.
  EXPECT_GT(hashes, 4700u * 7100u);
  EXPECT_LT(hashes, 4u * 4700u * 7100u);
}

}  // namespace
}  // namespace quorate::redis
