// LuaPattern: matches the patterns of Lua 5.1, for string.find, match, gmatch and gsub.
//
// It replaces Lua's own matcher, which recurses without a limit and cannot be interrupted while it
// backtracks. Results and error texts are the same. As there, a pattern ends at its first zero
// byte, and a malformed item is an error only when matching reaches it. Errors are raised as
// Lua's. Thread: the interpreter's. Source: the Lua 5.1 Reference Manual, 5.4.1.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <lua.hpp>
#include <string_view>

#include "scripts/lua_libraries.h"

namespace quorate::redis {

class LuaPattern {
 public:
  static constexpr size_t kNoMatch = std::string_view::npos;
  // The maximum number of backtracking points (items with *, +, - or ?) in one match.
  static constexpr int kChoicesMax = 2000;

  // REQUIRES: both strings stay on Lua's stack, and `pattern` has no leading anchor (^).
  LuaPattern(lua_State* lua, std::string_view subject, const char* pattern)
      : lua_(lua), subject_(subject), pattern_(pattern), work_(lua) {}

  // Returns the end of the match that begins at offset `begin`, or kNoMatch.
  size_t match_at(size_t begin);

  // The following methods describe the last match. If the pattern has no captures, the whole match
  // counts as the first capture.
  std::string_view matched() const { return matched_; }
  bool has_captures() const { return captured_.count != 0; }
  void push_capture(size_t index) const;
  // Returns how many values it has pushed.
  int push_captures() const;

 private:
  // Capture::size has this value for a position capture, "()".
  static constexpr size_t kPosition = SIZE_MAX;
  struct Capture {
    size_t begin = 0, size = 0;
  };
  // A character class: the bytes of the pattern from `begin` up to `end`.
  struct Class {
    const char* begin = nullptr;
    const char* end = nullptr;
  };
  // The state that backtracking has to restore.
  struct Captured {
    size_t count = 0;
    uint32_t open = 0;  // one bit for each capture
  };

  size_t match_rest(size_t at, const char* item);
  size_t try_rest(size_t at, const char* item);
  size_t match_special(size_t at, const char*& item);
  size_t match_balanced(size_t at, const char* pair);
  size_t match_capture(size_t at, char digit);
  size_t match_longest(size_t at, Class repeated);
  size_t match_shortest(size_t at, Class repeated);
  void open_capture(size_t at, bool is_position);
  void close_capture(size_t at);
  Class read_class(const char* item);
  bool matches(size_t at, Class of);
  bool is_open(size_t index) const { return (captured_.open >> index & 1) != 0; }

  lua_State* const lua_;
  const std::string_view subject_;
  const char* const pattern_;
  LuaWork work_;
  std::string_view matched_;
  std::array<Capture, LUA_MAXCAPTURES> captures_{};
  Captured captured_;
  int choices_ = 0;
};

}  // namespace quorate::redis
