// This header declares the extra libraries that scripts can use (cjson, cmsgpack and struct), the
// replacements for some of Lua's own functions, and the helpers that they share.
//
// Each open_…() function pushes the table of one library. Errors are raised as Lua errors. Thread:
// the interpreter's. Sources: the MessagePack specification; the documentation of lua-cmsgpack 0.4
// and of the struct library of Redis 7.2.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <lua.hpp>
#include <string_view>

namespace quorate::redis {

// The number of Lua stack slots that a library needs for each level of nested tables.
inline constexpr int kTablePlaces = 4;

int open_json(lua_State* lua);
int open_message_pack(lua_State* lua);
int open_struct(lua_State* lua);

// Replaces some of Lua's standard functions (lua_base.cc). `seed` seeds math.random().
void replace_base(lua_State* lua, uint64_t seed);
// Replaces the functions that match patterns, and string.rep (lua_strings.cc).
void replace_strings(lua_State* lua);
// Puts checks in front of other functions of Lua and bitop (lua_guards.cc).
void install_guards(lua_State* lua);
// The registry field that stores the set of read-only tables.
inline constexpr const char* kReadonlyTables = "quorate.readonly";
// The maximum size of source code. Lua's lexer counts the length of a long bracket in an int
// (CVE-2025-46819).
inline constexpr size_t kCodeBytesMax = size_t{128} << 20;
// Like luaL_loadbuffer(), but rejects precompiled code and more than kCodeBytesMax bytes.
int load_text(lua_State* lua, std::string_view text, const char* name);
// The hook mask of a script that is being terminated, even if it catches the error.
inline constexpr int kEndsAnyway = LUA_MASKLINE;
// Does what the instruction hook does. It lets the server serve other clients if the script has run
// for long, and raises an error if the script must end. Other scripts may run before it returns.
void poll_server(lua_State* lua);

// Returns the string or number at stack index `at` as text, without popping it.
inline std::string_view lua_text(lua_State* lua, int at) {
  size_t size = 0;
  const char* const text = lua_tolstring(lua, at, &size);
  return {text, size};
}

// Like lua_text(), but raises an error for any other type. The view is followed by a zero byte.
inline std::string_view string_argument(lua_State* lua, int at) {
  size_t size = 0;
  const char* const text = luaL_checklstring(lua, at, &size);
  return {text, size};
}

inline void push_text(lua_State* lua, std::string_view text) {
  lua_pushlstring(lua, text.data(), text.size());
}

// Sets a field of the table at the top of the stack.
inline void set_text(lua_State* lua, const char* field, std::string_view text) {
  push_text(lua, text);
  lua_setfield(lua, -2, field);
}

// Pushes a table with one field.
inline void push_field(lua_State* lua, const char* field, std::string_view text) {
  lua_createtable(lua, 0, 1);
  set_text(lua, field, text);
}

// Counts the steps of a library function that may run for long, and polls the server in between.
class LuaWork {
 public:
  explicit LuaWork(lua_State* lua) : lua_(lua) {}

  void add(size_t steps) {
    steps_ += steps;
    if (steps_ < kStepsPerPoll) [[likely]]
      return;
    steps_ = 0;
    poll_server(lua_);
  }

 private:
  static constexpr size_t kStepsPerPoll = 10'000;

  lua_State* lua_;
  size_t steps_ = 0;
};

// LuaText is a string builder for library functions. Its buffer is in Lua's heap, so the memory
// limit applies to it and an error leaks nothing. Appending polls the server and may raise an
// error.
class LuaText {
 public:
  // Pushes one value, which must stay at its stack index while this object is in use.
  explicit LuaText(lua_State* lua)
      : lua_(lua),
        data_(static_cast<char*>(lua_newuserdata(lua, kFirstBytes))),
        place_(lua_gettop(lua)),
        work_(lua) {}

  void append(std::string_view text) {
    work_.add(1);
    if (text.size() > capacity_ - size_) grow(size_ + text.size());
    size_ += text.copy(data_ + size_, text.size());
  }
  void push_back(char byte) { append({&byte, 1}); }
  std::string_view view() const { return {data_, size_}; }

 private:
  static constexpr size_t kFirstBytes = 128;

  void grow(size_t bytes) {
    capacity_ = std::max(bytes, 2 * capacity_);
    auto* const larger = static_cast<char*>(lua_newuserdata(lua_, capacity_));
    view().copy(larger, size_);
    data_ = larger;
    lua_replace(lua_, place_);
  }

  lua_State* lua_;
  char* data_;
  int place_;
  size_t size_ = 0, capacity_ = kFirstBytes;
  LuaWork work_;
};

}  // namespace quorate::redis
