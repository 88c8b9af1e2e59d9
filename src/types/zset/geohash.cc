#include "quorate/types/zset/geohash.h"

#include <algorithm>
#include <cmath>
#include <numbers>

namespace quorate::redis {
namespace {

constexpr double kEarthRadiusM = 6372797.560856;
constexpr double kRadiansPerDegree = std::numbers::pi / 180;

constexpr unsigned kAxisBits = 26;
constexpr uint32_t kAxisCells = 1u << kAxisBits;

// This margin is wider than a cell, so that rounding cannot lose a place at the edge of an area.
constexpr double kMarginDegrees = 1e-5;
// More cells fit an area more closely, but each may cost a lookup in the set.
constexpr uint64_t kCoverCellsMax = 16;

// Returns the number of the cell, counted from -limit. As in Redis, +limit itself falls into a cell
// after the last one.
uint32_t cell_at(double degrees, double limit) {
  return static_cast<uint32_t>((degrees + limit) / (2 * limit) * kAxisCells);
}

double middle_of(uint32_t cell, double limit) {
  const auto edge = [limit](double number) { return number / kAxisCells * (2 * limit) - limit; };
  return std::clamp((edge(cell) + edge(cell + 1.0)) / 2, -limit, limit);
}

struct SpreadStep {
  unsigned shift;
  uint64_t mask;
};
constexpr SpreadStep kSpreadSteps[] = {{16, 0x0000FFFF0000FFFF},
                                       {8, 0x00FF00FF00FF00FF},
                                       {4, 0x0F0F0F0F0F0F0F0F},
                                       {2, 0x3333333333333333},
                                       {1, 0x5555555555555555}};

// Moves bit i to bit 2i.
uint64_t spread(uint32_t bits) {
  uint64_t word = bits;
  for (const auto& [shift, mask] : kSpreadSteps) word = (word | word << shift) & mask;
  return word;
}

// Moves bit 2i to bit i, and drops the others.
uint32_t gather(uint64_t word) {
  word &= kSpreadSteps[4].mask;
  for (size_t i = 4; i-- > 0;) {
    word = (word | word >> kSpreadSteps[i + 1].shift) & kSpreadSteps[i].mask;
  }
  return static_cast<uint32_t>(word | word >> kSpreadSteps[0].shift);
}

uint64_t interleave(uint32_t longitude, uint32_t latitude) {
  return spread(longitude) << 1 | spread(latitude);
}

// Returns the distance along a meridian.
double latitude_distance_m(const Place& a, const Place& b) {
  return kEarthRadiusM * std::abs(b.latitude * kRadiansPerDegree - a.latitude * kRadiansPerDegree);
}

// The cells from `west` to `east` and from `south` to `north`, inclusive.
struct CellBox {
  uint32_t west, east, south, north;
};

void add_ranges(const CellBox& box, std::vector<GeohashRange>& ranges) {
  // The box is covered with coarser cells, which are 2^shift times as wide and as high.
  unsigned shift = 0;
  const auto count = [&shift](uint32_t first, uint32_t last) {
    return uint64_t{(last >> shift) - (first >> shift)} + 1;
  };
  while (count(box.west, box.east) * count(box.south, box.north) > kCoverCellsMax) ++shift;
  for (uint32_t x = box.west >> shift; x <= box.east >> shift; ++x) {
    for (uint32_t y = box.south >> shift; y <= box.north >> shift; ++y) {
      const uint64_t cell = interleave(x, y);
      ranges.push_back({cell << 2 * shift, (cell + 1) << 2 * shift});
    }
  }
}

std::vector<GeohashRange> joined(std::vector<GeohashRange> ranges) {
  std::ranges::sort(ranges, {}, &GeohashRange::first);
  std::vector<GeohashRange> whole;
  for (const GeohashRange& range : ranges) {
    if (!whole.empty() && range.first <= whole.back().end) {
      whole.back().end = std::max(whole.back().end, range.end);
    } else {
      whole.push_back(range);
    }
  }
  return whole;
}

// Returns how many degrees the area extends to the east and west, given its extent to the north and
// south.
double half_width_degrees(const GeoArea& area, double half_height) {
  // The latitude of the edge nearer to a pole.
  const double height = std::abs(area.center.latitude) + half_height;
  double reach = 0;  // a sine
  if (area.shape == GeoArea::Shape::circle) {
    if (height >= 90) return kLongitudeMax;
    reach = std::sin(half_height * kRadiansPerDegree) /
            std::cos(area.center.latitude * kRadiansPerDegree);
    return std::asin(std::min(reach, 1.0)) / kRadiansPerDegree;
  }
  // A degree of longitude is shortest at that edge.
  const double angle = area.half_width_m / kEarthRadiusM / 2;
  if (angle >= std::numbers::pi / 2) return kLongitudeMax;
  reach = std::sin(angle) / std::cos(std::min(height, kLatitudeMax) * kRadiansPerDegree);
  return 2 * std::asin(std::min(reach, 1.0)) / kRadiansPerDegree;
}

// A place is inside if a ray from it to the east crosses an odd number of edges.
bool is_in_polygon(const std::vector<Place>& vertices, const Place& place) {
  bool inside = false;
  Place from = vertices.back();
  for (const Place& to : vertices) {
    if ((from.latitude > place.latitude) != (to.latitude > place.latitude)) {
      const double share = (place.latitude - from.latitude) / (to.latitude - from.latitude);
      if (place.longitude < std::lerp(from.longitude, to.longitude, share)) inside = !inside;
    }
    from = to;
  }
  return inside;
}

std::vector<GeohashRange> ranges_around(const std::vector<Place>& vertices) {
  const auto [west, east] = std::ranges::minmax(vertices, {}, &Place::longitude);
  const auto [south, north] = std::ranges::minmax(vertices, {}, &Place::latitude);
  std::vector<GeohashRange> ranges;
  add_ranges({cell_at(west.longitude, kLongitudeMax), cell_at(east.longitude, kLongitudeMax),
              cell_at(south.latitude, kLatitudeMax), cell_at(north.latitude, kLatitudeMax)},
             ranges);
  return joined(std::move(ranges));
}

}  // namespace

bool is_on_map(const Place& place) {
  return std::abs(place.longitude) <= kLongitudeMax && std::abs(place.latitude) <= kLatitudeMax;
}

uint64_t geohash_of(const Place& place) {
  return interleave(cell_at(place.longitude, kLongitudeMax), cell_at(place.latitude, kLatitudeMax));
}

Place place_of(double score) {
  // A score that is not a geohash yields the same place as in Redis.
  constexpr double kWordEnd = 0x1p64;
  uint64_t hash = 0;
  if (score < 0) {
    hash = static_cast<uint64_t>(static_cast<int64_t>(std::max(score, -kWordEnd / 2)));
  } else if (score < kWordEnd) {
    hash = static_cast<uint64_t>(score);
  }
  return {middle_of(gather(hash >> 1), kLongitudeMax), middle_of(gather(hash), kLatitudeMax)};
}

std::string geohash_text(const Place& place) {
  constexpr char kLetters[] = "0123456789bcdefghjkmnpqrstuvwxyz";
  constexpr unsigned kLetterBits = 5;
  constexpr double kPole = 90;
  const uint64_t hash =
      interleave(cell_at(place.longitude, kLongitudeMax), cell_at(place.latitude, kPole));
  std::string text;
  for (unsigned left = 2 * kAxisBits; left >= kLetterBits;) {
    left -= kLetterBits;
    text += kLetters[hash >> left & 31];
  }
  return text + '0';  // The remaining two bits are too few for a character.
}

double distance_m(const Place& a, const Place& b) {
  const double half_longitude =
      std::sin((b.longitude * kRadiansPerDegree - a.longitude * kRadiansPerDegree) / 2);
  if (half_longitude == 0) return latitude_distance_m(a, b);
  const double from = a.latitude * kRadiansPerDegree;
  const double to = b.latitude * kRadiansPerDegree;
  const double half_latitude = std::sin((to - from) / 2);
  // The haversine formula. Rounding may bring the sum above 1 for places opposite to each other.
  const double sum = half_latitude * half_latitude +
                     std::cos(from) * std::cos(to) * half_longitude * half_longitude;
  return 2 * kEarthRadiusM * std::asin(std::sqrt(std::min(sum, 1.0)));
}

GeoArea GeoArea::polygon(std::vector<Place> vertices) {
  double x = 0, y = 0, z = 0;
  for (const Place& vertex : vertices) {
    const double radius = std::cos(vertex.latitude * kRadiansPerDegree);
    x += radius * std::cos(vertex.longitude * kRadiansPerDegree);
    y += radius * std::sin(vertex.longitude * kRadiansPerDegree);
    z += std::sin(vertex.latitude * kRadiansPerDegree);
  }
  return {.shape = Shape::polygon,
          .center = {std::atan2(y, x) / kRadiansPerDegree,
                     std::atan2(z, std::hypot(x, y)) / kRadiansPerDegree},
          .vertices = std::move(vertices)};
}

std::optional<double> GeoArea::distance_to(const Place& place) const {
  if (shape == Shape::polygon) {
    return is_in_polygon(vertices, place) ? std::optional(distance_m(center, place)) : std::nullopt;
  }
  // This check is cheap and rejects many places near the area.
  if (latitude_distance_m(center, place) > half_height_m) return std::nullopt;
  if (shape == Shape::box) {
    const Place beside{center.longitude, place.latitude};
    if (distance_m(place, beside) > half_width_m) return std::nullopt;
    return distance_m(center, place);
  }
  const double distance = distance_m(center, place);
  return distance <= half_height_m ? std::optional(distance) : std::nullopt;
}

std::vector<GeohashRange> GeoArea::ranges() const {
  if (shape == Shape::polygon) return ranges_around(vertices);
  const double half_height =
      std::min(half_height_m / kEarthRadiusM / kRadiansPerDegree, kLongitudeMax);
  const double half_width = half_width_degrees(*this, half_height) + kMarginDegrees;
  const auto latitude_cell = [](double degrees) {
    return cell_at(std::clamp(degrees, -kLatitudeMax, kLatitudeMax), kLatitudeMax);
  };
  const uint32_t south = latitude_cell(center.latitude - half_height - kMarginDegrees);
  const uint32_t north = latitude_cell(center.latitude + half_height + kMarginDegrees);

  std::vector<GeohashRange> ranges;
  const auto add = [&](double west, double east) {
    add_ranges({cell_at(west, kLongitudeMax), cell_at(east, kLongitudeMax), south, north}, ranges);
  };
  const double west = center.longitude - half_width;
  const double east = center.longitude + half_width;
  if (half_width >= kLongitudeMax) {
    add(-kLongitudeMax, kLongitudeMax);
  } else {
    add(std::max(west, -kLongitudeMax), std::min(east, kLongitudeMax));
    // These add the parts beyond the date line.
    if (west < -kLongitudeMax) add(west + 2 * kLongitudeMax, kLongitudeMax);
    if (east > kLongitudeMax) add(-kLongitudeMax, east - 2 * kLongitudeMax);
  }
  return joined(std::move(ranges));
}

}  // namespace quorate::redis
