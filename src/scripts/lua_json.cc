// The cjson library of scripts is Debian's lua-cjson, wrapped in size checks.
//
// cjson counts bytes in an int. If there are too many, it overruns its buffer or ends the process
// (CVE-2022-24834). Its buffers lie outside Lua's heap, and leak if Lua's allocator refuses a
// request. So the size of a result is estimated first, and cjson then runs without the memory
// limit.
#include <algorithm>
#include <cstdint>

#include "quorate/scripts/lua_heap.h"

#include "scripts/lua_json_arrays.h"
#include "scripts/lua_libraries.h"

extern "C" {
#include <lua-cjson.h>
}

namespace quorate::redis {
namespace {

constexpr uint64_t kJsonBytesMax = 1u << 30;
constexpr uint64_t kEscapedBytes = 6;  // for one escaped byte: \u0000
constexpr uint64_t kOtherBytes = 32;   // for a number, or the punctuation around a value
constexpr uint64_t kAbsentBytes = 5;   // for a hole in an array: null and a comma
constexpr int kJsonDepthMax = 1000;
// Up to this size a result needs no close estimate.
constexpr uint64_t kSmallJsonBytes = 1u << 20;

uint64_t worst_json_bytes(std::string_view text) { return kEscapedBytes * text.size(); }

uint64_t escaped_json_bytes(std::string_view text) {
  uint64_t bytes = 0;
  for (const char c : text) {
    const bool is_control = static_cast<unsigned char>(c) < ' ' || c == '\x7f';
    bytes += is_control ? kEscapedBytes : c == '"' || c == '\\' || c == '/' ? 2 : 1;
  }
  return bytes;
}

// Computes an upper bound for the size of a value's JSON text. It stops beyond kJsonBytesMax.
struct JsonSize {
  uint64_t (*of_string)(std::string_view) = nullptr;
  uint64_t bytes = 0;
  bool has_marked_array = false;

