// What cuckoo filters, t-digests and top-k sketches share in their TypeOps and CommandSpecs.
// Thread: the shard's. Source: the replies of RedisBloom 8.8 to COMMAND INFO.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <string_view>
#include <utility>

#include "quorate/protocol/resp/reply_writer.h"
#include "quorate/protocol/table/type_ops.h"
#include "quorate/psync/master/replica_ops.h"

#include "types/command_parts.h"

namespace quorate::redis {

inline constexpr KeySpec kSketchChanged[] = {{.flags = key_flag::kRw}};
inline constexpr Bits kGrowsSketch = command_flag::kWrite | command_flag::kDenyOom;

// The ReplicaOps of a type whose parts no command of Redis can set, so that it is sent whole.
inline bool only_expiry_has_changed(const ReplicaCopy& /*copy*/, const KeyChanges& changes,
                                    const TransferCursor* /*until*/) {
  return changes.are_all_of(storage::ElementType::expiry);
}
template <const RdbOps& Rdb>
inline constexpr ReplicaOps kSentWhole{
    .write_whole = write_restore,
    .write_details = write_no_details,
    .details_visit_all = false,
    .before_change = save_no_replica_state,
    .write_changes = only_expiry_has_changed,
    .write_piece = restore_as_one_piece<Rdb>,
};

// Writes names and numbers into a map whose header has been written.
inline void reply_named_numbers(
    ReplyWriter& reply, std::initializer_list<std::pair<std::string_view, uint64_t>> fields) {
  for (const auto& [name, value] : fields) reply_named_number(reply, name, value);
}

}  // namespace quorate::redis
