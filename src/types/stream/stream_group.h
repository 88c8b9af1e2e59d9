// The code that the commands on consumer groups share. Thread: the shard's.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/types/stream/stream_ref.h"

namespace quorate::redis {

inline std::string no_group(std::string_view key, std::string_view group) {
  return "NOGROUP No such key '" + std::string(key) + "' or consumer group '" + std::string(group) +
         "'";
}

// Updates the consumer's seen time and, with `reads`, its active time. It creates a missing
// consumer.
inline void note_consumer(StreamRef& stream, std::string_view group, std::string_view name,
                          uint64_t now_ms, bool reads) {
  const std::optional<StreamConsumerState> known = stream.consumer(group, name);
  StreamConsumerState state = known.value_or(StreamConsumerState());
  state.seen_ms = now_ms;
  if (reads) state.active_ms = now_ms;
  stream.set_consumer(group, name, state);
  if (!known) stream.notify();
}

}  // namespace quorate::redis
