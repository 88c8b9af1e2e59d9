// CommandTable finds commands by name, and holds the table of data types. The functions after it
// find the keys among a request's arguments.
//
// The table is filled once at startup. After that it is constant, and every thread may read it.
// Pointers to specs stay valid as long as the table.
#pragma once

#include <array>
#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/protocol/table/command.h"
#include "quorate/protocol/table/type_ops.h"

namespace quorate::redis {

class CommandTable {
 public:
  CommandTable();
  CommandTable(const CommandTable&) = delete;
  CommandTable& operator=(const CommandTable&) = delete;

  // Adds a family of commands and their subcommands. `category` is the ACL category of those that
  // name none. REQUIRES: the names are in lower case and not yet in the table.
  void add(const CommandGroup& group, Bits category, ConstList<CommandSpec> specs) {
    for (const CommandSpec& spec : specs) add(group, category, spec);
  }

  // Adds the commands of all data types, and keeps the table of types. REQUIRES: it is called once.
  void add_types(TypeTable types);
  const TypeTable& types() const { return types_; }
  // Lists a module for MODULE LIST, INFO and HELLO, unless it is listed. It must outlive the table.
  void add_module(const ModuleInfo& module);
  const std::vector<const ModuleInfo*>& modules() const { return modules_; }

  // Adds more subcommands to a command that has some.
  void add_to(std::string_view container, Bits category, ConstList<CommandSpec> specs);

  // Finds a command by name, ignoring case, or returns null. It does not allocate.
  const CommandSpec* find(std::string_view name) const;

  static const CommandSpec* find_subcommand(const CommandSpec& container, std::string_view name);

  // Finds a command such as "get" or a subcommand such as "config|get", or returns null.
  const CommandSpec* find_full(std::string_view full_name) const;

  // Finds the command of a request or, if it has subcommands, the one that the second argument
  // names. Returns null if there is no such command or subcommand.
  const CommandSpec* find(Args args) const;

  // Implements rename-command: clients no longer find the command under `name` but under `other`.
  // If `other` is empty or another command's name, the command is disabled. REQUIRES: no request
  // has been served yet.
  void rename(std::string_view name, std::string_view other);
  // Like find(), for a request from a client. If the command was renamed, `name`, the request's
  // first argument, is set to the original name, which other shards and nodes know.
  const CommandSpec* find_for_client(Args args, std::string_view& name) const {
    return renamed_.empty() ? find(args) : find_renamed(args, name);
  }

  // The commands in the order of registration.
  const std::deque<CommandSpec>& commands() const { return commands_; }

  // One more than the highest CommandSpec::id.
  size_t id_count() const { return id_count_; }

 private:
  // The first and last eight bytes of a name, in lower case. With the size, they identify any name
  // of up to 16 bytes.
  struct NameKey {
    uint64_t first = 0;
    uint64_t last = 0;
    uint64_t size = 0;

    bool operator==(const NameKey&) const = default;
  };
  struct Slot {
    NameKey key;
    const CommandSpec* spec = nullptr;
  };

  static NameKey key_of(std::string_view name);
  size_t slot_of(const NameKey& key) const {
    return ((key.first * 0x9E3779B97F4A7C15u) ^ (key.last * 0xC2B2AE3D27D4EB4Fu) ^ key.size) >>
           shift_;
  }
  void add(const CommandGroup& group, Bits category, const CommandSpec& spec);
  const CommandSpec* find_renamed(Args args, std::string_view& name) const;
  void add_subcommands(CommandSpec& container, Bits category, ConstList<CommandSpec> specs);
  void derive(const CommandGroup& group, Bits category, CommandSpec& spec);
  void insert(const CommandSpec& spec);
  void rebuild(unsigned bits);

  TypeTable types_;
  std::vector<const ModuleInfo*> modules_;
  std::deque<CommandSpec> commands_;
  std::map<const CommandSpec*, std::vector<CommandSpec>> subcommands_;
  std::deque<std::string> names_;  // "config|get"
  std::vector<Slot> slots_;        // open addressing, at most a quarter full
  unsigned shift_ = 0;
  size_t id_count_ = 0;
  std::vector<std::pair<std::string, const CommandSpec*>> renamed_;
};

// Positions of keys among a request's arguments.
using KeyIndexes = boost::container::small_vector<size_t, 8>;

struct KeyReference {
  size_t index;
  Bits flags;  // key_flag
};
using KeyReferences = boost::container::small_vector<KeyReference, 8>;

// Appends the keys of a request to `out`. Returns false, and leaves `out` unchanged, if the
// arguments are invalid, for example if a key count is not a number or is too large.
[[nodiscard]] bool find_keys(const CommandSpec& spec, Args args, KeyReferences& out);
[[nodiscard]] bool find_key_indexes(const CommandSpec& spec, Args args, KeyIndexes& out);

// Like find_key_indexes(), with a fast path for commands that have exactly one key.
[[nodiscard]] inline bool keys_of(const CommandSpec& spec, Args args, KeyIndexes& out) {
  if (spec.single_key == 0) return find_key_indexes(spec, args, out);
  if (spec.single_key >= args.size()) return false;
  out.push_back(spec.single_key);
  return true;
}

// Finds an ACL category by its name without the '@', ignoring case.
std::optional<Bits> acl_category_by_name(std::string_view name);

// Compares two names, ignoring the case of ASCII letters.
bool same_name(std::string_view a, std::string_view b);

// Adds all commands and data types. It is defined in commands/all_commands.cc.
void register_all_commands(CommandTable& table);

}  // namespace quorate::redis
