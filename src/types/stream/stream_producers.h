// StreamProducers is the deduplication state of idempotent XADDs. It remembers which entry a
// producer has added for each of its latest idempotent IDs (iids).
//
// The state consists of elements of the stream, so it is replicated together with the entries:
//
//   limits   the values of XCFGSET, without which the directives apply
//   counts   the statistics for XINFO
//   record   producer, iid; the value is the entry's id
//   queue    producer, entry id, iid; this orders each producer's records by age
//
// A record expires by the time in its entry's id. No timer removes it: each new record checks a few
// others, so that producers that never return leave a bounded remainder. Thread: the shard's.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/engine/engine_settings.h"
#include "quorate/protocol/resp/request_parser.h"
#include "quorate/rdb/rdb_value.h"
#include "quorate/types/stream/stream_ref.h"

namespace quorate::redis {

// Returns the iid of IDMPAUTO for alternating field names and values. It does not depend on their
// order, and equals that of Redis 8.8, whose records arrive in dumps.
std::string automatic_iid(Args fields);

class StreamProducers {
 public:
  using Limits = StreamIdempotency::Limits;
  struct Stats {
    uint64_t producers = 0, records = 0, added = 0, duplicates = 0;
  };

  // REQUIRES: `stream` outlives this object, and exists before anything is changed.
  StreamProducers(StreamRef& stream, const EngineSettings& settings);
  // Returns the state for an RDB value. A stream without limits of its own gets Redis's defaults.
  static StreamIdempotency save(StreamRef& stream);
  // Adds the state from an RDB value. Redis's default limits count as none of its own.
  static void restore(StreamRef& stream, const StreamIdempotency& state);

  // A patch copies a part of the state to another stream, also records whose entries are gone. It
  // is a sequence of element names and values, each with its size. An empty value is a removal.
  //
  // Returns the patches for the whole state. There are none if the stream has never had any.
  static std::vector<std::string> patches_of(StreamRef& stream);
  // Returns the patches for those of the elements that belong to the state.
  static std::vector<std::string> patches_of(StreamRef& stream,
                                             const std::vector<std::string_view>& names);
  // Returns false, and changes nothing, if the patch is malformed. REQUIRES: the stream exists.
  static bool apply_patch(StreamRef& stream, std::string_view patch);

  const Limits& limits() const { return limits_; }
  // A change of the limits removes all records.
  void set_limits(const Limits& limits);

  std::optional<StreamId> find(std::string_view producer, std::string_view iid);
  void add(std::string_view producer, std::string_view iid, StreamId id);
  void count_duplicate();
  // This visits all records.
  Stats stats();

 private:
  using Pair = std::pair<uint64_t, uint64_t>;

  explicit StreamProducers(StreamRef& stream) : stream_(stream) {}

  std::optional<Pair> read(std::string_view name);
  void write(std::string_view name, Pair value);
  void insert(std::string_view producer, std::string_view iid, StreamId id);
  void patch_element(std::string_view name, std::optional<Pair> value);
  void remove_queued(const std::string& name);
  void remove_some_expired(uint64_t seed);
  bool has_expired(StreamId id) const;

  StreamRef& stream_;
  Limits limits_;
};

}  // namespace quorate::redis
