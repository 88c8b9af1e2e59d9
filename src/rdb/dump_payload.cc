#include "quorate/rdb/dump_payload.h"

#include <algorithm>

#include "quorate/protocol/resp/byte_order.h"
#include "quorate/rdb/crc64.h"
#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {
namespace {

constexpr size_t kVersionBytes = 2, kChecksumBytes = 8;

// Returns the oldest RDB version that has this encoding, so that older releases of Redis accept
// every value that they can read.
uint16_t version_of(RdbEncoding encoding) {
  switch (encoding) {
    case RdbEncoding::hash_expiring:
      return 12;
    case RdbEncoding::hash_expiring_valkey:
      return 80;
    case RdbEncoding::array:
      return 14;
    case RdbEncoding::stream_4:
      return 13;
    case RdbEncoding::stream_3:
      return 11;
    case RdbEncoding::stream_2:
      return 10;
    case RdbEncoding::sorted_set:
    case RdbEncoding::module:
      return 8;
    default:
      return 6;
  }
}

}  // namespace

std::string seal_payload(std::string payload) {
  const auto encoding = payload.empty() ? RdbEncoding{} : static_cast<RdbEncoding>(payload.front());
  append_little_endian(payload, version_of(encoding), kVersionBytes);
  append_little_endian(payload, crc64(0, payload), kChecksumBytes);
  return payload;
}

std::string_view summed_part(std::string_view payload) {
  return payload.substr(0, payload.size() - std::min(payload.size(), kChecksumBytes));
}

std::optional<OpenPayload> open_payload(std::string_view payload) {
  return open_payload(payload, crc64(0, summed_part(payload)));
}

std::optional<OpenPayload> open_payload(std::string_view payload, uint64_t sum) {
  if (payload.size() < kVersionBytes + kChecksumBytes) return std::nullopt;
  const std::string_view summed = summed_part(payload);
  const std::string_view value = summed.substr(0, summed.size() - kVersionBytes);
  const auto dialect = dialect_of(static_cast<int>(little_endian(summed.substr(value.size()))));
  if (!dialect) return std::nullopt;
  if (little_endian(payload.substr(summed.size())) != sum) return std::nullopt;
  return OpenPayload{value, *dialect};
}

}  // namespace quorate::redis
