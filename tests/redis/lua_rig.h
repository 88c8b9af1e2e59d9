// A script's interpreter without a server and with a small heap, for tests and fuzzers.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/scripts/lua_state.h"

#include "scripts/lua_libraries.h"

namespace quorate::redis {

// Goes in front of a script. all_functions() walks the globals, so a new function is covered
// without being listed.
inline constexpr std::string_view kLuaExplorers = R"lua(
local function all_functions()
  local found, seen = {}, {}
  local function walk(prefix, library)
    if seen[library] then return end
    seen[library] = true
    for name, value in pairs(library) do
      if type(value) == 'function' then found[#found + 1] = {name = prefix .. name, call = value} end
      if type(value) == 'table' then walk(prefix .. name .. '.', value) end
    end
  end
  walk('', _G)
  table.sort(found, function(a, b) return a.name < b.name end)
  return found
end
local function extreme_values()
  local cycle = {}
  cycle[1] = cycle
  return {-2^31, 2^31 - 1, -2^63, 0/0, 0, 1, '', '%1(', {3, 2, 1}, cycle, string, function() end,
          coroutine.create(function() coroutine.yield() end)}
end
)lua";

// Describes what all functions with patterns make of ARGV: a subject, a pattern, a replacement.
inline constexpr std::string_view kPatternResults = R"lua(
local subject, pattern, replacement = unpack(ARGV)
local out = {}
local function note(...)
  for i = 1, select('#', ...) do
    local value = select(i, ...)
    out[#out + 1] = type(value) .. ' ' .. tostring(value)
  end
end
for _, from in ipairs({1, 3, -2, 0, 99, -99}) do
  note(pcall(string.find, subject, pattern, from))
  note(pcall(string.find, subject, pattern, from, true))
  note(pcall(string.match, subject, pattern, from))
end
note(pcall(string.gsub, subject, pattern, replacement))
note(pcall(string.gsub, subject, pattern, 7, 1))
note(pcall(string.gsub, subject, pattern, {a = 'A', b = false, [1] = 1, ab = {}}))
note(pcall(string.gsub, subject, pattern, function(first, ...) note(first, ...) return ... end))
local matches = string.gmatch(subject, pattern)
for _ = 1, #subject + 2 do note(pcall(matches)) end
return table.concat(out, '|')
)lua";

// The value at the top, or the text of the error there.
inline std::string describe_lua_value(lua_State* lua) {
  if (lua_istable(lua, -1)) {
    lua_pushliteral(lua, "err");
    lua_rawget(lua, -2);
  }
  if (lua_isboolean(lua, -1)) return lua_toboolean(lua, -1) != 0 ? "true" : "false";
  return lua_isstring(lua, -1) != 0 ? std::string(lua_text(lua, -1)) : luaL_typename(lua, -1);
}

inline std::string run_in_stock_lua(std::string_view script, const std::vector<std::string>& argv) {
  lua_State* const lua = luaL_newstate();
  luaL_openlibs(lua);
  LuaState::push_array(lua, std::vector<std::string_view>(argv.begin(), argv.end()));
  lua_setglobal(lua, "ARGV");
  luaL_loadbuffer(lua, script.data(), script.size(), "@user_script");
  lua_pcall(lua, 0, 1, 0);
  std::string result = describe_lua_value(lua);
  lua_close(lua);
  return result;
}

class LuaRig final : private ScriptServer {
 public:
  static constexpr size_t kHeapBytes = size_t{16} << 20;

  LuaRig() { state_.heap().set_limit(kHeapBytes); }

  LuaState& state() { return state_; }
  // Each script is killed when it polls the server for that time.
  void kill_after(uint64_t polls) { polls_max_ = polls; }
  bool was_killed() const { return polls_ >= polls_max_; }

  // Returns the result or the error as text, after `inspect` has seen it on the stack.
  template <class Inspect>
  std::string run(std::string_view script, const std::vector<std::string>& argv, Inspect inspect) {
    const auto function = state_.compile(script);
    if (!function) return function.error().message;
    polls_ = 0;
    auto thread = state_.begin(*function);
    state_.set_arguments("ARGV", std::vector<std::string_view>(argv.begin(), argv.end()));
    state_.resume(*thread, *this);
    inspect(thread->lua);
    std::string result = describe_lua_value(thread->lua);
    state_.forget(*function);
    state_.end(std::move(thread));
    return result;
  }
  std::string run(std::string_view script, const std::vector<std::string>& argv = {}) {
    return run(script, argv, [](lua_State*) {});
  }

 private:
  void call(lua_State* lua) override { lua_pushnil(lua); }
  void set_protocol(int /*protocol*/) override {}
  const char* check_permission(lua_State* /*lua*/) override { return "ERR no server"; }
  const char* poll() override { return ++polls_ < polls_max_ ? nullptr : "killed"; }

  LuaState state_{"7.2.0", 1};
  uint64_t polls_ = 0, polls_max_ = UINT64_MAX;
};

}  // namespace quorate::redis
