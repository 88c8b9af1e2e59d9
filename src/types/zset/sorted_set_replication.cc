// Builds the commands that send sorted sets to Redis replicas.
#include <string_view>

#include "quorate/object/score.h"
#include "quorate/psync/master/replica_ops.h"

#include "types/zset/sorted_set_type.h"

namespace quorate::redis {
namespace {

void put_scored_member(ElementCommand& put, const ReplicaCopy& copy, std::string_view member,
                       const storage::EntryState& state) {
  char digits[object::kDoubleBytesMax];
  const double score = storage::score_of(state, copy.space.actors());
  put.add({put.keep({digits, object::format_double(score, digits)}), member});
}

constexpr NamedCommands kSortedSetChanges{
    .put = "ZADD", .remove = "ZREM", .add_element = put_scored_member};

}  // namespace

constinit const ReplicaOps kSortedSetReplica{
    .write_whole = write_restore,
    .write_details = write_no_details,
    .details_visit_all = false,
    .before_change = save_no_replica_state,
    .write_changes = named_changes<kSortedSetChanges>,
    .write_piece = named_piece<kSortedSetChanges>,
};

}  // namespace quorate::redis
