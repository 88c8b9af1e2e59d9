// RdbOrigin says which server has written an RDB file. A dump that is written for an origin has
// that server's dialect and version, so that the server can start from it.
//
// Thread: a plain value without shared state. Source: rdb.h of Redis 3.2 to 8.8 and Valkey 9.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {

// The default is the newest version that Redis 7.0 and every Valkey read.
struct RdbOrigin {
  RdbDialect dialect = RdbDialect::redis;
  int version = 10;  // Valkey 7 and 8 have the version 11 of Redis.

  // Returns one word, such as "redis-12" or "valkey-80". It is stored in files.
  std::string word() const;
  // Returns nothing if the word names no version that Quorate knows.
  static std::optional<RdbOrigin> of_word(std::string_view word);

  // Returns the encoding in which this server gets a value, given the result of RdbOps::encoding.
  // It needs a later version if this one cannot hold the value. Returns nothing if no version of
  // the dialect can.
  std::optional<RdbEncoding> encoding_for(RdbEncoding own) const;

  friend bool operator==(const RdbOrigin&, const RdbOrigin&) = default;
};

// Returns the oldest RDB version that has an encoding that Quorate writes.
int oldest_version_with(RdbEncoding encoding);

}  // namespace quorate::redis
