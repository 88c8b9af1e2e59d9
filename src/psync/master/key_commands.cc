#include "quorate/psync/master/key_commands.h"

#include <algorithm>
#include <cstddef>

#include "quorate/psync/master/replica_ops.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;
using storage::Collection;
using storage::ElementType;

void write_expiry(KeyCommands& to, const KeyRef& key) {
  if (key.expiry_ms() == 0) return to.add({"PERSIST", key.key.name});
  to.add({"PEXPIREAT", key.key.name, std::to_string(key.expiry_ms())});
}

// Whether sending the whole key is cheaper than sending its changes, or is the only way.
bool is_sent_whole(KeySpace& space, const KeyRef& key, const KeyChanges& changes) {
  constexpr size_t kSmall = 16, kSmallCompositeBytes = 2048;
  if (key.type() == ElementType::string) return false;  // Its ReplicaOps decide.
  if (changes.whole || !changes.are_all_of(key.type())) return true;
  const bool is_small = storage::is_composite(key.type())
                            ? space.elements(key).full_bytes() <= kSmallCompositeBytes
                            : space.size(key) <= std::max(changes.elements.size(), kSmall);
  return is_small || space.elements(key).shadows() != 0;
}

// Returns false, and writes nothing, if the key must be sent whole.
bool write_changes(const ReplicaOps& ops, const ReplicaCopy& copy, const KeyChanges& changes) {
  if (is_sent_whole(copy.space, copy.key, changes)) return false;
  if (!ops.write_changes(copy, changes, nullptr)) return false;
  if (changes.whole || changes.elements.contains(Collection::kExpiryId) ||
      changes.elements.contains(Collection::kRepeatedExpiryId)) {
    write_expiry(copy.to, copy.key);
  }
  return true;
}

}  // namespace

bool KeyChanges::are_all_of(ElementType type) const {
  return std::ranges::all_of(elements, [type](const auto& of) {
    return Collection::is_expiry(of.first) ||
           storage::key_type(Collection::type_of(of.first)) == type;
  });
}

bool is_sent_in_pieces(KeySpace& space, const KeyRef& key) {
  return key.exists && is_dumped_in_pieces(space, key);
}

bool write_commands(KeyCommands& to, const TypeTable& types, KeySpace& space,
                    const object::Key& key, const KeyChanges& changes) {
  const KeyRef ref = space.open(key, KeySpace::Touch::no);
  if (!ref.exists || is_empty_array(space, ref)) {
    to.add({"DEL", key.name});
    return true;
  }
  const TypeOps& type = types.of(ref);
  const ReplicaCopy copy{to, key.name, space, ref};
  const bool large = is_sent_in_pieces(space, ref);
  if (large && changes.details && type.replica.details_visit_all) return false;
  const bool changed = changes.whole || !changes.elements.empty();
  const bool whole = changed && !write_changes(type.replica, copy, changes);
  if (whole && large) return false;
  const size_t bytes_before = to.text.size();
  if (whole) type.replica.write_whole(copy, type.rdb);
  // A replaced root means that a client has written the whole value.
  const bool is_repeated = storage::is_composite(type.tag) && !changes.replaces_root(type.tag);
  if (is_repeated) to.repeated_bytes += to.text.size() - bytes_before;
  if (whole || changes.details) type.replica.write_details(copy);
  return true;
}

}  // namespace quorate::redis
