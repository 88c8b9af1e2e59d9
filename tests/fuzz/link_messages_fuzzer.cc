// Decodes arbitrary bytes as the messages between regions. Nothing may crash, and what decodes must
// survive another encoding. Their bodies are covered by the fuzzers of changes and slot messages.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/regions/region_stats.h"

#include "fuzz/require.h"
#include "regions/region_description.h"

namespace quorate::redis {
namespace {

void check_frame(std::string_view bytes) {
  const auto frame = wire::decode<LinkFrame>(bytes);
  const auto request = frame ? wire::decode<LinkRequest>(frame->request) : std::nullopt;
  if (!request) return;
  const std::string encoded = wire::encode(*request);
  const auto again = wire::decode<LinkRequest>(encoded);
  require(again && again->sender() == request->sender() && again->body == request->body);
}

void check_description(std::string_view bytes) {
  const auto description = RegionDescription::decode(bytes, nullptr);
  if (!description) return;
  const RegionRoutes& routes = *description->routes;
  for (uint16_t slot = 0; slot < object::kSlots; ++slot) {
    require(routes.endpoint_of(slot) < routes.endpoints().size());
  }
  const auto again =
      RegionDescription::decode(description->encode(routes.digest()), description->routes);
  require(again && again->encode(0) == description->encode(0));
  require(!check_link(*description, *again));  // It is its own clone.
}

void check_responses(std::string_view bytes) {
  const LinkResponse response = decode_link_response(bytes);
  require(response || !response.error().message.contains('\n'));
  if (const auto stats = wire::decode<RegionStats>(bytes)) {
    RegionStats sum = *stats;
    sum.add(*stats);
    require(wire::decode<RegionStats>(wire::encode(sum)).has_value());
  }
}

}  // namespace
}  // namespace quorate::redis

namespace link_messages_fuzzer {

int test_one_input(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  quorate::redis::check_frame(bytes);
  quorate::redis::check_description(bytes);
  quorate::redis::check_responses(bytes);
  return 0;
}

}  // namespace link_messages_fuzzer
