// Ids of stream entries as clients see them. Thread: pure functions.
#pragma once

#include <string>

#include "quorate/coordinator/values/stream_ref.h"

namespace quorate::redis {

inline std::string stream_id_text(coordinator::StreamId id) {
  return std::to_string(id.ms) + "-" + std::to_string(id.sequence);
}

}  // namespace quorate::redis
