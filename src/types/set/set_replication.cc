// Builds the commands that send sets to Redis replicas.
#include <string_view>

#include "quorate/psync/master/replica_ops.h"

#include "types/set/set_type.h"

namespace quorate::redis {
namespace {

void put_set_member(ElementCommand& put, const ReplicaCopy& /*copy*/, std::string_view member,
                    const storage::EntryState& /*state*/) {
  put.add({member});
}

constexpr NamedCommands kSetChanges{.put = "SADD", .remove = "SREM", .add_element = put_set_member};

}  // namespace

constinit const ReplicaOps kSetReplica{
    .write_whole = write_restore,
    .write_details = write_no_details,
    .details_visit_all = false,
    .before_change = save_no_replica_state,
    .write_changes = named_changes<kSetChanges>,
    .write_piece = named_piece<kSetChanges>,
};

}  // namespace quorate::redis
