// These functions say whether a script may call a command. `script` is its EVAL or FCALL, and each
// returns an error or null. Thread: the shard's.
#pragma once

#include "quorate/engine/shard_env.h"
#include "quorate/scripts/lua_state.h"

namespace quorate::redis {

class AclUsers;

// Checks everything about a call except ACLs and keys. `spec` is null for an unknown command.
const char* refusal_of_call(const ShardEnv& env, const Request& script, bool is_read_only,
                            bool has_written, const CommandSpec* spec, Args args);
// Finds the call's keys in the database that the script has selected. A lone node loads those of
// this shard into memory.
const char* load_call_keys(ShardEnv& env, const CommandSpec& spec, Args args, uint16_t shown_db,
                           std::vector<object::Key>& keys);
// Pushes the result of redis.acl_check_cmd().
const char* push_permission(ShardEnv& env, const AclUsers& users, const Request& script,
                            uint16_t shown_db, std::vector<std::string_view>& args, lua_State* lua);

}  // namespace quorate::redis
