// Builds the commands that send hashes to Redis replicas.
#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/psync/master/replica_ops.h"
#include "quorate/types/hash/hash_ref.h"

#include "types/hash/hash_type.h"

namespace quorate::redis {
namespace {

void write_field_expiry(const ReplicaCopy& copy, std::string_view field, uint64_t expiry_ms) {
  if (expiry_ms == 0) return;
  copy.to.add_newer({"HPEXPIREAT", copy.name, std::to_string(expiry_ms), "FIELDS", "1", field});
}

void write_field_expiries(const ReplicaCopy& copy) {
  HashRef(copy.space, copy.key)
      .visit([&](std::string_view field, std::string_view, uint64_t expiry_ms) {
        write_field_expiry(copy, field, expiry_ms);
        return true;
      });
}

void put_hash_field(ElementCommand& put, const ReplicaCopy& copy, std::string_view field,
                    const storage::EntryState& state) {
  std::string scratch;
  put.add({field, put.keep(copy.space.text(state, scratch))});
  write_field_expiry(copy, field, state.expiry_ms);
}

constexpr NamedCommands kHashChanges{
    .put = "HSET", .remove = "HDEL", .add_element = put_hash_field};

}  // namespace

constinit const ReplicaOps kHashReplica{
    .write_whole = write_restore,
    .write_details = write_field_expiries,
    .details_visit_all = true,
    .before_change = save_no_replica_state,
    .write_changes = named_changes<kHashChanges>,
    .write_piece = named_piece<kHashChanges>,
};

}  // namespace quorate::redis
