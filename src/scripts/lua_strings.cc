// This file replaces part of Lua's string library. The pattern-matching functions use LuaPattern,
// and string.rep checks the size of its result first. Source: the Lua 5.1 Reference Manual, 5.4.
#include <algorithm>
#include <cstdint>
#include <cstring>

#include "quorate/scripts/lua_heap.h"

#include "scripts/lua_libraries.h"
#include "scripts/lua_pattern.h"

namespace quorate::redis {
namespace {

void push_offset(lua_State* lua, size_t offset) {
  lua_pushinteger(lua, static_cast<lua_Integer>(offset));
}

// The offset at which a search begins, from the optional third argument.
size_t first_offset(lua_State* lua, std::string_view subject) {
  const auto size = static_cast<lua_Integer>(subject.size());
  const lua_Integer position = luaL_optinteger(lua, 3, 1);
  const lua_Integer offset = position < 0 ? size + position : position - 1;
  return static_cast<size_t>(std::clamp<lua_Integer>(offset, 0, size));
}

int find_plain(lua_State* lua, std::string_view subject, size_t from, std::string_view wanted) {
  const auto* const found = static_cast<const char*>(
      memmem(subject.data() + from, subject.size() - from, wanted.data(), wanted.size()));
  if (found == nullptr) {
    lua_pushnil(lua);
    return 1;
  }
  const auto begin = static_cast<size_t>(found - subject.data());
  push_offset(lua, begin + 1);
  push_offset(lua, begin + wanted.size());
  return 2;
}

// string.find returns the positions of the match before its captures; string.match does not.
template <bool WithPositions>
int search_string(lua_State* lua) {
  const std::string_view subject = string_argument(lua, 1);
  const std::string_view text = string_argument(lua, 2);
  const size_t from = first_offset(lua, subject);
  const char* const items = lua_tostring(lua, 2);
  if (WithPositions &&
      (lua_toboolean(lua, 4) != 0 || std::strpbrk(items, "^$*+?.([%-") == nullptr)) {
    return find_plain(lua, subject, from, text);
  }
  const bool anchored = text.starts_with('^');
  LuaPattern pattern(lua, subject, anchored ? items + 1 : items);
  for (size_t begin = from; begin <= (anchored ? from : subject.size()); ++begin) {
    const size_t end = pattern.match_at(begin);
    if (end == LuaPattern::kNoMatch) continue;
    if (!WithPositions) return pattern.push_captures();
    push_offset(lua, begin + 1);
    push_offset(lua, end);
    return 2 + (pattern.has_captures() ? pattern.push_captures() : 0);
  }
  lua_pushnil(lua);
  return 1;
}

// The upvalues are the subject, the pattern, and the offset at which the search continues.
int next_match(lua_State* lua) {
  const std::string_view subject = lua_text(lua, lua_upvalueindex(1));
  LuaPattern pattern(lua, subject, lua_tostring(lua, lua_upvalueindex(2)));
  const auto from = static_cast<size_t>(lua_tointeger(lua, lua_upvalueindex(3)));
  for (size_t begin = from; begin <= subject.size(); ++begin) {
    const size_t end = pattern.match_at(begin);
    if (end == LuaPattern::kNoMatch) continue;
    push_offset(lua, std::max(end, begin + 1));
    lua_replace(lua, lua_upvalueindex(3));
    return pattern.push_captures();
  }
  return 0;
}

int iterate_matches(lua_State* lua) {
  string_argument(lua, 1);
  string_argument(lua, 2);
  lua_settop(lua, 2);
  push_offset(lua, 0);
  lua_pushcclosure(lua, &next_match, 3);
  return 1;
}

constexpr int kReplacement = 3;  // the stack index of string.gsub's replacement argument

// A % at the end of the template escapes the zero byte after it, as in Lua.
void append_template(lua_State* lua, const LuaPattern& pattern, LuaText& out) {
  const std::string_view text = lua_text(lua, kReplacement);
  for (size_t i = 0; i < text.size(); ++i) {
    const bool escaped = text[i] == '%';
    if (escaped) ++i;
    const char character = i < text.size() ? text[i] : '\0';
    if (!escaped || character < '0' || character > '9') {
      out.push_back(character);
    } else if (character == '0') {
      out.append(pattern.matched());
    } else {
      pattern.push_capture(static_cast<size_t>(character - '1'));
      out.append(lua_text(lua, -1));
      lua_pop(lua, 1);
    }
  }
}

void append_replacement(lua_State* lua, const LuaPattern& pattern, LuaText& out) {
  if (lua_isstring(lua, kReplacement) != 0) return append_template(lua, pattern, out);
  if (lua_istable(lua, kReplacement)) {
    pattern.push_capture(0);
    lua_gettable(lua, kReplacement);
  } else {
    lua_pushvalue(lua, kReplacement);
    lua_call(lua, pattern.push_captures(), 1);
  }
  const bool replaces = lua_toboolean(lua, -1) != 0;
  if (replaces && lua_isstring(lua, -1) == 0) {
    luaL_error(lua, "invalid replacement value (a %s)", luaL_typename(lua, -1));
  }
  out.append(replaces ? lua_text(lua, -1) : pattern.matched());
  lua_pop(lua, 1);
}

int substitute(lua_State* lua) {
  const std::string_view subject = string_argument(lua, 1);
  const char* const items = luaL_checkstring(lua, 2);
  const int most = luaL_optint(lua, 4, INT32_MAX);
  luaL_argcheck(lua,
                lua_isstring(lua, kReplacement) != 0 || lua_istable(lua, kReplacement) ||
                    lua_isfunction(lua, kReplacement),
                kReplacement, "string/function/table expected");
  const bool anchored = *items == '^';
  LuaPattern pattern(lua, subject, anchored ? items + 1 : items);
  LuaText out(lua);
  int count = 0;
  size_t copied = 0;  // bytes of the subject that `out` accounts for
  for (size_t begin = 0; count < most && begin <= (anchored ? 0 : subject.size());) {
    const size_t end = pattern.match_at(begin);
    if (end == LuaPattern::kNoMatch) {
      ++begin;
      continue;
    }
    ++count;
    out.append(subject.substr(copied, begin - copied));
    append_replacement(lua, pattern, out);
    copied = end;
    begin = std::max(end, begin + 1);
    if (anchored) break;
  }
  out.append(subject.substr(copied));
  push_text(lua, out.view());
  lua_pushinteger(lua, count);
  return 2;
}

int repeat_string(lua_State* lua) {
  const std::string_view text = string_argument(lua, 1);
  const auto times = static_cast<size_t>(std::max(luaL_checkint(lua, 2), 0));
  const size_t size =
      times != 0 && text.size() > SIZE_MAX / 2 / times ? SIZE_MAX / 2 : text.size() * times;
  LuaHeap::of(lua).require(lua, 2 * size);  // for the buffer and for the string
  auto* const buffer = static_cast<char*>(lua_newuserdata(lua, size));
  for (size_t filled = text.copy(buffer, size); filled < size; filled *= 2) {
    std::memcpy(buffer + filled, buffer, std::min(filled, size - filled));
  }
  lua_pushlstring(lua, buffer, size);
  return 1;
}

}  // namespace

void replace_strings(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {
      {"find", &search_string<true>}, {"match", &search_string<false>},
      {"gmatch", &iterate_matches},   {"gsub", &substitute},
      {"rep", &repeat_string},        {nullptr, nullptr}};
  lua_getglobal(lua, "string");
  luaL_register(lua, nullptr, kFunctions);
  lua_getfield(lua, -1, "gmatch");
  lua_setfield(lua, -2, "gfind");
  lua_pop(lua, 1);
}

}  // namespace quorate::redis
