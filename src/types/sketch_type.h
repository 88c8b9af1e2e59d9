// What filters, t-digests and sketches share in their TypeOps and CommandSpecs.
// Thread: the shard's. Source: the replies of RedisBloom 8.8 to COMMAND INFO.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/protocol/resp/reply_writer.h"
#include "quorate/protocol/table/type_ops.h"
#include "quorate/psync/master/replica_ops.h"
#include "quorate/psync/remote/reply_parts.h"

#include "types/command_parts.h"
#include "types/module_type.h"

namespace quorate::redis {

inline constexpr KeySpec kSketchChanged[] = {{.flags = key_flag::kRw}};
inline constexpr Bits kGrowsSketch = command_flag::kWrite | command_flag::kDenyOom;

// The ReplicaOps of a type whose parts no command of Redis can set, so that it is sent whole.
inline bool only_expiry_has_changed(const ReplicaCopy& /*copy*/, const KeyChanges& changes,
                                    const TransferCursor* /*until*/) {
  return changes.are_all_of(storage::ElementType::expiry);
}
template <const RdbOps& Rdb>
inline constexpr ReplicaOps kSentWhole =
    kModuleReplica<Rdb, save_no_replica_state, only_expiry_has_changed>;

// Writes names and numbers into a map whose header has been written.
inline void reply_named_numbers(
    ReplyWriter& reply, std::initializer_list<std::pair<std::string_view, uint64_t>> fields) {
  for (const auto& [name, value] : fields) reply_named_number(reply, name, value);
}

// Returns the chunk in a reply to BF.SCANDUMP or CF.SCANDUMP, or an empty text if it has none.
inline std::string_view chunk_in(std::string_view reply) {
  const auto parts = elements_in_reply(reply);
  return parts.size() == 2 ? text_in_reply(parts[1]) : std::string_view();
}

// Reads the chunks that follow the header of a filter from another server.
template <class Image>
runtime::Result<CopiedValue> copy_chunks(const PlainReply& header, std::string_view scandump,
                                         const auto& shape) {
  std::string bytes;
  while (bytes.size() < shape.bytes()) {
    const std::string cursor = std::to_string(1 + bytes.size());
    const std::string_view command[] = {scandump, header.key, cursor};
    const auto next = header.send(command);
    if (!next) return std::unexpected(next.error());
    if (chunk_in(*next).empty()) return failed_value(scandump, *next);
    bytes += chunk_in(*next);
  }
  return copied_module_value(Image{shape, std::move(bytes)}.encode());
}

}  // namespace quorate::redis
