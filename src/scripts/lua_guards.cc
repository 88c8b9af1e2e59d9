// This file wraps functions of Lua and bitop in checks. Without them, certain arguments would crash
// the server, keep it busy for minutes, or change what other scripts see (docs/using/scripts.md,
// "The sandbox").
#include <bit>
#include <cstdint>
#include <new>
#include <string_view>

#include "quorate/scripts/lua_heap.h"

#include "scripts/lua_libraries.h"

namespace quorate::redis {
namespace {

// Runs the original function, which is an upvalue, in the caller's frame, so that its errors name
// the function and the line of the script.
int run_original(lua_State* lua, int upvalue = 1) {
  return lua_tocfunction(lua, lua_upvalueindex(upvalue))(lua);
}

// ---- base library and bitop

// Lua's own unpack() counts the results in an int, which can overflow (CVE-2025-46817).
int guard_unpack(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  const int64_t first = luaL_optint(lua, 2, 1);
  const int64_t last =
      lua_isnoneornil(lua, 3) ? static_cast<int>(lua_objlen(lua, 1)) : luaL_checkint(lua, 3);
  if (first > last) return 0;
  const int64_t count = last - first + 1;
  if (count > LUAI_MAXCSTACK || lua_checkstack(lua, static_cast<int>(count)) == 0) {
    return luaL_error(lua, "too many results to unpack");
  }
  for (int64_t i = first; i <= last; ++i) lua_rawgeti(lua, 1, static_cast<int>(i));
  return static_cast<int>(count);
}

// All scripts of a shard share the collector, and the memory limit relies on it. Options that would
// stop or tune it return what they always do, and have no effect.
int guard_collector(lua_State* lua) {
  const std::string_view option = luaL_optstring(lua, 1, "collect");
  const bool tunes = option == "setpause" || option == "setstepmul";
  if (!tunes && option != "stop") return run_original(lua);
  lua_pushinteger(lua, !tunes ? 0 : option == "setpause" ? LUAI_GCPAUSE : LUAI_GCMUL);
  return 1;
}

// bitop negates a negative number of digits, which fails for the lowest int (CVE-2024-31449).
int guard_tohex(lua_State* lua) {
  constexpr double kToLowBits = 6755399441055744.0;  // 2^52 + 2^51: how bitop rounds to 32 bits
  const auto digits =
      static_cast<int32_t>(std::bit_cast<uint64_t>(lua_tonumber(lua, 2) + kToLowBits));
  if (digits == INT32_MIN) {
    lua_pushinteger(lua, INT32_MIN + 1);
    lua_replace(lua, 2);
  }
  return run_original(lua);
}

// ---- tables

// A table with 31 entries can have the length 2^30, and a position can lie far before the first
// element. No real array has more elements than a fraction of the heap's bytes.
void check_span(lua_State* lua, int64_t first) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  const int64_t span = static_cast<int64_t>(lua_objlen(lua, 1)) - first;
  const auto most = static_cast<int64_t>(LuaHeap::of(lua).bytes() / 4);
  luaL_argcheck(lua, span <= most, 1, "too many absent elements");
}

int guard_span(lua_State* lua) {
  check_span(lua, 1);
  return run_original(lua);
}

// table.insert ignores __newindex, which protects the libraries and the globals.
int guard_insert(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  if (lua_getmetatable(lua, 1) != 0) {
    lua_getfield(lua, LUA_REGISTRYINDEX, kReadonlyTables);
    lua_pushvalue(lua, 1);
    lua_rawget(lua, -2);
    if (!lua_isnil(lua, -1)) return luaL_error(lua, "Attempt to modify a readonly table");
    lua_pop(lua, 3);
  }
  if (lua_gettop(lua) == 3) check_span(lua, luaL_checkint(lua, 2));
  return run_original(lua);
}

int less_with_work(lua_State* lua) {
  static_cast<LuaWork*>(lua_touserdata(lua, lua_upvalueindex(1)))->add(1);
  lua_pushboolean(lua, lua_lessthan(lua, 1, 2));
  return 1;
}

// A sort without a comparison function runs no hook, so a large one gets a function that polls.
int guard_sort(lua_State* lua) {
  constexpr size_t kUninterruptedElementsMax = 20'000;
  check_span(lua, 1);
  if (lua_isnoneornil(lua, 2) && lua_objlen(lua, 1) > kUninterruptedElementsMax) {
    lua_settop(lua, 1);
    new (lua_newuserdata(lua, sizeof(LuaWork))) LuaWork(lua);
    lua_pushcclosure(lua, &less_with_work, 1);
  }
  return run_original(lua);
}

// ---- coroutines

// Lua grows the stack of the coroutine for its arguments outside any protected call of that
// coroutine, where a refused allocation would end the process.
void reserve_arguments(lua_State* lua, lua_State* coroutine) {
  if (coroutine == nullptr) return;
  LuaHeap& heap = LuaHeap::of(lua);
  heap.require(lua, 0);
  const bool enforced = heap.set_enforced(false);
  lua_checkstack(coroutine, lua_gettop(lua));
  heap.set_enforced(enforced);
}

int guard_resume(lua_State* lua) {
  reserve_arguments(lua, lua_tothread(lua, 1));
  return run_original(lua);
}

// Each coroutine counts its instructions from zero, so short ones never reach the hook.
int guard_create(lua_State* lua) {
  poll_server(lua);
  return run_original(lua);
}

// The upvalues are the coroutine, at the index where Lua's function expects it, and that function.
int resume_wrapped(lua_State* lua) {
  reserve_arguments(lua, lua_tothread(lua, lua_upvalueindex(1)));
  return run_original(lua, 2);
}

int guard_wrap(lua_State* lua) {
  guard_create(lua);
  lua_getupvalue(lua, -1, 1);
  lua_insert(lua, -2);
  lua_pushcclosure(lua, &resume_wrapped, 2);
  return 1;
}

struct LuaGuard {
  const char* library;
  const char* name;
  lua_CFunction function;
};
constexpr LuaGuard kLuaGuards[] = {
    {"_G", "unpack", &guard_unpack},        {"_G", "collectgarbage", &guard_collector},
    {"bit", "tohex", &guard_tohex},         {"table", "insert", &guard_insert},
    {"table", "remove", &guard_span},       {"table", "foreachi", &guard_span},
    {"table", "sort", &guard_sort},         {"coroutine", "create", &guard_create},
    {"coroutine", "resume", &guard_resume}, {"coroutine", "wrap", &guard_wrap}};

// Lua creates these strings outside any protected call. Keeping them interned means that this does
// not allocate.
constexpr const char* kUnprotectedMessages[] = {"C stack overflow", "error in error handling",
                                                "cannot resume non-suspended coroutine"};

}  // namespace

void install_guards(lua_State* lua) {
  for (const LuaGuard& guard : kLuaGuards) {
    lua_getglobal(lua, guard.library);
    lua_getfield(lua, -1, guard.name);
    lua_pushcclosure(lua, guard.function, 1);
    lua_setfield(lua, -2, guard.name);
    lua_pop(lua, 1);
  }
  for (const char* const message : kUnprotectedMessages) {
    lua_pushboolean(lua, 1);
    lua_setfield(lua, LUA_REGISTRYINDEX, message);
  }
}

}  // namespace quorate::redis
