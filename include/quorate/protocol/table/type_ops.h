// TypeOps describes one data type to the code that handles keys of any type: TYPE, OBJECT, WATCH,
// DUMP and RESTORE, RDB files, Redis replicas, --import and --compare.
//
// Each folder of types/ defines one constant TypeOps, and types/all_types.cc lists them. Modules
// below types/ get that list from CommandTable::types(). A type's own commands, such as GET and
// HGET, use its typed reference directly and never call through TypeOps.
//
// No field here or in RdbOps, ReplicaOps and ImportOps has a default, so a definition that omits
// one does not compile: functions are references, and a missing initializer is an error (-Werror).
//
// REQUIRES, of every function that takes a KeyRef: the key exists and has this type, unless its
// comment says otherwise. Thread: the constants are read by all; functions run on the key's shard.
#pragma once

#include <cstdint>
#include <string_view>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/protocol/table/command.h"

namespace quorate::redis {

struct ImportOps;   // psync/remote/import_ops.h
struct RdbOps;      // rdb/rdb_ops.h
struct ReplicaOps;  // psync/master/replica_ops.h

// The commands of a type that COMMAND DOCS lists under one group and that share an ACL category.
struct CommandFamily {  // NOLINT(cppcoreguidelines-pro-type-member-init): no defaults
  CommandGroup group;
  Bits acl_category;
  ConstList<CommandSpec> (&specs)();
};

// What the blocking commands of a type do with the element that they have waited for.
enum class BlockingKind : uint8_t {
  none,  // The type has no blocking commands.
  pop,   // They remove it, so one element wakes one client (BLPOP, BZPOPMIN).
  read,  // They leave it, so one element wakes all clients (XREAD).
};

// The Redis module that provides a type or commands. Clients check its name and version before they
// use it.
struct ModuleInfo {
  std::string_view name;
  int64_t version = 0;
};

struct TypeOps {
  // The first byte of the ids of the type's elements. It is stored on disk and sent to peers.
  storage::ElementType tag;
  // The reply to TYPE.
  std::string_view name;
  // Null for a type that is built into Redis.
  const ModuleInfo* module;
  // The letter that enables the type's events in notify-keyspace-events.
  char event_class;
  // Returns the keyspace event, if any, for another region's change, of which the command is not
  // known. The key has the change, which has written or removed the element `id`. An empty `id`
  // stands for any number of elements.
  std::string_view (&merge_event)(coordinator::KeySpace&, const coordinator::KeyRef&,
                                  std::string_view id, bool removed);
  ConstList<CommandFamily> commands;
  BlockingKind blocking;
  // Whether commands address elements by position and not by name. Changes to such a type are not
  // idempotent, so a Redis replica must receive each of them exactly once.
  bool ordered;
  // Returns the reply to OBJECT ENCODING: the encoding that Redis would choose with its default
  // limits.
  std::string_view (&object_encoding)(coordinator::KeySpace&, const coordinator::KeyRef&);
  // Returns a number that changes whenever a WATCH of the key must fail.
  uint64_t (&watch_version)(coordinator::KeySpace&, const coordinator::KeyRef&);
  const RdbOps& rdb;
  const ReplicaOps& replica;
  const ImportOps& import;
};

// The watch_version of a type for which every change counts.
inline uint64_t version_of_whole_key(coordinator::KeySpace& space, const coordinator::KeyRef& key) {
  return space.version(key);
}

// A view of all data types. The only instance is all_types() (types/all_types.h).
class TypeTable {
 public:
  constexpr TypeTable() = default;
  // REQUIRES: the string type comes first, and the array outlives the table.
  explicit constexpr TypeTable(ConstList<const TypeOps*> types) : types_(types) {}

  const TypeOps* const* begin() const { return types_.begin(); }
  const TypeOps* const* end() const { return types_.end(); }

  // The tags that belong to no type of their own, `piece` and `expiry`, count as strings.
  const TypeOps& of(storage::ElementType tag) const {
    for (const TypeOps* const type : types_) {
      if (type->tag == tag) return *type;
    }
    return *types_[0];
  }
  // REQUIRES: the key exists.
  const TypeOps& of(const coordinator::KeyRef& key) const { return of(key.type()); }

  // Returns the first type that satisfies the predicate, or null.
  template <class Predicate>
  const TypeOps* find(const Predicate& matches) const {
    for (const TypeOps* const type : types_) {
      if (matches(*type)) return type;
    }
    return nullptr;
  }

 private:
  ConstList<const TypeOps*> types_;
};

}  // namespace quorate::redis
