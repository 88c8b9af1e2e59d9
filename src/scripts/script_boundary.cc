#include "quorate/scripts/script_boundary.h"

#include "quorate/object/score.h"
#include "quorate/scripts/lua_values.h"

#include "scripts/lua_libraries.h"

namespace quorate::redis {
namespace {

// Replaces the number at that stack index by its text, formatted as in Redis.
void spell_number(lua_State* lua, int at) {
  char text[object::kDoubleBytesMax];
  lua_pushlstring(lua, text, object::format_double(lua_tonumber(lua, at), text));
  lua_replace(lua, at);
}

}  // namespace

const char* read_call_arguments(LuaState& state, lua_State* lua,
                                std::vector<std::string_view>& args) {
  if (lua_gettop(lua) == 0) {
    return "ERR Please specify at least one argument for this redis lib call";
  }
  args.clear();
  size_t bytes = 0;
  for (int i = 1; i <= lua_gettop(lua); ++i) {
    if (lua_type(lua, i) == LUA_TNUMBER) spell_number(lua, i);
    if (lua_type(lua, i) != LUA_TSTRING) {
      return "ERR Lua redis lib command arguments must be strings or integers";
    }
    args.push_back(lua_text(lua, i));
    bytes += args.back().size();
  }
  // One string can be passed thousands of times.
  if (bytes <= state.heap().limit_bytes()) return nullptr;
  return "ERR the arguments of the command exceed the script's memory limit";
}

void push_call_error(lua_State* lua, std::string_view text) { push_field(lua, "err", text); }

void write_script_outcome(LuaState& state, const LuaState::Thread& thread, const std::string& name,
                          int protocol, ReplyWriter& reply) {
  lua_State* const lua = thread.lua;
  const size_t limit_bytes = state.heap().limit_bytes();
  if (thread.status == 0 && write_result(lua, reply, protocol == 3, limit_bytes)) return;
  if (thread.status == 0 || thread.status == LUA_ERRMEM) {
    return reply.error(std::string("ERR the script's ") +
                       (thread.status == 0 ? "reply" : "memory") + " exceeds the limit of " +
                       std::to_string(limit_bytes >> 20) + " MiB");
  }
  if (!lua_istable(lua, -1)) {
    return reply.error("ERR Error running script " + name + ", " + std::string(lua_text(lua, -1)));
  }
  // The fields are read without the table's metatable, because nothing would catch its errors here.
  const int table = lua_gettop(lua);
  for (const char* const field : {"err", "source", "line"}) {
    lua_pushstring(lua, field);
    lua_rawget(lua, table);
  }
  std::string text(lua_isstring(lua, -3) != 0 ? lua_text(lua, -3) : "ERR unknown error");
  if (lua_isnumber(lua, -1) != 0) {
    text += " script: " + name + ", on " + std::string(lua_text(lua, -2)) + ":" +
            std::string(lua_text(lua, -1)) + ".";
  }
  reply.error(text);
}

}  // namespace quorate::redis
