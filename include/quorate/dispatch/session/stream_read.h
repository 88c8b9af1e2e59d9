// Parses the options of XREAD and XREADGROUP. Thread: pure functions. Source: Redis 7.2 t_stream.c.
#pragma once

#include <cstdint>
#include <expected>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/protocol/table/command.h"

namespace quorate::redis {

struct StreamReadOptions {
  uint64_t count = UINT64_MAX;
  std::optional<uint64_t> block_ms;  // 0: for ever
  std::optional<uint64_t> claim_idle_ms;
  bool acknowledged = false;  // NOACK
  std::string_view group, consumer;
  size_t first_key = 0, keys = 0;  // their ids follow them
};
// The error is the text of a reply.
std::expected<StreamReadOptions, std::string> parse_stream_read(Args args, bool of_group);

// For this id XREAD replies with the id of the stream's last entry. BlockingPop uses it to resolve
// `$` before it waits.
inline constexpr std::string_view kLastStreamId = "$?";

}  // namespace quorate::redis
