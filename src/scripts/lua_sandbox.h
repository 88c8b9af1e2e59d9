// kLuaSandbox is the Lua code that every interpreter runs once, before any script. It builds the
// read-only globals that scripts see, which are the same as in Redis.
//
// Its argument is a table of native functions (lua_state.cc). It returns the read-only view of the
// globals, the underlying table (where KEYS and ARGV are set), the error handler, and the helpers
// that lua_library.h needs. Source: Redis 7.2 script_lua.c.
#pragma once

#include <string_view>

namespace quorate::redis {

inline constexpr std::string_view kLuaSandbox = R"lua(
local native = ...
local error, getinfo, next, rawget, rawset, setmetatable, getmetatable, tostring, type =
  error, debug.getinfo, next, rawget, rawset, setmetatable, getmetatable, tostring, type

-- readonly() returns a read-only view of a table. Scripts never get the table itself.
local inner_of = setmetatable(native.readonly, {__mode = 'k'})
local readonly_text = 'Attempt to modify a readonly table'
local function refuse() error(readonly_text, 2) end
local no_metatable = setmetatable({}, {__newindex = refuse, __metatable = false})
local function readonly(inner)
  local view = setmetatable({}, {__index = inner, __newindex = refuse, __metatable = no_metatable})
  inner_of[view] = inner
  return view
end
inner_of[no_metatable] = {}

local function next_of(table, name) return next(inner_of[table] or table, name) end

local globals = {
  rawget = function(table, name) return rawget(inner_of[table] or table, name) end,
  rawset = function(table, name, value)
    if inner_of[table] then error(readonly_text, 2) end
    return rawset(table, name, value)
  end,
  setmetatable = function(table, metatable)
    if inner_of[table] then error(readonly_text, 2) end
    return setmetatable(table, metatable)
  end,
  next = next_of,
  pairs = function(table) return inner_of[table] and next_of or next, table, nil end,
}
for name in ([[assert collectgarbage error gcinfo getmetatable ipairs load loadstring pcall rawequal
               select tonumber tostring type unpack xpcall _VERSION]]):gmatch('%S+') do
  globals[name] = _G[name]
end
for name in ('bit coroutine math string table'):gmatch('%S+') do globals[name] = readonly(_G[name]) end
for name, library in next, native.libraries do globals[name] = readonly(library) end
getmetatable('').__metatable = no_metatable

-- The error handler returns a table with the message and its position in the user's script.
local function describe(problem)
  if type(problem) ~= 'table' then problem = {err = 'ERR ' .. tostring(problem)} end
  for level = 2, 20 do
    local at = getinfo(level, 'Sl')
    if not at then break end
    if at.source == '@user_script' or at.source == '@user_function' then
      problem.source, problem.line = at.source, at.currentline
      break
    end
  end
  return problem
end

globals.redis = readonly(native.redis)
globals.server = globals.redis -- Valkey's name

local strict = {__index = function(_, name)
  error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
end}
setmetatable(globals, strict)
globals._G = readonly(globals)

return globals._G, globals, describe, {strict = strict, readonly = readonly, refuse = refuse,
                                       no_metatable = no_metatable, globals = globals}
)lua";

}  // namespace quorate::redis
