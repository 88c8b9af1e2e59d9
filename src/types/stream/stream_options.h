// The code that the stream commands share: parsing ids, replying with entries, and trimming.
//
// A function that takes a CommandContext and returns an optional has written an error reply if the
// result is empty. Thread: the shard's. Source: Redis 7.2 t_stream.c.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/engine/command_context.h"
#include "quorate/engine/engine_settings.h"
#include "quorate/rdb/stream_id.h"
#include "quorate/types/stream/stream_ref.h"

#include "types/stream/stream_references.h"

namespace quorate::redis {

inline constexpr std::string_view kBadStreamId =
    "ERR Invalid stream ID specified as stream command argument";

// Parses "ms" or "ms-sequence". Returns nothing if the text is not an id.
std::optional<StreamId> parse_stream_id(std::string_view text, uint64_t sequence_unless_given = 0);
std::optional<StreamId> stream_id_argument(CommandContext& context, size_t index);
std::optional<std::vector<StreamId>> stream_id_arguments(CommandContext& context, Args texts);

// An inclusive range of entries. In a command, "-" and "+" are the lowest and highest ids, and
// "(id" is an exclusive bound.
struct StreamRange {
  StreamId from, to;
};
std::optional<StreamRange> stream_range_arguments(CommandContext& context, size_t from, size_t to);

// Writes [id, [field, value, …]]. The caller adds `more` elements to the outer array.
void reply_entry(ReplyWriter& reply, StreamId id, std::string_view fields, size_t more = 0);

// The option IDMP or IDMPAUTO of XADD.
struct IdempotencyOption {
  std::string_view producer;
  std::string_view iid = {};   // empty for IDMPAUTO
  bool is_propagated = false;  // See kPropagatedIdmp.
};

struct TrimOptions {
  enum class By : uint8_t { nothing, length, id };
  By by = By::nothing;
  bool roughly = false;  // The option "~": only whole nodes are removed.
  uint64_t length = 0;
  StreamId id;
  uint64_t limit = 0;  // The most entries that are removed, or 0 for no limit.
  std::optional<StreamReferences::Policy> references;
  bool makes_stream = true;
  std::optional<IdempotencyOption> idempotency;
  size_t end = 0;  // The index of the first argument after the options.
};
// Parses the options from the third argument on. With `adds` (XADD), they end at the entry's id.
std::optional<TrimOptions> trim_options(CommandContext& context, bool adds);
// Returns how many entries it removed. With "~" it removes those that Redis would hold in whole
// nodes (listpacks) if all entries were as large as the first. DELREF and ACKED ignore nodes.
uint64_t trim(StreamRef& stream, const TrimOptions& options, const EngineSettings& settings);

}  // namespace quorate::redis
