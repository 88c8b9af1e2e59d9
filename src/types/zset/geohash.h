// Places on the earth, and the geohashes of 52 bits that stand for them as scores of sorted sets.
//
// A geohash has the bits of the longitude and the latitude by turns, so places near each other are
// in few ranges of scores. Each names a cell less than a metre wide; its middle is the place.
// Degrees; metres on a sphere. Thread: pure functions.
// Source: Redis 7.2, whose scores and distances these are.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace quorate::redis {

inline constexpr double kLongitudeMax = 180;
inline constexpr double kLatitudeMax = 85.05112878;  // the edge of a square map by Mercator

struct Place {
  double longitude = 0, latitude = 0;
};

// False for places that have no geohash: those at the poles.
bool is_on_map(const Place& place);
// REQUIRES: is_on_map(place).
uint64_t geohash_of(const Place& place);
// The middle of the cell. Any score of a sorted set gives a place on the map.
Place place_of(double score);
// The eleven letters that geohash.org and others use; they count latitudes up to the poles.
std::string geohash_text(const Place& place);

double distance_m(const Place& a, const Place& b);

// Scores from `first` on, up to `end`, which is none of them.
struct GeohashRange {
  uint64_t first = 0, end = 0;
};

// A circle, or a box: what is at most so far to the north or south and to the east or west.
struct GeoArea {
  enum class Shape : uint8_t { circle, box };
  Shape shape = Shape::circle;
  Place center;
  double half_width_m = 0, half_height_m = 0;  // both are the radius of a circle

  // How far the place is from the center, if it is in the area.
  std::optional<double> distance_to(const Place& place) const;
  // Few ranges, ascending and apart, that have every place of the area, and others around it.
  std::vector<GeohashRange> ranges() const;
};

}  // namespace quorate::redis
