// Parses the options of XREAD and XREADGROUP. Thread: pure functions. Source: Redis 7.2 t_stream.c.
#pragma once

#include <algorithm>
#include <cstdint>
#include <expected>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/protocol/table/command.h"

namespace quorate::redis {

// What MAXCOUNT and MAXSIZE leave for the streams that are still to be read. An entry is added to
// the reply as long as a byte is left, so the last one may exceed MAXSIZE.
struct StreamReadBudget {
  uint64_t entries = UINT64_MAX, bytes = UINT64_MAX;

  bool is_limited() const { return entries != UINT64_MAX || bytes != UINT64_MAX; }
  bool is_spent() const { return entries == 0 || bytes == 0; }
  // Deducts one stream's part of the reply. A part without entries is free.
  void spend(uint64_t its_entries, uint64_t its_bytes) {
    if (its_entries == 0) return;
    if (entries != UINT64_MAX) entries -= std::min(entries, its_entries);
    if (bytes != UINT64_MAX) bytes -= std::min(bytes, its_bytes);
  }
};

struct StreamReadOptions {
  uint64_t count = UINT64_MAX;  // for each stream
  StreamReadBudget budget;
  std::optional<uint64_t> block_ms;  // 0: for ever
  std::optional<uint64_t> claim_idle_ms;
  bool acknowledged = false;  // NOACK
  std::string_view group, consumer;
  size_t first_key = 0, keys = 0;  // their ids follow them
};
// The error is the text of a reply.
std::expected<StreamReadOptions, std::string> parse_stream_read(Args args, bool of_group);

inline constexpr ValuedOption kStreamReadOptions[] = {{"BLOCK"},    {"CLAIM"},    {"COUNT"},
                                                      {"GROUP", 2}, {"MAXCOUNT"}, {"MAXSIZE"}};

// For this id XREAD replies with the id of the stream's last entry. BlockingPop uses it to resolve
// `$` before it waits.
inline constexpr std::string_view kLastStreamId = "$?";

}  // namespace quorate::redis
