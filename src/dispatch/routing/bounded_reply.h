// write_bounded_reply() limits the reply of every read of keys, so that no short request
// can exhaust the memory by repeating a value.
//
// A reply may be as large as the largest allowed argument, or eight times the size of its keys.
// Commands that are known to repeat values refuse sooner (engine/reply_limit.h). A write that can
// repeat a value must measure its reply before it changes anything, because an error tells the
// client that nothing has changed. Thread: the shard's.
#pragma once

#include <algorithm>
#include <cstddef>

#include "quorate/engine/reply_limit.h"

namespace quorate::redis {

// Returns the size up to which a reply is always allowed, however small the stored values are.
inline size_t reply_bytes_without_keys(const ShardEnv& env) {
  constexpr size_t kLargestStringBytes = size_t{512} << 20, kFramingBytes = size_t{1} << 20;
  return std::max(reply_bytes_max(env), kLargestStringBytes) + kFramingBytes;
}
size_t reply_bytes_with_keys(const CommandContext& context);

// Runs the command. If it is a read of keys, an oversized reply is replaced with an error. A reply
// above the fixed limit is built again, under a limit that depends on the size of the stored
// values. Returns the size that a refused reply had reached, or 0.
template <class Run>
size_t write_bounded_reply(CommandContext& context, const Run& run) {
  OutputBuffer& out = context.reply.buffer();
  const size_t begin = out.size();
  if (context.keys.empty() || !context.spec.has(command_flag::kReadonly)) {
    run();
    return 0;
  }
  if (out.write_within(begin + reply_bytes_without_keys(context.env), run)) [[likely]]
    return 0;
  out.truncate(begin);
  if (out.write_within(begin + reply_bytes_with_keys(context), run)) return 0;
  const size_t reached = out.size() - begin;
  refuse_large_reply(context, begin);
  return reached;
}

}  // namespace quorate::redis
