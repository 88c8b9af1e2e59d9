// What commands on streams have in common: ids and entries as text, and trimming.
//
// Functions that return an optional have written the error when it is empty. Thread: the shard's.
// Source: Redis 7.2 t_stream.c.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/dispatch/engine/command_context.h"
#include "quorate/dispatch/engine/engine_settings.h"
#include "quorate/rdb/stream_id.h"
#include "quorate/types/stream/stream_ref.h"

namespace quorate::redis {

inline constexpr std::string_view kBadStreamId =
    "ERR Invalid stream ID specified as stream command argument";

// "ms" or "ms-sequence". Nothing if it is no id.
std::optional<StreamId> parse_stream_id(std::string_view text, uint64_t sequence_unless_given = 0);
std::optional<StreamId> stream_id_argument(CommandContext& context, size_t index);

// The ends of a range of entries, both included: "-" and "+", and "(id" for one that is not.
struct StreamRange {
  StreamId from, to;
};
std::optional<StreamRange> stream_range_arguments(CommandContext& context, size_t from, size_t to);

// [id, [field, value, …]]
void reply_entry(ReplyWriter& reply, StreamId id, std::string_view fields);

struct TrimOptions {
  enum class By : uint8_t { nothing, length, id };
  By by = By::nothing;
  bool roughly = false;  // as much as costs little
  uint64_t length = 0;
  StreamId id;
  uint64_t limit = 0;  // of entries to be removed; 0: none
  bool makes_stream = true;
  size_t end = 0;  // the first argument behind them
};
// From the third argument on. XADD's end at its id.
std::optional<TrimOptions> trim_options(CommandContext& context, bool adds);
// Returns how many entries it removed. Where it may leave some, those go that Redis would have in
// whole nodes, if all entries were as large as the first.
uint64_t trim(StreamRef& stream, const TrimOptions& options, const EngineSettings& settings);

}  // namespace quorate::redis
