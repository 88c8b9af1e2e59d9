#include "session/scripting/script_checks.h"

#include "quorate/acl/acl_users.h"
#include "quorate/dispatch/routing/request_checks.h"

namespace quorate::redis {

const char* load_call_keys(ShardEnv& env, const CommandSpec& spec, Args args, uint16_t shown_db,
                           std::vector<object::Key>& keys) {
  const uint16_t db = env.databases().stored(shown_db);
  keys.clear();
  // There are no keys if the arguments are malformed. The handler replies with that error.
  KeyIndexes indexes;
  (void)keys_of(spec, args, indexes);
  for (size_t i = 0; i < indexes.size(); ++i) {
    const object::Key key = env.key_at(spec, args, indexes, i, db);
    const bool here = !env.clustered() && env.store().shape().owns(key.slot);
    if (here && !env.store().load_blocking(key)) return "ERR a key could not be read from disk";
    keys.push_back(key);
  }
  return nullptr;
}

const char* push_permission(ShardEnv& env, const AclUsers& users, const Request& script,
                            uint16_t shown_db, std::vector<std::string_view>& args,
                            lua_State* lua) {
  const CommandSpec* const spec = env.commands().find_for_client(args, args[0]);
  if (spec == nullptr) return "ERR Invalid command passed to redis.acl_check_cmd()";
  const auto user = users.find(script.restricted_as);
  const bool restricted = script.restricted_as != 0;
  const SelectedDatabase db = database_for_acl(env, shown_db);
  lua_pushboolean(lua, !restricted || (user != nullptr && !user->denial(*spec, args, db)) ? 1 : 0);
  return nullptr;
}

const char* refusal_of_call(const ShardEnv& env, const Request& script, bool is_read_only,
                            bool has_written, const CommandSpec* spec, Args args) {
  if (spec == nullptr) return "ERR Unknown Redis command called from script";
  if (!spec->arity_fits(args.size()) || spec->handler == nullptr) {
    return "ERR Wrong number of args calling Redis command from script";
  }
  if (spec->has(command_flag::kNoScript | command_flag::kProtected)) {
    return "ERR This Redis command is not allowed from script";
  }
  if (is_read_only && spec->has(command_flag::kWrite | command_flag::kMayReplicate)) {
    return "ERR Write commands are not allowed from read-only scripts.";
  }
  // Once a script has written, only a read-only role refuses its further writes. As in Redis, the
  // loss of a replica does not fail a script between two of its writes.
  if (has_written && !env.role().is_read_only()) return nullptr;
  const std::string_view forbidden = env.role().refusal_of(*spec);
  return forbidden.empty() || script.by_internal_client ? nullptr : forbidden.data();
}

}  // namespace quorate::redis
