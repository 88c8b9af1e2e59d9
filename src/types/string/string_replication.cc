// Builds the commands that send strings to Redis replicas.
#include <cstddef>
#include <string>

#include "quorate/psync/master/replica_ops.h"

#include "types/string/string_type.h"

namespace quorate::redis {
namespace {

void write_whole_string(const ReplicaCopy& copy, const RdbOps& rdb) {
  if (copy.key.expiry_ms() != 0) return write_restore(copy, rdb);
  std::string scratch;
  copy.to.add({"SET", copy.name, copy.space.text(copy.key, scratch)});
}

// A string whose value has changed is always sent whole, so only its expiry can have changed here.
bool write_string_changes(const ReplicaCopy& /*copy*/, const KeyChanges& /*changes*/,
                          const TransferCursor* /*until*/) {
  return true;
}

// A string is one command however long it is, so the first piece is the last.
bool send_string_piece(const ReplicaCopy& copy, TransferCursor& /*cursor*/, size_t /*bytes*/) {
  write_whole_string(copy, kStringRdb);
  return true;
}

}  // namespace

constinit const ReplicaOps kStringReplica{
    .write_whole = write_whole_string,
    .write_details = write_no_details,
    .details_visit_all = false,
    .before_change = save_no_replica_state,
    .write_changes = write_string_changes,
    .write_piece = send_string_piece,
};

}  // namespace quorate::redis
