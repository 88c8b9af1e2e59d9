// CommandCode identifies the few commands that need special treatment outside of their handlers.
//
// A property that a whole class of commands shares is a flag or an option instead (command.h).
// CommandTable sets CommandSpec::code from the command's original name, so renaming a command does
// not change it. Codes are never stored or sent. Thread: any.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

namespace quorate::redis {

enum class CommandCode : uint8_t {
  other,
  acl_setuser,
  auth,
  blmovem,
  brpop,
  client,
  client_caching,
  client_reply,
  client_tracking,
  cluster,
  cluster_setslot,
  clusterscan,
  config_set,
  discard,
  dyn_dump,
  dyn_exec,
  dyn_guest,
  dyn_relocate,
  dyn_unmoved,
  dyn_remove,
  dyn_restore,
  dyn_version,
  echo,
  exec,
  flushall,
  flushdb,
  ft_aliasupdate,
  ft_cursor_del,
  ft_drop,
  ft_idempotent_form,  // FT._CREATEIFNX, FT._DROPIFX and the like
  function_kill,
  hello,
  increx,
  migrate,
  mset,
  multi,
  ping,
  psubscribe,
  publish,
  punsubscribe,
  quit,
  replconf,
  replicaof,
  reset,
  select,
  slaveof,
  sort,
  sort_ro,
  spublish,
  ssubscribe,
  subscribe,
  sunsubscribe,
  swapdb,
  time,
  unsubscribe,
  unwatch,
  wait,
  watch,
  zadd,
};

struct CodedCommand {
  std::string_view full_name;
  CommandCode code;
};

// Returns all commands whose code is not `other`.
std::span<const CodedCommand> coded_commands();
CommandCode command_code_of(std::string_view full_name);

}  // namespace quorate::redis
