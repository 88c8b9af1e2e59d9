#include "quorate/psync/master/key_commands.h"

#include <algorithm>
#include <initializer_list>
#include <span>
#include <vector>

#include "quorate/coordinator/values/hash_ref.h"
#include "quorate/coordinator/values/stream_ref.h"
#include "quorate/object/score.h"
#include "quorate/protocol/resp/command_text.h"
#include "quorate/rdb/dump_payload.h"
#include "quorate/rdb/rdb_keys.h"

#include "psync/master/list_replication.h"
#include "psync/master/stream_replication.h"

namespace quorate::redis {
namespace {

using coordinator::HashRef;
using coordinator::KeyRef;
using coordinator::KeySpace;
using storage::Collection;
using storage::ElementType;

// Of a command's elements; Redis takes more, but answers nobody meanwhile.
constexpr size_t kElementsMax = 512;

// A command that names any number of elements, as several if they are many.
class ElementCommand {
 public:
  ElementCommand(KeyCommands& to, std::string_view name, std::string_view key)
      : to_(to), words_{name, key} {}
  ~ElementCommand() { end(); }
  ElementCommand(const ElementCommand&) = delete;
  ElementCommand& operator=(const ElementCommand&) = delete;

  // What the words view lasts as long as this.
  void add(std::initializer_list<std::string_view> words) {
    words_.insert(words_.end(), words);
    if (words_.size() > kElementsMax) end();
  }

 private:
  void end() {
    if (words_.size() == 2) return;
    to_.add(words_);
    words_.resize(2);
  }

  KeyCommands& to_;
  std::vector<std::string_view> words_;
};

void write_field_expiry(KeyCommands& to, std::string_view key, std::string_view field,
                        uint64_t expiry_ms) {
  to.add_newer({"HPEXPIREAT", key, std::to_string(expiry_ms), "FIELDS", "1", field});
}

void write_details(KeyCommands& to, KeySpace& space, const KeyRef& key) {
  if (key.type() == ElementType::stream) return write_stream_details(to, space, key);
  if (key.type() != ElementType::hash) return;
  HashRef(space, key).visit([&](std::string_view field, std::string_view, uint64_t expiry_ms) {
    if (expiry_ms != 0) write_field_expiry(to, key.key.name, field, expiry_ms);
    return true;
  });
}

void write_whole(KeyCommands& to, KeySpace& space, const KeyRef& key) {
  std::string scratch;
  if (key.type() == ElementType::string && key.expiry_ms() == 0) {
    return to.add({"SET", key.key.name, space.text(key, scratch)});
  }
  RdbOutput output;
  const RdbEncoding encoding = early_encoding(encoding_of(space, key));
  output.encoding(encoding);
  write_value(output, space, key, encoding);
  const std::string payload = seal_payload(output.take());
  to.add({"RESTORE", key.key.name, std::to_string(key.expiry_ms()), payload, "REPLACE", "ABSTTL"});
  write_details(to, space, key);
}

void write_expiry(KeyCommands& to, const KeyRef& key) {
  if (key.expiry_ms() == 0) return to.add({"PERSIST", key.key.name});
  to.add({"PEXPIREAT", key.key.name, std::to_string(key.expiry_ms())});
}

// Whether that takes less than what has changed, or is all that can be done.
bool is_sent_whole(KeySpace& space, const KeyRef& key, const KeyChanges& changes) {
  constexpr size_t kSmall = 16;
  if (changes.whole || !changes.are_all_of(key.type())) return true;
  const size_t size = space.size(key);
  return size <= std::max(changes.elements.size(), kSmall) || space.elements(key).shadows() != 0;
}

// False: nothing is written, and the key must be sent as a whole.
bool write_changes(KeyCommands& to, KeySpace& space, const KeyRef& key, const KeyChanges& changes) {
  const std::string_view name = key.key.name;
  if (is_sent_whole(space, key, changes)) return false;
  if (key.type() == ElementType::list) {
    write_list_changes(to, name, space, key, changes);
  } else if (key.type() == ElementType::stream) {
    if (!write_stream_changes(to, name, space, key, changes)) return false;
  } else {
    write_named_changes(to, name, space, key, changes);
  }
  if (changes.elements.contains(Collection::kExpiryId)) write_expiry(to, key);
  return true;
}

}  // namespace

bool KeyChanges::are_all_of(ElementType type) const {
  return std::ranges::all_of(elements, [type](const auto& of) {
    return of.first == Collection::kExpiryId || Collection::type_of(of.first) == type;
  });
}

bool is_sent_in_pieces(KeySpace& space, const KeyRef& key) {
  if (!key.exists || key.type() == ElementType::string) return false;
  const Collection* const elements = key.entry->collection();
  return elements != nullptr && space.store().is_large(*elements);
}

void write_named_changes(KeyCommands& to, std::string_view name, KeySpace& space, const KeyRef& key,
                         const KeyChanges& changes) {
  const ElementType type = key.type();
  const bool hash = type == ElementType::hash, sorted = type == ElementType::sorted_set;
  std::vector<std::string> values;  // that the command views
  values.reserve(changes.elements.size());
  ElementCommand put(to, hash ? "HSET" : sorted ? "ZADD" : "SADD", name);
  ElementCommand remove(to, hash ? "HDEL" : sorted ? "ZREM" : "SREM", name);
  for (const auto& [id, had] : changes.elements) {
    if (id == Collection::kExpiryId) continue;
    const std::string_view element = std::string_view(id).substr(1);
    const auto state = space.element(key, id);
    if (!state) {
      remove.add({element});
    } else if (type == ElementType::set) {
      put.add({element});
    } else if (sorted) {
      char digits[object::kDoubleBytesMax];
      const double score = storage::score_of(*state, space.actors());
      values.emplace_back(digits, object::format_double(score, digits));
      put.add({values.back(), element});
    } else {
      std::string scratch;
      values.emplace_back(space.text(*state, scratch));
      put.add({element, values.back()});
      if (state->expiry_ms != 0) write_field_expiry(to, name, element, state->expiry_ms);
    }
  }
}

bool write_commands(KeyCommands& to, KeySpace& space, const object::Key& key,
                    const KeyChanges& changes) {
  const KeyRef ref = space.open(key, KeySpace::Touch::no);
  if (!ref.exists) {
    to.add({"DEL", key.name});
    return true;
  }
  const bool large = is_sent_in_pieces(space, ref);
  // Finding the fields that expire takes a walk over all of them.
  if (large && changes.details && ref.type() == ElementType::hash) return false;
  if ((changes.whole || !changes.elements.empty()) && !write_changes(to, space, ref, changes)) {
    if (!large) write_whole(to, space, ref);
    return !large;
  }
  if (changes.details) write_details(to, space, ref);
  return true;
}

}  // namespace quorate::redis
