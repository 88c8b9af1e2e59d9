#include "quorate/psync/master/replica_ops.h"

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/rdb/dump_payload.h"

namespace quorate::redis {

void write_restore(const ReplicaCopy& copy, const RdbOps& rdb) {
  RdbOutput output;
  output.encoding(rdb.rdb9_encoding);
  rdb.write(output, copy.space, copy.key, rdb.rdb9_encoding);
  const std::string payload = seal_payload(output.take());
  copy.to.add(
      {"RESTORE", copy.name, std::to_string(copy.key.expiry_ms()), payload, "REPLACE", "ABSTTL"});
}

void ElementCommand::add(std::initializer_list<std::string_view> arguments) {
  // Redis accepts more, but it serves no other client while it runs the command.
  constexpr size_t kArgumentsMax = 512;
  arguments_.insert(arguments_.end(), arguments);
  if (arguments_.size() > kArgumentsMax) flush();
}

void ElementCommand::flush() {
  if (arguments_.size() == 2) return;
  to_.add(arguments_);
  arguments_.resize(2);
}

void write_named_changes(const NamedCommands& commands, const ReplicaCopy& copy,
                         const KeyChanges& changes) {
  ElementCommand put(copy.to, commands.put, copy.name);
  ElementCommand remove(copy.to, commands.remove, copy.name);
  for (const auto& [id, had] : changes.elements) {
    if (storage::Collection::is_expiry(id)) continue;
    const std::string_view name = std::string_view(id).substr(1);
    if (const auto state = copy.space.element(copy.key, id)) {
      commands.add_element(put, copy, name, *state);
    } else {
      remove.add({name});
    }
  }
}

// Elements with the same hash stay in one piece.
bool write_named_piece(const NamedCommands& commands, const ReplicaCopy& copy,
                       TransferCursor& cursor, size_t bytes) {
  const storage::Collection& elements = copy.space.elements(copy.key);
  KeyChanges piece;
  size_t weight = 0;
  const uint64_t from = cursor.name_hash;
  const bool last = elements.tree().scan(from, [&](uint64_t hash, const auto& element) {
    if (std::exchange(cursor.name_hash, hash) != hash && weight >= bytes) return false;
    weight += kSentElementWeight + element.id.size() + element.state.payload.size();
    if (elements.is_shown(element)) piece.elements.emplace(element.id, false);
    return true;
  });
  write_named_changes(commands, copy, piece);
  return last;
}

}  // namespace quorate::redis
