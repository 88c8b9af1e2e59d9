// Builds the commands that send the changes of a cuckoo filter to Redis replicas.
//
// CF.LOADCHUNK overwrites the changed pieces. No command sets the numbers of items and deletions,
// so the replica adds and deletes a *placeholder* item as often. Before each such command, a chunk
// prepares the slot that it tries first, and a last chunk restores that slot.
#include <any>
#include <string>
#include <string_view>

#include "quorate/protocol/resp/byte_order.h"
#include "quorate/psync/master/replica_ops.h"

#include "types/cuckoo/cuckoo_ref.h"
#include "types/cuckoo/cuckoo_type.h"
#include "types/module_type.h"

namespace quorate::redis {
namespace {

void save_cuckoo_shape(KeyChanges& changes, coordinator::KeySpace& space,
                       const coordinator::KeyRef& key, std::string_view /*element_id*/) {
  if (changes.replica_state.has_value()) return;
  const CuckooRef filter(space, key);
  changes.replica_state = filter.exists() ? std::any(filter.shape()) : std::any(false);
}

// Whether the replica gets from one shape to the other by additions and deletions, and neither
// refuses nor compacts on the way.
bool is_reached_by_placeholders(CuckooShape before, const CuckooShape& now) {
  if (now.deletions < before.deletions || now.needs_compaction() ||
      now.items + now.deletions < before.items + before.deletions) {
    return false;
  }
  before.items = now.items;
  before.deletions = now.deletions;
  return before == now && now.layers < CuckooShape::kRefusingLayers;
}

void write_slots(const ReplicaCopy& copy, size_t offset, std::string_view slots) {
  copy.to.add({"CF.LOADCHUNK", copy.name, std::to_string(1 + offset + slots.size()), slots});
}

// A chunk must lie within one layer.
void write_cuckoo_piece(const ReplicaCopy& copy, CuckooRef& filter, size_t piece) {
  size_t offset = piece * SparseBytes::kPieceBytes;
  while (offset / SparseBytes::kPieceBytes == piece && filter.layer_end(offset) != 0) {
    const std::string_view slots =
        filter.slots().read(offset).substr(0, filter.layer_end(offset) - offset);
    write_slots(copy, offset, slots);
    offset += slots.size();
  }
}

bool write_cuckoo_changes(const ReplicaCopy& copy, const KeyChanges& changes,
                          const TransferCursor* /*until*/) {
  constexpr size_t kSentBytesPerChange = 2 * SparseBytes::kPieceBytes;
  constexpr std::string_view kPlaceholder = "quorate";
  CuckooRef filter(copy.space, copy.key);
  const CuckooShape& now = filter.shape();
  const auto* const before = std::any_cast<CuckooShape>(&changes.replica_state);
  if (before == nullptr || !filter.exists() || changes.replaces_root(CuckooRef::kType) ||
      !is_reached_by_placeholders(*before, now)) {
    return false;
  }
  const uint64_t deleted = now.deletions - before->deletions;
  const uint64_t added = now.items + deleted - before->items;
  if ((changes.elements.size() + added + deleted) * kSentBytesPerChange > now.bytes()) return false;

  const CuckooHash hash = CuckooHash::of(kPlaceholder);
  const size_t slot = filter.first_slot(hash);
  for (uint64_t i = 0; i < added + deleted; ++i) {
    const char prepared = i < added ? '\0' : hash.fingerprint;
    write_slots(copy, slot, {&prepared, 1});
    copy.to.add({i < added ? "CF.ADD" : "CF.DEL", copy.name, kPlaceholder});
  }
  if (added + deleted != 0) write_slots(copy, slot, filter.slots().read(slot).substr(0, 1));
  const std::string prefix = static_cast<char>(CuckooRef::kType) + filter.slots().prefix();
  for (const auto& [id, is_on_replica] : changes.elements) {
    if (id.starts_with(prefix))
      write_cuckoo_piece(copy, filter, big_endian(id.substr(prefix.size())));
  }
  return true;
}

}  // namespace

constinit const ReplicaOps kCuckooReplica =
    kModuleReplica<kCuckooRdb, save_cuckoo_shape, write_cuckoo_changes>;

}  // namespace quorate::redis
