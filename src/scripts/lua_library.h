// kLuaLibrary is the Lua code that supports function libraries. Every interpreter runs it once,
// after the sandbox (lua_sandbox.h).
//
// Functions see the same globals as scripts, without KEYS and ARGV. While FUNCTION LOAD runs a
// library, the only global is a reduced `redis` table with register_function(). The code returns
// two functions. The first runs a library. The second ends the load, whether it succeeded or not,
// and returns the registered functions. Source: Redis 7.2 function_lua.c.
#pragma once

#include <string_view>

namespace quorate::redis {

inline constexpr std::string_view kLuaLibrary = R"lua(
local native, sandbox = ...
local error, find, lower, next, select, setfenv, setmetatable, tostring, type =
  error, string.find, string.lower, next, select, setfenv, setmetatable, tostring, type

local globals = {}
for name, value in next, sandbox.globals do globals[name] = value end
globals._G = sandbox.readonly(globals)
setmetatable(globals, sandbox.strict)

local registered  -- by the library that is being loaded; nil: none is
local function fail(text) error({err = 'ERR ' .. text}, 0) end
local function is_text(value) return type(value) == 'string' or type(value) == 'number' end
local function is_function(value) return type(value) == 'function' end

local flag_bits = {['no-writes'] = 1, ['allow-oom'] = 2, ['allow-stale'] = 4, ['no-cluster'] = 8,
                   ['allow-cross-slot-keys'] = 16}
local function read_flags(names)
  local flags = {}
  for i = 1, #names do
    local bit = is_text(names[i]) and flag_bits[lower(names[i])]
    if not bit then fail('unknown flag given') end
    flags[bit] = true
  end
  local bits = 0
  for bit in next, flags do bits = bits + bit end
  return bits
end

local checks = {
  function_name = {is_text, 'function_name argument given to redis.register_function must be a string'},
  description = {is_text, 'description argument given to redis.register_function must be a string'},
  callback = {is_function, 'callback argument given to redis.register_function must be a function'},
  flags = {function(value) return type(value) == 'table' end,
           'flags argument to redis.register_function must be a table representing function flags'},
}
local function read_named(arguments)
  if type(arguments) ~= 'table' then
    fail('calling redis.register_function with a single argument is only applicable to Lua table ' ..
         '(representing named arguments).')
  end
  local named = {}
  for name, value in next, arguments do
    if not is_text(name) then
      fail('named argument key given to redis.register_function is not a string')
    end
    name = lower(name)
    local check = checks[name]
    if not check then fail('unknown argument given to redis.register_function') end
    if not check[1](value) then fail(check[2]) end
    named[name] = value
  end
  if not named.function_name then
    fail('redis.register_function must get a function name argument')
  end
  if not named.callback then fail('redis.register_function must get a callback argument') end
  return named.function_name, named.callback, named.description, read_flags(named.flags or {})
end

local function register(name, callback, description, flags)
  name = tostring(name)
  if name == '' or find(name, '[^%w_]') then
    fail('Library names can only contain letters, numbers, or underscores(_) and must be at ' ..
         'least one character long')
  end
  for i = 1, #registered do
    if registered[i].name == name then fail('Function already exists in the library') end
  end
  registered[#registered + 1] = {name = name, callback = callback, flags = flags,
                                 description = description and tostring(description)}
end

local redis = setmetatable({}, sandbox.strict)
for name, value in next, native.redis do
  if find(name, '^LOG_') or find(name, '^REDIS_') or name == 'log' then redis[name] = value end
end
function redis.register_function(...)
  if not registered then
    fail('redis.register_function can only be called on FUNCTION LOAD command')
  end
  local count, name, callback = select('#', ...), ...
  if count < 1 or count > 2 then fail('wrong number of arguments to redis.register_function') end
  if count == 1 then return register(read_named(name)) end
  if not is_text(name) then fail('first argument to redis.register_function must be a string') end
  if not is_function(callback) then
    fail('second argument to redis.register_function must be a function')
  end
  register(name, callback, nil, 0)
end
local while_loading = setmetatable({redis = sandbox.readonly(redis)}, sandbox.strict)

local meta = {__index = globals, __newindex = sandbox.refuse, __metatable = sandbox.no_metatable}
local environment = setmetatable({}, meta)

return function(library)
  registered, meta.__index = {}, while_loading
  setfenv(library, environment)()
end, function()
  local functions = registered
  registered, meta.__index = nil, globals
  return functions
end
)lua";

}  // namespace quorate::redis
