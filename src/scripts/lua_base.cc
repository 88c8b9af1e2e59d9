// This file replaces some of Lua's standard functions. load() and loadstring() accept only source
// text. pcall() returns the message of a redis.call() error instead of the error table. Each
// interpreter has its own random number generator.
#include <cmath>
#include <random>
#include <utility>

#include "scripts/lua_libraries.h"

namespace quorate::redis {
namespace {

// ---- loading

// The input of lua_load().
struct Source {
  std::string_view text = {};
  bool from_reader = false;  // If true, the reader function at stack index 1 supplies the text.
  bool begun = false;
};

// Returns all text that the reader function supplies. The text stays on the Lua stack.
std::string_view read_code(lua_State* lua) {
  LuaText code(lua);
  while (code.view().size() <= kCodeBytesMax) {
    lua_pushvalue(lua, 1);
    lua_call(lua, 0, 1);
    if (lua_isnil(lua, -1)) break;
    if (lua_isstring(lua, -1) == 0) luaL_error(lua, "reader function must return a string");
    const std::string_view piece = lua_text(lua, -1);
    if (piece.empty()) break;
    code.append(piece);
    lua_pop(lua, 1);
  }
  return code.view();
}

// lua_load() peeks at the first byte before it starts the parser, and the whole text is read at
// that point. So no script code runs, and can start the garbage collector, during parsing
// (CVE-2025-49844).
const char* read_piece(lua_State* lua, void* of, size_t* size) {
  Source& source = *static_cast<Source*>(of);
  if (!std::exchange(source.begun, true)) {
    if (source.from_reader) source.text = read_code(lua);
    if (source.text.size() > kCodeBytesMax) luaL_error(lua, "the code is longer than 128 MiB");
    // Lua does not verify precompiled bytecode, so it could do anything. A leading space makes Lua
    // treat it as source text, which fails to parse.
    if (source.text.starts_with(LUA_SIGNATURE[0])) {
      *size = 1;
      return " ";
    }
  }
  *size = source.text.size();
  return std::exchange(source.text, {}).data();
}

// Returns the compiled function to Lua, or nil and the error.
int loaded(lua_State* lua, int status) {
  if (status == 0) return 1;
  lua_pushnil(lua);
  lua_insert(lua, -2);
  return 2;
}

int load(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TFUNCTION);
  const char* const name = luaL_optstring(lua, 2, "=(load)");
  lua_settop(lua, 2);
  Source source{.from_reader = true};
  return loaded(lua, lua_load(lua, &read_piece, &source, name));
}

int loadstring(lua_State* lua) {
  const char* const text = luaL_checkstring(lua, 1);
  return loaded(lua, load_text(lua, lua_text(lua, 1), luaL_optstring(lua, 2, text)));
}

// ---- protected calls

int protected_call(lua_State* lua) {
  luaL_checkany(lua, 1);
  const bool good = lua_pcall(lua, lua_gettop(lua) - 1, LUA_MULTRET, 0) == 0;
  if (!good && lua_istable(lua, -1)) {
    lua_getfield(lua, -1, "err");
    lua_remove(lua, lua_isnil(lua, -1) ? -1 : -2);
  }
  lua_pushboolean(lua, good ? 1 : 0);
  lua_insert(lua, 1);
  return lua_gettop(lua);
}

// Calls the message handler of xpcall(), unless the script is being terminated: no hook could
// interrupt the handler then.
int handle(lua_State* lua) {
  if (lua_gethookmask(lua) == kEndsAnyway) return 1;
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_insert(lua, 1);
  lua_call(lua, 1, 1);
  return 1;
}

int protected_call_with_handler(lua_State* lua) {
  luaL_checkany(lua, 2);
  lua_settop(lua, 2);
  lua_pushcclosure(lua, &handle, 1);
  lua_insert(lua, 1);
  const bool good = lua_pcall(lua, 0, LUA_MULTRET, 1) == 0;
  lua_pushboolean(lua, good ? 1 : 0);
  lua_replace(lua, 1);
  return lua_gettop(lua);
}

// ---- random numbers

// This is lrand48() of POSIX, so that a seed gives the same numbers as in Redis.
using Generator = std::linear_congruential_engine<uint64_t, 0x5DEECE66D, 0xB, uint64_t{1} << 48>;

Generator& generator(lua_State* lua) {
  return *static_cast<Generator*>(lua_touserdata(lua, lua_upvalueindex(1)));
}

int draw(lua_State* lua) {
  const double drawn = static_cast<double>((generator(lua)() >> 17) % INT32_MAX) / INT32_MAX;
  const int arguments = lua_gettop(lua);
  if (arguments == 0) {
    lua_pushnumber(lua, drawn);
    return 1;
  }
  if (arguments > 2) return luaL_error(lua, "wrong number of arguments");
  const double lowest = arguments == 1 ? 1 : std::trunc(luaL_checknumber(lua, 1));
  const double highest = std::trunc(luaL_checknumber(lua, arguments));
  luaL_argcheck(lua, lowest <= highest, arguments, "interval is empty");
  lua_pushnumber(lua, std::floor(drawn * (highest - lowest + 1)) + lowest);
  return 1;
}

int seed_generator(lua_State* lua) {
  generator(lua).seed(uint64_t{static_cast<uint32_t>(luaL_checkinteger(lua, 1))} << 16 | 0x330E);
  return 0;
}

}  // namespace

int load_text(lua_State* lua, std::string_view text, const char* name) {
  Source source{.text = text};
  return lua_load(lua, &read_piece, &source, name);
}

void replace_base(lua_State* lua, uint64_t seed) {
  constexpr luaL_Reg kFunctions[] = {{"load", &load},
                                     {"loadstring", &loadstring},
                                     {"pcall", &protected_call},
                                     {"xpcall", &protected_call_with_handler}};
  for (const luaL_Reg& function : kFunctions) lua_register(lua, function.name, function.func);
  lua_getglobal(lua, "math");
  new (lua_newuserdata(lua, sizeof(Generator))) Generator(seed);
  lua_pushvalue(lua, -1);
  lua_pushcclosure(lua, &draw, 1);
  lua_setfield(lua, -3, "random");
  lua_pushcclosure(lua, &seed_generator, 1);
  lua_setfield(lua, -2, "randomseed");
  lua_pop(lua, 1);
}

}  // namespace quorate::redis
