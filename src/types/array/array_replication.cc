// Builds the commands that send arrays to Redis replicas. All of them are idempotent.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/psync/master/replica_ops.h"

#include "types/array/array_ref.h"
#include "types/array/array_type.h"

namespace quorate::redis {
namespace {

void send_array_cursor(const ReplicaCopy& copy, const ArrayRef& array) {
  copy.to.add({"ARSEEK", copy.name, std::to_string(array.cursor())});
}

// Sends the changed indexes that have a value, or those that have none.
void send_array_indexes(const ReplicaCopy& copy, const ArrayRef& array, const KeyChanges& changes,
                        bool present) {
  ElementCommand command(copy.to, present ? "ARMSET" : "ARDEL", copy.name);
  std::string scratch;
  for (const auto& [id, had] : changes.elements) {
    if (!ArrayId::is_of_index(id)) continue;
    const uint64_t index = ArrayId::index_of(id);
    const auto value = array.at(index, scratch);
    if (value.has_value() != present) continue;
    if (value) {
      command.add({command.keep(std::to_string(index)), command.keep(*value)});
    } else {
      command.add({command.keep(std::to_string(index))});
    }
  }
}

// Removals come last, because a copy that became empty would lose its expiry and its cursor.
bool write_array_changes(const ReplicaCopy& copy, const KeyChanges& changes,
                         const TransferCursor* /*until*/) {
  const ArrayRef array(copy.space, copy.key);
  send_array_indexes(copy, array, changes, true);
  send_array_indexes(copy, array, changes, false);
  if (changes.elements.contains(kArrayCursorId)) send_array_cursor(copy, array);
  return true;
}

// Returns true after the last value.
bool send_array_values(const ReplicaCopy& copy, const ArrayRef& array, TransferCursor& cursor,
                       size_t bytes) {
  const std::string_view id = cursor.element_id;
  const uint64_t from = id.empty() ? 0 : ArrayId::index_of(id);
  ElementCommand put(copy.to, "ARMSET", copy.name);
  size_t weight = 0;
  bool is_last = true;
  array.visit({.first = from}, [&](uint64_t index, std::string_view value) {
    if (weight >= bytes) {
      cursor.element_id = ArrayId(index).view();
      is_last = false;
      return false;
    }
    weight += kSentElementWeight + value.size();
    put.add({put.keep(std::to_string(index)), put.keep(value)});
    return true;
  });
  return is_last;
}

bool send_array_piece(const ReplicaCopy& copy, TransferCursor& cursor, size_t bytes) {
  const ArrayRef array(copy.space, copy.key);
  if (!send_array_values(copy, array, cursor, bytes)) return false;
  send_array_cursor(copy, array);
  return true;
}

}  // namespace

constinit const ReplicaOps kArrayReplica{
    .write_whole = write_restore,
    .write_details = write_no_details,
    .details_visit_all = false,
    .before_change = save_no_replica_state,
    .write_changes = write_array_changes,
    .write_piece = send_array_piece,
};

}  // namespace quorate::redis
