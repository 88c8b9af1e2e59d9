// Histories of one slot in which the test delivers every change: late, out of order or never, also
// while replicas pull the slot from each other. In the end they must have the same versions as a
// replica that received all changes in order. Each function returns what it found violated, or
// nothing.
#pragma once

#include <cstdint>
#include <string>

namespace quorate::sim {

// Strings, counters, hashes, flushes and cold keys, at random.
std::string pull_at_random(uint64_t seed);
// The same with hashes of several blocks, which are pulled in ranges, a block at a time.
std::string pull_ranges_at_random(uint64_t seed);
// A field arrives during a transfer in ranges, after its range was compared. The source has removed
// it.
std::string add_field_during_transfer(uint64_t seed);
// As remove_field_before_it_arrives(), with a transfer in ranges.
std::string remove_field_before_transfer(uint64_t seed);
// A checkpoint notes the slot's clock. Then a field is written and a transfer replaces it, before
// the checkpoint saves the hash. The replica crashes.
std::string crash_after_transfer(uint64_t seed);
// A transfer adds fields, of which one is removed before a checkpoint. The replica crashes.
std::string crash_after_saved_transfer(uint64_t seed);
// A field arrives during a pull, after its key was found equal. The source has removed the field.
std::string add_field_during_pull(uint64_t seed);
// The source has the removal of a field but not the field, which arrives after the pull.
std::string remove_field_before_it_arrives(uint64_t seed);
// The requester has missed an increment of a field and its removal, so the hashes show the same.
std::string miss_reset_of_field(uint64_t seed);

}  // namespace quorate::sim
