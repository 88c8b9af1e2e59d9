// Replies as values of Lua, and values of Lua as replies, by Redis's rules.
//
// Thread: the interpreter's. Source: the documentation "Redis Lua API reference", Data type
// conversion.
#pragma once

#include <cstddef>
#include <lua.hpp>
#include <string_view>

#include "quorate/protocol/resp/reply_writer.h"

namespace quorate::redis {

// Pushes the first reply in `bytes`, which a command here has written, and removes it there. May
// raise an error of Lua.
void push_reply(lua_State* lua, std::string_view& bytes);

// Writes the value at the top of the stack. `resp3`: as the script chose by redis.setresp(). Tables
// can refer to one value many times, so a small heap can hold an enormous reply: if it is beyond
// `limit_bytes`, with 32 bytes added for each value, nothing is written and the result is false.
// REQUIRES: the buffer of `reply` is empty.
bool write_result(lua_State* lua, ReplyWriter& reply, bool resp3, size_t limit_bytes);

}  // namespace quorate::redis
