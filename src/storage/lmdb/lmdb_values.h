// These functions convert keys and values to and from LMDB's type, and add and check the checksum
// with which a value begins. Thread: any.
#pragma once

#include <cstring>
#include <lmdb.h>
#include <optional>
#include <string_view>

#include "storage/lmdb/lmdb_keys.h"

namespace quorate::storage {

// LMDB takes keys as pointers to mutable bytes, which it does not change.
inline MDB_val value_of(const void* bytes, size_t size) { return {size, const_cast<void*>(bytes)}; }
inline MDB_val value_of(const KeyBytes& key) { return value_of(key.data(), key.size()); }
inline MDB_val value_of(std::string_view text) { return value_of(text.data(), text.size()); }

inline std::string_view view_of(const MDB_val& value) {
  return {static_cast<const char*>(value.mv_data), value.mv_size};
}

inline void seal_into(void* out, const MDB_val& key, std::string_view bytes) {
  auto* to = static_cast<unsigned char*>(out);
  object::put_big_endian(to, checksum_of(view_of(key), bytes));
  if (!bytes.empty()) std::memcpy(to + kChecksumBytes, bytes.data(), bytes.size());
}

// Returns the bytes after the checksum, or nullopt if the checksum is wrong.
inline std::optional<std::string_view> unseal(const MDB_val& key, const MDB_val& value) {
  if (!has_right_checksum(view_of(key), view_of(value))) return std::nullopt;
  return view_of(value).substr(kChecksumBytes);
}

}  // namespace quorate::storage
