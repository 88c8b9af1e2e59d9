// Defines the value types and encodings of Redis's RDB format, and RdbVisitor, which receives a
// value part by part while it is parsed. A large collection therefore never exists twice in memory.
//
// Thread: any. Times: Unix ms. Source: Redis 7.4 rdb.h, rdb.c.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "quorate/rdb/stream_id.h"

namespace quorate::redis {

// Redis and Valkey give different meanings to the encodings from 22 on and the opcodes below 244.
enum class RdbDialect : uint8_t { redis, valkey };

// Returns the dialect of an RDB version, or nothing if Quorate does not know the version.
constexpr std::optional<RdbDialect> dialect_of(int version) {
  constexpr int kRedisMax = 17, kValkeyMin = 80, kValkeyMax = 81;  // Redis 8.12, Valkey 9.0 and 9.2
  if (version >= 1 && version <= kRedisMax) return RdbDialect::redis;
  if (version >= kValkeyMin && version <= kValkeyMax) return RdbDialect::valkey;
  return std::nullopt;
}

enum class ValueType : uint8_t {
  string,
  list,
  set,
  sorted_set,
  hash,
  stream,
  json,
  bloom,
  count_min,
  suggestions,
  array,
  time_series,
  vector_set,
  cuckoo,
  t_digest,
  top_k
};

// The byte that precedes a value, as encoding_in() returns it. Quorate writes those marked with w.
enum class RdbEncoding : uint8_t {
  string = 0,            // w
  list = 1,              // w
  set = 2,               // w
  sorted_set_ascii = 3,  // scores in decimal
  hash = 4,              // w
  sorted_set = 5,        // w; scores in binary
  module_early = 6,
  module = 7,  // w
  hash_zipmap = 9,
  list_ziplist = 10,
  set_intset = 11,
  sorted_set_ziplist = 12,
  hash_ziplist = 13,
  list_ziplists = 14,
  stream_1 = 15,
  hash_listpack = 16,
  sorted_set_listpack = 17,
  list_listpacks = 18,
  stream_2 = 19,  // w; adds the first id, the highest deleted id and the count of additions
  set_listpack = 20,
  stream_3 = 21,                      // adds the time at which each consumer was last active
  hash_expiring_early = 22,           // fields may expire; from release candidates of Redis 7.4
  hash_expiring_listpack_early = 23,  // the same
  hash_expiring = 24,                 // w
  hash_expiring_listpack = 25,
  stream_4 = 26,                // adds the state for idempotent XADD (Redis 8.6)
  stream_5 = 27,                // adds pending entries without a consumer (Redis 8.8)
  array = 28,                   // w; Redis 8.8
  hash_expiring_valkey = 0x96,  // Valkey's encoding 22
};

// Whether a value can be divided into pieces that are values themselves (value_pieces.h).
constexpr bool is_divisible(RdbEncoding encoding) {
  return encoding != RdbEncoding::string && encoding != RdbEncoding::module;
}

constexpr uint8_t kOwnEncodingsFrom = 22;  // The dialects differ from this encoding on.
constexpr uint8_t kOfValkey = 0x80;        // This bit marks Valkey's own encodings.

constexpr RdbEncoding encoding_in(RdbDialect dialect, uint8_t byte) {
  const bool own = dialect == RdbDialect::valkey && byte >= kOwnEncodingsFrom && byte < kOfValkey;
  return static_cast<RdbEncoding>(own ? byte | kOfValkey : byte);
}

struct StreamEntry {
  using Names = std::vector<std::string>;

  StreamId id;
  std::shared_ptr<const Names> names =
      {};                           // The field names, shared by neighbors that have the same ones.
  std::vector<std::string> values;  // one for each name
};

struct StreamConsumer {
  std::string name;
  uint64_t seen_ms = 0;    // when it last tried to read
  uint64_t active_ms = 0;  // when it last received an entry
};

// An entry that was delivered and not acknowledged.
struct StreamPending {
  StreamId id;
  uint64_t delivered_ms = 0;
  uint64_t deliveries = 0;
  size_t consumer = 0;  // index in StreamGroup::consumers
};

struct StreamGroup {
  static constexpr uint64_t kUnknown = UINT64_MAX;

  std::string name;
  StreamId last_delivered = {};
  uint64_t entries_read = kUnknown;
  std::vector<StreamPending> pending = {};  // in the order of their ids
  std::vector<StreamConsumer> consumers = {};
};

// The state with which XADD recognizes an entry that a producer adds twice.
struct StreamIdempotency {
  static constexpr int64_t kDurationMaxS = 86'400, kRecordsMax = 10'000;
  struct Limits {
    uint64_t duration_s = 100;
    uint64_t records_max = 100;  // for each producer
    bool operator==(const Limits&) const = default;
  };
  struct Producer {
    std::string name;
    std::vector<std::pair<std::string, StreamId>> records = {};  // idempotent IDs and their entries
  };

  Limits limits;
  std::vector<Producer> producers;
  uint64_t added = 0, duplicates = 0;
};

struct StreamValue {
  std::vector<StreamEntry> entries;  // in the order of their ids
  StreamId last_id;
  StreamId max_deleted_id;
  uint64_t entries_added = 0;
  std::vector<StreamGroup> groups;
  std::optional<StreamIdempotency> idempotency = {};  // empty if it was never used
};

// The value of a Redis module is a sequence of fields, whose meaning only its type knows.
struct ModuleValue {
  using Field = std::variant<uint64_t, int64_t, float, double, std::string>;

  ValueType type{};
  unsigned version = 0;  // of the type's format
  std::vector<Field> fields = {};
};

// Receives type() once, and then the parts of the value in order. A view is valid until the call
// returns. The value may still turn out to be malformed until the reader has reported success.
class RdbVisitor {
 public:
  virtual ~RdbVisitor() = default;

  virtual void type(ValueType) {}
  virtual void string(std::string_view) {}
  virtual void element(std::string_view) {}  // of a list or a set
  virtual void member(std::string_view, double /*score*/) {}
  virtual void field(std::string_view, std::string_view /*value*/, uint64_t /*expiry_ms*/) {}
  // An array has its cursor first, and then its elements in any order (rdb_array.h).
  virtual void array_cursor(uint64_t) {}
  virtual void array_item(uint64_t /*index*/, std::string_view) {}
  // Receives the entries of a stream that have been read so far. The visitor may remove all of them
  // from the vector, and stream() then receives only the rest.
  virtual void stream_entries(std::vector<StreamEntry>&) {}
  virtual void stream(StreamValue&&) {}
  virtual void module(const ModuleValue&) {}
};

}  // namespace quorate::redis
