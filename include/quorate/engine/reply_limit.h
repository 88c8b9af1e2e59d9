// The limit for replies that can repeat a value, so that a short request cannot make a node
// allocate far more memory than its data takes. Such a reply is refused above proto-max-bulk-len.
// Thread: the shard's.
#pragma once

#include <algorithm>
#include <cstddef>

#include "quorate/engine/command_context.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/resp/reply_budget.h"

namespace quorate::redis {

inline size_t reply_bytes_max(const ShardEnv& env) {
  return static_cast<size_t>(env.settings().bulk_bytes_max);
}

// Whether a command may be refused for the size of the replies before it. Writes still run, and so
// do the internal reads that they depend on.
inline bool is_refusable_read(const CommandSpec& spec) {
  return spec.has(command_flag::kReadonly) && spec.group.subject != Subject::transaction;
}

// Replaces what was written since the buffer had `begin` bytes with the error.
inline void refuse_large_reply(CommandContext& context, size_t begin) {
  context.reply.buffer().truncate(begin);
  context.reply.error(kReplyTooLarge);
}

// Writes an array of `count` values by calling write(i). When the reply turns out to be large, the
// remaining values are measured with size_of(i), so that a refusal allocates little.
template <class Write, class SizeOf>
void reply_bounded_array(CommandContext& context, size_t count, const Write& write,
                         const SizeOf& size_of) {
  constexpr size_t kUnmeasuredBytes = size_t{1} << 20;
  const OutputBuffer& out = context.reply.buffer();
  const size_t begin = out.size(), limit = reply_bytes_max(context.env);
  const size_t measure_at = begin + std::min(kUnmeasuredBytes, limit);
  context.reply.array(count);
  size_t i = 0;
  while (i < count && out.size() <= measure_at) write(i++);
  size_t bytes = out.size() - begin;
  for (size_t next = i; next < count && bytes <= limit; ++next) bytes += size_of(next);
  if (count > 1 && bytes > limit) return refuse_large_reply(context, begin);
  while (i < count) write(i++);
}

}  // namespace quorate::redis
