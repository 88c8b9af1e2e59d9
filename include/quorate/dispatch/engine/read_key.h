// Looking a key up for a command that reads it: counted as a hit or a miss, as Redis counts.
//
// Commands that look a key up only to change it use CommandContext::open() and open_as(). Each
// command on a value of one type gets its key from a function here that answers WRONGTYPE if the
// key holds another; then it returns nothing. Thread: the shard's.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/dispatch/engine/command_context.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {

inline coordinator::KeyRef counted(CommandContext& context, const coordinator::KeyRef& key) {
  EngineStatistics& statistics = context.engine.statistics();
  ++(key.exists ? statistics.keyspace_hits : statistics.keyspace_misses);
  return key;
}

// The i-th declared key.
inline coordinator::KeyRef read_key(CommandContext& context, size_t i) {
  return counted(context, context.open(i));
}

// The same for a question about the key, which is no use of it.
inline coordinator::KeyRef examine_key(CommandContext& context, size_t i) {
  using Touch = coordinator::KeySpace::Touch;
  return counted(context, context.space.open(context.keys[i], Touch::no));
}

// Returns the TypeOps of a key. REQUIRES: the key exists.
inline const TypeOps& type_ops_of(const CommandContext& context, const coordinator::KeyRef& key) {
  return context.engine.commands().types().of(key);
}

// Whether the key does not exist or is of that type; else the error is written.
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

// What the string holds: nothing if the key does not exist. May use `scratch`.
inline std::string_view text_of(CommandContext& context, const coordinator::KeyRef& key,
                                std::string& scratch) {
  return key.exists ? context.space.text(key, scratch) : std::string_view();
}

// The i-th declared key as a hash (HashRef), a set, a sorted set or a list; to be
// read, or only to be changed.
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
