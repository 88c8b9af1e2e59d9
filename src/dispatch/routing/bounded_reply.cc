#include "dispatch/routing/bounded_reply.h"

#include <boost/container/small_vector.hpp>

namespace quorate::redis {

// Returns the size limit for the command's reply: eight times the stored size of the values that it
// reads, but at least the fixed limit. Small or compressed values grow when written as RESP.
size_t reply_bytes_with_keys(const CommandContext& context) {
  constexpr size_t kReplyBytesPerStoredByte = 8;
  storage::ShardStore& store = context.space.store();
  boost::container::small_vector<const storage::Entry*, 1> entries;
  for (const object::Key& key : context.keys) {
    if (!store.shape().owns(key.slot)) continue;
    if (const storage::Entry* const entry = store.find(key)) entries.push_back(entry);
  }
  std::ranges::sort(entries);
  entries.erase(std::unique(entries.begin(), entries.end()), entries.end());
  size_t stored_bytes = 0;
  for (const storage::Entry* const entry : entries) {
    const storage::Collection* const elements = entry->collection();
    stored_bytes += elements != nullptr ? elements->full_bytes() : entry->memory_bytes();
  }
  return std::max(reply_bytes_without_keys(context.env), kReplyBytesPerStoredByte * stored_bytes);
}

}  // namespace quorate::redis
