// These functions translate what leaves a script: the arguments of its calls, and its outcome.
//
// Thread: that of the interpreter. Source: Redis 7.2 script_lua.c.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "quorate/protocol/resp/reply_writer.h"
#include "quorate/scripts/lua_state.h"

namespace quorate::redis {

// Sets `args` to views of all values on the stack. Returns an error, or null.
const char* read_call_arguments(LuaState& state, lua_State* lua,
                                std::vector<std::string_view>& args);
// Pushes the result of a call that has failed.
void push_call_error(lua_State* lua, std::string_view text);
// Writes the result or the error of a script that has ended. `protocol` is that of redis.setresp().
void write_script_outcome(LuaState& state, const LuaState::Thread& thread, const std::string& name,
                          int protocol, ReplyWriter& reply);

}  // namespace quorate::redis
