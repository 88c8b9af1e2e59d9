// A history of a lone node with a large list, stream, hash and sorted set. They change while
// checkpoints save their segments, the middles of the list and the stream leave memory, and the
// power is cut between the transactions of a checkpoint. Every reply is compared with a model.
#pragma once

#include <cstdint>
#include <string>

namespace quorate::sim {

struct SegmentEvents {
  uint64_t cuts_amid_checkpoint = 0, segments_loaded = 0;
};

// Returns what it found violated, or nothing. Adds to `events`.
std::string cut_power_between_segments(uint64_t seed, SegmentEvents& events);
std::string cut_power_between_segments(uint64_t seed);

}  // namespace quorate::sim
