// The head of a stream and the state of a consumer group, with their encodings and the joins of
// their concurrent versions (docs/internals/merging.md, "Streams").
//
//   head  = last id, highest deleted id, entries added varint, (node fixed64, added varint) …
//   group = last delivered id, entries read varint, [2 * rewinds + joins, as a varint]
//   id    = ms varint, sequence varint
//
// Thread: values.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "quorate/rdb/stream_id.h"

namespace quorate::redis {

struct StreamHead {
  StreamId last_id;
  StreamId max_deleted_id;
  uint64_t entries_added = 0;
  // How many of these entries each node has added by writes that may conflict, as in a G-counter.
  // The key is the beginning of the node's ID.
  std::map<uint64_t, uint64_t> added_by_node = {};

  std::string encode() const;
  static StreamHead decode(std::string_view bytes);
  void join(const StreamHead& older);
};

struct StreamGroupState {
  static constexpr uint64_t kUnknown = UINT64_MAX;

  StreamId last_delivered;
  uint64_t entries_read = kUnknown;
  // The state comes from a write that may conflict. Among such states, the one with the most
  // rewinds wins, and then the one with the highest id. Otherwise the newest state wins.
  bool joins = false;
  uint64_t rewinds = 0;  // How often such a write has moved the id back.

  std::string encode() const;
  static StreamGroupState decode(std::string_view bytes);
  void join(const StreamGroupState& older);
};

}  // namespace quorate::redis
