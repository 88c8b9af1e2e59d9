#include "scripts/lua_json_arrays.h"

#include <algorithm>

#include "scripts/lua_libraries.h"

namespace quorate::redis {
namespace {

constexpr const char* kJsonArrayField = "__is_cjson_array";

// Returns the position of the next of the `wanted` characters outside strings, or the text's size.
size_t find_json_punctuation(std::string_view text, size_t at, std::string_view wanted) {
  for (bool in_string = false; at < text.size(); ++at) {
    if (!in_string && wanted.contains(text[at])) return at;
    if (text[at] == '"') in_string = !in_string;
    if (text[at] == '\\') ++at;
  }
  return text.size();
}

void mark_json_arrays_with(lua_State* lua, int metatable) {
  if (!lua_istable(lua, -1)) return;
  luaL_checkstack(lua, kTablePlaces, "too many tables within tables");
  // The keys of an object are strings, so its length is 0.
  if (const size_t length = lua_objlen(lua, -1); length != 0) {
    lua_pushnil(lua);
    lua_rawseti(lua, -2, static_cast<int>(length));
    lua_pushvalue(lua, metatable);
    lua_setmetatable(lua, -2);
  }
  for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
    mark_json_arrays_with(lua, metatable);
  }
}

// Visits the tables of a value in the order in which cjson has written them, so that each belongs
// to the next opening bracket of the text.
struct EmptyJsonArrays {
  std::string_view text;
  char* corrected = nullptr;  // a copy of the text
  size_t at = 0;

  // Visits the table at the top of the stack.
  void visit(lua_State* lua) {
    at = find_json_punctuation(text, at, "[{");
    const std::string_view rest = text.substr(at);
    if (rest.empty()) return;
    luaL_checkstack(lua, kTablePlaces, "too many tables within tables");
    if (rest.starts_with("{}") && is_marked_json_array(lua)) std::copy_n("[]", 2, corrected + at);
    ++at;
    size_t nested = 0;  // the tables in an array, which must be visited by index
    for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
      if (!lua_istable(lua, -1)) continue;
      if (rest.front() == '{') {
        visit(lua);
      } else {
        ++nested;
      }
    }
    for (size_t index = 1; nested != 0 && index < rest.size(); ++index) {
      lua_rawgeti(lua, -1, static_cast<int>(index));
      if (lua_istable(lua, -1)) {
        visit(lua);
        --nested;
      }
      lua_pop(lua, 1);
    }
  }
};

}  // namespace

bool is_marked_json_array(lua_State* lua) {
  if (luaL_getmetafield(lua, -1, kJsonArrayField) == 0) return false;
  const bool marked = lua_toboolean(lua, -1) != 0;
  lua_pop(lua, 1);
  return marked;
}

void push_padded_json(lua_State* lua, std::string_view text) {
  const size_t most = text.size() + 2 * static_cast<size_t>(std::ranges::count(text, ']'));
  char* const padded = static_cast<char*>(lua_newuserdata(lua, most));
  char* to = padded;
  while (true) {
    const std::string_view before = text.substr(0, find_json_punctuation(text, 0, "]"));
    to = std::ranges::copy(before, to).out;
    if (before.size() == text.size()) break;
    const size_t last = before.find_last_not_of(" \t\r\n");
    const bool is_empty = last != std::string_view::npos && before[last] == '[';
    to = std::ranges::copy(std::string_view(is_empty ? "0]" : ",0]"), to).out;
    text.remove_prefix(before.size() + 1);
  }
  lua_pushlstring(lua, padded, static_cast<size_t>(to - padded));
  lua_remove(lua, -2);
}

// Each value gets its own metatable, so that no script can change that of another script.
void mark_padded_json_arrays(lua_State* lua) {
  lua_newtable(lua);
  lua_pushboolean(lua, 1);
  lua_setfield(lua, -2, kJsonArrayField);
  lua_insert(lua, -2);
  mark_json_arrays_with(lua, lua_gettop(lua) - 1);
  lua_remove(lua, -2);
}

void push_json_with_empty_arrays(lua_State* lua, std::string_view text) {
  EmptyJsonArrays arrays{text, static_cast<char*>(lua_newuserdata(lua, text.size()))};
  std::ranges::copy(text, arrays.corrected);
  lua_pushvalue(lua, -2);
  arrays.visit(lua);
  lua_pop(lua, 1);
  lua_pushlstring(lua, arrays.corrected, text.size());
  lua_remove(lua, -2);
}

}  // namespace quorate::redis
