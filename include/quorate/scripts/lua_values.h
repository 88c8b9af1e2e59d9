// These functions convert RESP replies to Lua values and back, by Redis's rules.
//
// Thread: the interpreter's. Source: the documentation "Redis Lua API reference", Data type
// conversion.
#pragma once

#include <cstddef>
#include <lua.hpp>
#include <string_view>

#include "quorate/protocol/resp/reply_writer.h"

namespace quorate::redis {

// Pushes the first reply in `bytes` as a Lua value, and removes it from `bytes`. The reply must
// have been written by one of Quorate's commands. May raise a Lua error.
void push_reply(lua_State* lua, std::string_view& bytes);

// Writes the value at the top of the stack as a reply. `resp3` is the script's choice by
// redis.setresp(). Tables can refer to one value many times, so a small heap can produce an
// enormous reply. If the reply, plus 32 bytes for each value, exceeds `limit_bytes`, nothing is
// written and the result is false.
// REQUIRES: the buffer of `reply` is empty.
bool write_result(lua_State* lua, ReplyWriter& reply, bool resp3, size_t limit_bytes);

}  // namespace quorate::redis
