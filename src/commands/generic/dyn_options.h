// Parses the options of the DYN.* data commands: the quorums for one call, and an expiry.
//
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "quorate/coordinator/leadership/quorum_choice.h"
#include "quorate/engine/arguments.h"

namespace quorate::redis {

struct DynOptions {
  static constexpr unsigned kRead = 1, kWrite = 2, kExpiry = 4;

  // The indexes of the arguments that follow R, W, and EX or PX; 0 if the option is absent.
  size_t read_argument = 0, write_argument = 0, time_argument = 0;
  TimeForm time_form = kMillisecondsFromNow;
};

// Parses the arguments from `begin` on, which may be the options in `allowed`. Returns nothing for
// a syntax error.
std::optional<DynOptions> parse_dyn_options(Args args, size_t begin, unsigned allowed);

// Returns the quorums that a call requests. Invalid values are ignored; the handler reports them.
coordinator::QuorumChoice quorums_of_call(Args args, size_t begin, unsigned allowed);

// Parses a quorum from 1 to the configured N. Returns nothing after writing an error reply.
std::optional<uint8_t> quorum_argument(CommandContext& context, size_t index);

}  // namespace quorate::redis
