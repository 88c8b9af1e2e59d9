#include "quorate/rdb/rdb_origin.h"

#include <charconv>

namespace quorate::redis {
namespace {

constexpr std::string_view kRedisWord = "redis-", kValkeyWord = "valkey-";

// Each later encoding keeps more of a stream's state. Valkey has none after stream_3.
RdbEncoding newest_stream_encoding(const RdbOrigin& origin) {
  using enum RdbEncoding;
  for (const RdbEncoding encoding : {stream_5, stream_4, stream_3, stream_2}) {
    if (origin.dialect == RdbDialect::valkey && encoding > stream_3) continue;
    if (oldest_version_with(encoding) <= origin.version) return encoding;
  }
  return stream_1;
}

}  // namespace

std::string RdbOrigin::word() const {
  return std::string(dialect == RdbDialect::valkey ? kValkeyWord : kRedisWord) +
         std::to_string(version);
}

std::optional<RdbOrigin> RdbOrigin::of_word(std::string_view word) {
  RdbOrigin origin{word.starts_with(kValkeyWord) ? RdbDialect::valkey : RdbDialect::redis};
  const std::string_view digits = word.substr(word.find('-') + 1);
  std::from_chars(digits.data(), digits.data() + digits.size(), origin.version);
  const std::optional<RdbDialect> owner = dialect_of(origin.version);
  const bool is_known = owner == RdbDialect::redis || owner == origin.dialect;
  return is_known && origin.word() == word ? std::optional(origin) : std::nullopt;
}

std::optional<RdbEncoding> RdbOrigin::encoding_for(RdbEncoding own) const {
  const bool is_valkey = dialect == RdbDialect::valkey;
  switch (own) {
    case RdbEncoding::sorted_set:
      return version < oldest_version_with(own) ? RdbEncoding::sorted_set_ascii : own;
    case RdbEncoding::hash_expiring:
      return is_valkey ? RdbEncoding::hash_expiring_valkey : own;
    case RdbEncoding::stream_2:
      return newest_stream_encoding(*this);
    case RdbEncoding::array:
      return is_valkey ? std::nullopt : std::optional(own);
    default:
      return own;
  }
}

int oldest_version_with(RdbEncoding encoding) {
  switch (encoding) {
    case RdbEncoding::hash_expiring_valkey:
      return 80;
    case RdbEncoding::array:
    case RdbEncoding::stream_5:
      return 14;
    case RdbEncoding::stream_4:
      return 13;
    case RdbEncoding::hash_expiring:
      return 12;
    case RdbEncoding::stream_3:
      return 11;
    case RdbEncoding::stream_2:
      return 10;
    case RdbEncoding::stream_1:
      return 9;
    case RdbEncoding::sorted_set:
    case RdbEncoding::module:
      return 8;
    default:
      return 6;
  }
}

}  // namespace quorate::redis
