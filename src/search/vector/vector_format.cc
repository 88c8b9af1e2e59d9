#include "search/vector/vector_format.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <limits>

namespace quorate::redis::search {
namespace {

static_assert(std::endian::native == std::endian::little);

// Shifted into a float, the bits of a half are its value divided by 2^112, subnormals included.
constexpr float kHalfScale = 0x1p112F;
constexpr unsigned kHalfShift = 13, kBrainShift = 16;
constexpr uint16_t kHalfSign = 0x8000, kHalfExponent = 0x7c00;

struct Half {
  static constexpr double kMax = 65504;
  uint16_t bits;

  static Half of(double number) {
    const float scaled = static_cast<float>(std::abs(number)) / kHalfScale;
    const uint32_t rounded = std::bit_cast<uint32_t>(scaled) + (1U << (kHalfShift - 1));
    return {static_cast<uint16_t>(rounded >> kHalfShift | (number < 0 ? kHalfSign : 0))};
  }
  double value() const {
    if ((bits & kHalfExponent) == kHalfExponent) return std::numeric_limits<double>::infinity();
    const float size = std::bit_cast<float>((bits & ~uint32_t{kHalfSign}) << kHalfShift);
    return (bits & kHalfSign) != 0 ? -size * kHalfScale : size * kHalfScale;
  }
};

// The upper half of a float.
struct BrainFloat {
  static constexpr double kMax = 0x1.fep127;
  uint16_t bits;

  static BrainFloat of(double number) {
    const uint32_t whole = std::bit_cast<uint32_t>(static_cast<float>(number));
    return {static_cast<uint16_t>((whole + (1U << (kBrainShift - 1))) >> kBrainShift)};
  }
  double value() const { return std::bit_cast<float>(uint32_t{bits} << kBrainShift); }
};

template <class Number>
struct Native {
  static constexpr double kMax = std::numeric_limits<Number>::max();
  Number number;

  static Native of(double value) { return {static_cast<Number>(value)}; }
  double value() const { return number; }
};

template <class Visit>
auto with_component_type(ComponentType type, Visit visit) {
  switch (type) {
    case ComponentType::float64:
      return visit(Native<double>{});
    case ComponentType::float16:
      return visit(Half{});
    case ComponentType::bfloat16:
      return visit(BrainFloat{});
    case ComponentType::int8:
      return visit(Native<int8_t>{});
    case ComponentType::uint8:
      return visit(Native<uint8_t>{});
    case ComponentType::float32:
      break;
  }
  return visit(Native<float>{});
}

}  // namespace

size_t VectorOptions::blob_bytes() const {
  if (is_binary) return (dimensions + 63) / 64 * 8;
  return dimensions * with_component_type(type, [](auto component) { return sizeof component; });
}

void decode_components(ComponentType type, const char* blob, std::span<double> components) {
  with_component_type(type, [&](auto component) {
    for (size_t i = 0; i < components.size(); ++i) {
      std::memcpy(&component, blob + i * sizeof component, sizeof component);
      components[i] = component.value();
    }
  });
}

double scaled_distance(const VectorOptions& options, const char* one, double one_factor,
                       const char* other, double other_factor) {
  return with_component_type(options.type, [&]<class Component>(Component) {
    const auto value_at = [](const char* blob, size_t i) {
      Component component{};
      std::memcpy(&component, blob + i * sizeof component, sizeof component);
      return component.value();
    };
    return sum_of(options.dimensions, [&](size_t i) {
      const double difference = value_at(one, i) * one_factor - value_at(other, i) * other_factor;
      return difference * difference;
    });
  });
}

std::optional<std::vector<double>> decode_vector(const VectorOptions& options,
                                                 std::string_view blob) {
  constexpr double kComponentMax = 1e150;
  if (blob.size() != options.blob_bytes()) return std::nullopt;
  std::vector<double> components(options.dimensions);
  decode_components(options.type, blob.data(), components);
  const auto is_usable = [](double component) { return std::abs(component) <= kComponentMax; };
  if (!std::ranges::all_of(components, is_usable)) return std::nullopt;
  return components;
}

std::optional<std::string> encode_vector(ComponentType type, std::span<const double> components) {
  return with_component_type(type, [&]<class Component>(Component) -> std::optional<std::string> {
    const double least = type == ComponentType::uint8  ? 0
                         : type == ComponentType::int8 ? INT8_MIN
                                                       : -Component::kMax;
    std::string blob;
    for (const double number : components) {
      if (number < least || number > Component::kMax) return std::nullopt;
      const Component component = Component::of(number);
      blob.append(reinterpret_cast<const char*>(&component), sizeof component);
    }
    return blob;
  });
}

}  // namespace quorate::redis::search
