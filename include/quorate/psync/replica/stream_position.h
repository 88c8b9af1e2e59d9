// StreamPosition is a position in the replication stream of a master: what a replica needs for a
// partial resynchronisation. SourcePosition is that of all masters that the cluster replicates, in
// the form that is stored in the keyspace (engine/own_key.h):
//
//   one master        order db offset id
//   a Redis Cluster   order "cluster", and for each master a line: db offset id port host slots
//
// `order` is cluster::ReplicatedMaster::order, and `slots` is as in format_slots(). Thread: values.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/slot_set.h"

namespace quorate::redis {

struct StreamPosition {
  std::string replication_id;  // 40 hex digits
  uint64_t offset = 0;         // The number of bytes of the stream before this position.
  uint16_t db = 0;             // The database that the stream has selected at this position.

  friend bool operator==(const StreamPosition&, const StreamPosition&) = default;
};

struct MasterAddress {
  std::string host = {};
  uint16_t port = 0;

  std::string text() const { return host + ":" + std::to_string(port); }
  friend auto operator<=>(const MasterAddress&, const MasterAddress&) = default;
};

struct SourcePosition {
  struct Master {
    StreamPosition stream;
    // Only the masters of a Redis Cluster have these two. `slots` are those that the master owns at
    // this position.
    MasterAddress address = {};
    std::string slots = {};

    friend bool operator==(const Master&, const Master&) = default;
  };

  bool is_cluster = false;
  std::vector<Master> masters = {};  // exactly one, unless is_cluster

  friend bool operator==(const SourcePosition&, const SourcePosition&) = default;
};

std::string encode_position(const SourcePosition& position, uint64_t order);
// Returns nothing if the text is malformed, or was stored under another REPLICAOF.
std::optional<SourcePosition> decode_position(std::string_view text, uint64_t order);

// Slots as CLUSTER NODES lists them: "0-99 512 600-610".
std::string format_slots(const object::SlotSet& slots);
std::optional<object::SlotSet> parse_slots(std::string_view text);

}  // namespace quorate::redis
