// A row's key in LMDB is its slot, db and hash in big-endian, so that memcmp order is row order.
// Every value begins with a CRC32C of its key and the rest of the value.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "quorate/object/codec.h"
#include "quorate/runtime/crc32c.h"
#include "quorate/storage/lmdb/row_store.h"

namespace quorate::storage {

inline constexpr size_t kKeyBytes = 12;
inline constexpr size_t kPrefixBytes = 4;  // slot and db
inline constexpr size_t kChecksumBytes = 4;

using KeyBytes = std::array<unsigned char, kKeyBytes>;

inline KeyBytes encode_key(const RowKey& key) {
  KeyBytes bytes{};
  object::put_big_endian(bytes.data(), key.slot);
  object::put_big_endian(bytes.data() + 2, key.db);
  object::put_big_endian(bytes.data() + kPrefixBytes, key.hash);
  return bytes;
}

// REQUIRES: `from` points to kKeyBytes bytes.
inline RowKey decode_key(const void* from) {
  const auto* bytes = static_cast<const unsigned char*>(from);
  return {object::get_big_endian<uint16_t>(bytes), object::get_big_endian<uint16_t>(bytes + 2),
          object::get_big_endian<uint64_t>(bytes + kPrefixBytes)};
}

inline uint32_t checksum_of(std::string_view key, std::string_view bytes) {
  return runtime::crc32c_extend(runtime::crc32c(key), bytes.data(), bytes.size());
}

inline bool has_right_checksum(std::string_view key, std::string_view value) {
  return value.size() >= kChecksumBytes &&
         object::get_big_endian<uint32_t>(reinterpret_cast<const unsigned char*>(value.data())) ==
             checksum_of(key, value.substr(kChecksumBytes));
}

}  // namespace quorate::storage
