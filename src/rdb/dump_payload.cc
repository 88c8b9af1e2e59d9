#include "quorate/rdb/dump_payload.h"

#include <algorithm>

#include "quorate/protocol/resp/byte_order.h"
#include "quorate/rdb/crc64.h"
#include "quorate/rdb/rdb_origin.h"
#include "quorate/rdb/rdb_output.h"
#include "quorate/rdb/rdb_reader.h"
#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {
namespace {

constexpr size_t kVersionBytes = 2, kChecksumBytes = 8;

struct ValkeyFields final : RdbVisitor {
  void field(std::string_view name, std::string_view value, uint64_t expiry_ms) override {
    ++count;
    output.text(name);
    output.text(value);
    output.valkey_expiry(expiry_ms);
  }

  uint64_t count = 0;
  RdbOutput output;
};

}  // namespace

// The oldest version lets older releases of Redis accept every value that they can read.
std::string seal_payload(std::string payload, RdbDialect dialect) {
  const auto encoding =
      payload.empty() ? RdbEncoding{} : encoding_in(dialect, static_cast<uint8_t>(payload.front()));
  append_little_endian(payload, static_cast<uint64_t>(oldest_version_with(encoding)),
                       kVersionBytes);
  append_little_endian(payload, crc64(0, payload), kChecksumBytes);
  return payload;
}

std::optional<std::string> payload_for_valkey(std::string_view payload) {
  const auto opened = open_payload(payload);
  if (!opened) return std::nullopt;
  RdbInput input(opened->value);
  const RdbEncoding encoding = encoding_in(opened->dialect, input.byte());
  if (encoding != RdbEncoding::hash_expiring) return std::nullopt;
  ValkeyFields fields;
  read_value(input, encoding, fields);
  if (!input.ok()) return std::nullopt;
  RdbOutput value;
  value.encoding(RdbEncoding::hash_expiring_valkey);
  value.length(fields.count);
  value.raw(fields.output.take());
  return seal_payload(value.take(), RdbDialect::valkey);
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
