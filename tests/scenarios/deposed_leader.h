// In these histories the leader of three nodes is cut off, or its disk hangs, and the others go on.
// Each returns a description of what it has found wrong, or an empty string.
#pragma once

#include <cstdint>
#include <string>

namespace quorate::sim {

// The node runs out of memory while it is cut off, and the others change the same hashes.
std::string evict_while_cut_off(uint64_t seed);
// A client of the node reads a key that the others have overwritten.
std::string read_while_cut_off(uint64_t seed);
// Under `always`, no follower may get a write while the leader's sync hangs.
std::string write_while_the_sync_hangs(uint64_t seed);
// Clients of the other nodes must not wait for the disk. Odd seeds hang writes, and even ones
// syncs.
std::string hang_the_leaders_disk(uint64_t seed);
// The node is lost for good at each moment at which another one copies its uncommitted transfer.
std::string lose_the_source_of_a_tail(uint64_t seed);
// A user loses a permission while the node is down, paused or cut off, as the seed says.
std::string revoke_while_away(uint64_t seed);
// A loose write meets an uncommitted transfer. With even seeds, a script makes it to an undeclared
// key.
std::string write_loosely_beside_a_transfer(uint64_t seed);

}  // namespace quorate::sim
