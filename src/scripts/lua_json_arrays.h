// These functions add Redis 8's array metatable to Debian's cjson, which cannot tell an empty array
// from an empty object. A table is a marked array if its metatable has the field __is_cjson_array.
//
// They may raise Lua errors. Thread: the interpreter's.
#pragma once

#include <string_view>

struct lua_State;

namespace quorate::redis {

// Whether the table at the top of the stack is a marked array.
bool is_marked_json_array(lua_State* lua);

// Pushes a copy of a valid JSON text in which every array has one more element, so none is empty.
void push_padded_json(lua_State* lua, std::string_view text);
// Removes those elements from the decoded value at the top of the stack, and marks its arrays.
void mark_padded_json_arrays(lua_State* lua);

// `text` is cjson's encoding of the table at the top of the stack. Pushes a copy of it that has []
// for each marked array that is empty.
void push_json_with_empty_arrays(lua_State* lua, std::string_view text);

}  // namespace quorate::redis
