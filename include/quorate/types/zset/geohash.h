// Converts between coordinates and the 52-bit geohashes that the GEO commands store as scores of a
// sorted set, and computes distances and search ranges.
//
// A geohash interleaves the bits of the longitude and the latitude, so nearby places fall into a
// few ranges of scores. Each geohash names a cell less than a meter wide and decodes to its center.
// Units: degrees, and meters on a sphere. Thread: any. Source: Redis 7.2, whose scores and
// distances this reproduces.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace quorate::redis {

inline constexpr double kLongitudeMax = 180;
inline constexpr double kLatitudeMax = 85.05112878;  // The edge of a square Mercator map.

struct Place {
  double longitude = 0, latitude = 0;
};

// Returns false for a place without a geohash, such as one near a pole.
bool is_on_map(const Place& place);
// REQUIRES: is_on_map(place).
uint64_t geohash_of(const Place& place);
// Returns the center of the cell. Every score yields a valid place.
Place place_of(double score);
// Returns the standard geohash of eleven characters, whose latitudes range up to the poles.
std::string geohash_text(const Place& place);

double distance_m(const Place& a, const Place& b);

// The half-open range of scores [first, end).
struct GeohashRange {
  uint64_t first = 0, end = 0;
};

// The area of a search: a circle or a box around a center, or a polygon.
struct GeoArea {
  enum class Shape : uint8_t { circle, box, polygon };
  Shape shape = Shape::circle;
  Place center;
  double half_width_m = 0, half_height_m = 0;  // both are the radius of a circle
  std::vector<Place> vertices = {};

  // As in Valkey, the edges are straight in longitude and latitude and never cross the date line,
  // and the center is the mean of the vertices on the sphere. REQUIRES: there are vertices.
  static GeoArea polygon(std::vector<Place> vertices);

  // Returns the distance from the center, or nothing if the place is outside the area.
  std::optional<double> distance_to(const Place& place) const;
  // Returns a few disjoint ranges in ascending order that cover the area and some of its
  // surroundings.
  std::vector<GeohashRange> ranges() const;
};

}  // namespace quorate::redis
