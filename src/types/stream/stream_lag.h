// Computes how many entries were ever added to a stream up to an id, from which the lag of a
// consumer group follows. The number can be unknown if entries were deleted.
//
// Thread: the shard's. Source: the documentation of XINFO GROUPS.
#pragma once

#include "quorate/types/stream/stream_ref.h"

namespace quorate::redis {

// Whether an entry from that id on may have been deleted.
inline bool has_removed_since(const StreamRef& stream, const StreamHead& head, StreamId id) {
  return stream.length() > 0 && head.max_deleted_id != StreamId{} && id <= head.max_deleted_id;
}

// Returns StreamGroupState::kUnknown if the number cannot be determined.
inline uint64_t entries_up_to(const StreamRef& stream, const StreamHead& head, StreamId id) {
  constexpr uint64_t kUnknown = StreamGroupState::kUnknown;
  const uint64_t length = stream.length();
  if (head.entries_added == 0) return 0;
  if (length == 0 && id <= head.last_id) return head.entries_added;
  if (id != StreamId{} && id < head.max_deleted_id) return kUnknown;
  if (id == head.last_id) return head.entries_added;
  if (id > head.last_id) return kUnknown;
  const StreamId first = stream.first_id().value_or(StreamId{});
  const bool whole = head.max_deleted_id == StreamId{} || head.max_deleted_id < first;
  if (!whole || id > first) return kUnknown;
  return head.entries_added - length + (id == first ? 1 : 0);
}

}  // namespace quorate::redis
