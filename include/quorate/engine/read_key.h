// Helpers with which command handlers look up their keys, check the type, and count keyspace hits
// and misses as Redis does.
//
// The read_* functions count a hit or a miss. The open_* functions, for commands that only change
// the key, do not. A function that returns an optional has written a WRONGTYPE error if the result
// is empty. Thread: the shard's.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/engine/command_context.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {

inline coordinator::KeyRef counted(CommandContext& context, const coordinator::KeyRef& key) {
  context.env.statistics().lookups.count(context.db, key.exists);
  return key;
}

// Looks up the command's i-th key.
inline coordinator::KeyRef read_key(CommandContext& context, size_t i) {
  return counted(context, context.open(i));
}

// Like read_key(), but it does not count as an access for eviction.
inline coordinator::KeyRef examine_key(CommandContext& context, size_t i) {
  using Touch = coordinator::KeySpace::Touch;
  return counted(context, context.space.open(context.keys[i], Touch::no));
}

// Returns the TypeOps of a key. REQUIRES: the key exists.
inline const TypeOps& type_ops_of(const CommandContext& context, const coordinator::KeyRef& key) {
  return context.env.commands().types().of(key);
}

// Returns true if the key does not exist or has that type. Otherwise it writes a WRONGTYPE error.
inline bool is_of(CommandContext& context, const coordinator::KeyRef& key,
                  storage::ElementType type) {
  if (!key.exists || key.type() == type) [[likely]]
    return true;
  context.reply.error("WRONGTYPE Operation against a key holding the wrong kind of value");
  return false;
}

inline std::optional<coordinator::KeyRef> read_string(CommandContext& context, size_t i) {
  const coordinator::KeyRef key = read_key(context, i);
  return is_of(context, key, storage::ElementType::string) ? std::optional(key) : std::nullopt;
}

inline std::optional<coordinator::KeyRef> open_string(CommandContext& context, size_t i) {
  const coordinator::KeyRef key = context.open(i);
  return is_of(context, key, storage::ElementType::string) ? std::optional(key) : std::nullopt;
}

// Returns the string, which is empty if the key does not exist. The result may view `scratch`.
inline std::string_view text_of(CommandContext& context, const coordinator::KeyRef& key,
                                std::string& scratch) {
  return key.exists ? context.space.text(key, scratch) : std::string_view();
}

// These return a key as a typed reference, such as HashRef.
template <class Ref>
std::optional<Ref> ref_to(CommandContext& context, const coordinator::KeyRef& key) {
  if (!is_of(context, key, Ref::kType)) return std::nullopt;
  return Ref(context.space, key);
}
template <class Ref>
std::optional<Ref> read_as(CommandContext& context, size_t i = 0) {
  return ref_to<Ref>(context, read_key(context, i));
}
template <class Ref>
std::optional<Ref> open_as(CommandContext& context, size_t i = 0) {
  return ref_to<Ref>(context, context.open(i));
}

}  // namespace quorate::redis