  // Adds the value at the top of the stack.
  void add(lua_State* lua, int depth) {
    bytes += kOtherBytes;
    if (lua_type(lua, -1) == LUA_TSTRING) bytes += of_string(lua_text(lua, -1));
    if (!lua_istable(lua, -1)) return;
    if (depth > kJsonDepthMax) luaL_error(lua, "Cannot serialise, excessive nesting (%d)", depth);
    luaL_checkstack(lua, kTablePlaces, "too many tables within tables");
    has_marked_array = has_marked_array || is_marked_json_array(lua);
    uint64_t length = 0;
    for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
      if (lua_type(lua, -2) == LUA_TSTRING) bytes += of_string(lua_text(lua, -2));
      if (lua_type(lua, -2) == LUA_TNUMBER) {
        const double place = std::clamp<double>(lua_tonumber(lua, -2), 0, kJsonBytesMax);
        length = std::max(length, static_cast<uint64_t>(place));
      }
      add(lua, depth + 1);
      if (bytes > kJsonBytesMax) return lua_pop(lua, 2);
    }
    bytes += kAbsentBytes * length;
  }
};

// Estimates how much of Lua's heap the decoded values of `text` need.
uint64_t decoded_json_bytes(std::string_view text) {
  constexpr uint64_t kTableBytes = 64, kFieldBytes = 48, kElementBytes = 32;
  uint64_t bytes = text.size();
  for (const char c : text) {
    bytes += c == '[' || c == '{' ? kTableBytes : c == ':' ? kFieldBytes : 0;
    bytes += c == ',' ? kElementBytes : 0;
  }
  return bytes;
}

// encode and decode have three upvalues: cjson's settings, at the index where cjson expects them,
// cjson's own function, and a bool that decode_array_with_array_mt() sets.
constexpr int kCjsonFunction = lua_upvalueindex(2), kMarksJsonArrays = lua_upvalueindex(3);

// Lets cjson raise its error about the arguments, with the name that the script has called.
int refuse_json_arguments(lua_State* lua) { return lua_tocfunction(lua, kCjsonFunction)(lua); }

// Calls cjson with the top of the stack, if a result of that size fits into the heap.
int call_cjson(lua_State* lua, uint64_t result_bytes) {
  LuaHeap& heap = LuaHeap::of(lua);
  heap.require(lua, result_bytes);
  lua_pushvalue(lua, kCjsonFunction);
  lua_insert(lua, -2);
  const bool enforced = heap.set_enforced(false);
  const int status = lua_pcall(lua, 1, 1, 0);
  heap.set_enforced(enforced);
  if (status != 0) return luaL_error(lua, "%s", lua_tostring(lua, -1));
  heap.require(lua, 0);
  return 1;
}

int encode_json(lua_State* lua) {
  if (lua_gettop(lua) != 1) return refuse_json_arguments(lua);
  JsonSize size{.of_string = &worst_json_bytes};
  size.add(lua, 1);
  if (size.bytes > kJsonBytesMax) {
    return luaL_error(lua, "Cannot serialise: the text could be too long");
  }
  if (size.bytes > kSmallJsonBytes) {
    size = {.of_string = &escaped_json_bytes};
    size.add(lua, 1);
  }
  if (!size.has_marked_array) return call_cjson(lua, size.bytes);
  lua_pushvalue(lua, 1);
  call_cjson(lua, size.bytes);
  lua_pushvalue(lua, 1);
  push_json_with_empty_arrays(lua, lua_text(lua, 2));
  return 1;
}

// Replaces the text at the top of the stack by its value.
int decode_json_text(lua_State* lua) {
  const std::string_view text = lua_text(lua, -1);
  if (text.size() > kJsonBytesMax) return luaL_error(lua, "Cannot parse: the text is too long");
  const bool is_small = text.size() <= kSmallJsonBytes / kOtherBytes;
  return call_cjson(lua, is_small ? text.size() : decoded_json_bytes(text));
}

int decode_json(lua_State* lua) {
  if (lua_gettop(lua) != 1 || lua_isstring(lua, 1) == 0) return refuse_json_arguments(lua);
  if (!*static_cast<bool*>(lua_touserdata(lua, kMarksJsonArrays))) return decode_json_text(lua);
  // An error must name a position in the original text, so that is decoded first.
  lua_pushvalue(lua, 1);
  decode_json_text(lua);
  lua_pop(lua, 1);
  push_padded_json(lua, lua_text(lua, 1));
  decode_json_text(lua);
  mark_padded_json_arrays(lua);
  return 1;
}

int decode_array_with_array_mt(lua_State* lua) {
  constexpr const char* kChoices[] = {"off", "on", nullptr};
  luaL_argcheck(lua, lua_gettop(lua) <= 1, 2, "found too many arguments");
  bool& marks = *static_cast<bool*>(lua_touserdata(lua, lua_upvalueindex(1)));
  if (lua_isboolean(lua, 1)) {
    marks = lua_toboolean(lua, 1) != 0;
  } else if (!lua_isnoneornil(lua, 1)) {
    marks = luaL_checkoption(lua, 1, nullptr, kChoices) != 0;
  }
  lua_pushboolean(lua, marks ? 1 : 0);
  return 1;
}

// REQUIRES: the stack ends with the library and the third upvalue.
void wrap_cjson(lua_State* lua, const char* name, lua_CFunction wrapper) {
  lua_getfield(lua, -2, name);
  lua_getupvalue(lua, -1, 1);
  lua_insert(lua, -2);
  lua_pushvalue(lua, -3);
  lua_pushcclosure(lua, wrapper, 3);
  lua_setfield(lua, -3, name);
}

// Turns off encode_keep_buffer, because a kept buffer would stay as large as the longest text,
// outside the heap. A script that calls encode_keep_buffer() configures a second cjson instance,
// which never encodes anything.
void keep_no_json_buffer(lua_State* lua) {
  constexpr const char* kSetting = "encode_keep_buffer";
  lua_getfield(lua, -1, kSetting);
  lua_pushboolean(lua, 0);
  lua_call(lua, 1, 0);
  lua_pushcfunction(lua, &luaopen_cjson);
  lua_call(lua, 0, 1);
  lua_getfield(lua, -1, kSetting);
  lua_setfield(lua, -3, kSetting);
  lua_pop(lua, 1);
}

}  // namespace

int open_json(lua_State* lua) {
  lua_pushcfunction(lua, &luaopen_cjson);
  lua_call(lua, 0, 1);
  keep_no_json_buffer(lua);
  *static_cast<bool*>(lua_newuserdata(lua, sizeof(bool))) = false;
  wrap_cjson(lua, "encode", &encode_json);
  wrap_cjson(lua, "decode", &decode_json);
  lua_pushcclosure(lua, &decode_array_with_array_mt, 1);
  lua_setfield(lua, -2, "decode_array_with_array_mt");
  lua_pushcfunction(lua, &open_json);
  lua_setfield(lua, -2, "new");
  return 1;
}

}  // namespace quorate::redis
