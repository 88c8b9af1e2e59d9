// write_bounded_reply() limits the reply of every command that has keys, so that no short request
// can exhaust the memory by repeating a value.
//
// A reply may have the size of the largest argument, or a multiple of what its keys take.
// Commands that are known to repeat values refuse sooner (engine/reply_limit.h). Thread: the
// shard's.
#pragma once

#include <algorithm>
#include <cstddef>

#include "quorate/engine/reply_limit.h"

namespace quorate::redis {

// The part of the limit that does not depend on the keys.
inline size_t reply_bytes_without_keys(const ShardEngine& engine) {
  constexpr size_t kLargestStringBytes = size_t{512} << 20, kFramingBytes = size_t{1} << 20;
  return std::max(reply_bytes_max(engine), kLargestStringBytes) + kFramingBytes;
}
size_t reply_bytes_with_keys(const CommandContext& context);
void refuse_unbounded_reply(CommandContext& context, size_t begin);

// `run` runs the command. Hardly any reply depends on the keys' part of the limit, so a read
// measures its keys only after it has exceeded the rest, and then runs again. A write cannot do
// that, but it repeats a value at most once for each argument. Returns the size that a refused
// reply had reached, or 0.
template <class Run>
size_t write_bounded_reply(CommandContext& context, const Run& run) {
  constexpr size_t kFewArguments = 8;
  OutputBuffer& out = context.reply.buffer();
  const size_t begin = out.size();
  const bool is_read = context.spec.has(command_flag::kReadonly);
  const bool may_repeat =
      is_read || (context.args.size() > kFewArguments && context.keys.size() == 1 &&
                  context.spec.has(command_flag::kWrite));
  if (context.keys.empty() || !may_repeat) {
    run();
    return 0;
  }
  if (is_read) {
    if (out.write_within(begin + reply_bytes_without_keys(context.engine), run)) [[likely]]
      return 0;
    out.truncate(begin);
  }
  if (out.write_within(begin + reply_bytes_with_keys(context), run)) return 0;
  const size_t reached = out.size() - begin;
  refuse_unbounded_reply(context, begin);
  return reached;
}

}  // namespace quorate::redis
