#include "quorate/scripts/lua_state.h"

#include <algorithm>
#include <boost/algorithm/hex.hpp>
#include <charconv>
#include <ctime>
#include <utility>

#include "quorate/runtime/digest.h"
#include "quorate/runtime/log.h"

#include "scripts/lua_libraries.h"
#include "scripts/lua_library.h"
#include "scripts/lua_sandbox.h"

extern "C" {
#include <lua-bitop.h>
}

namespace quorate::redis {
namespace {

constexpr int kInstructionsPerPoll = 1000;
// The size of a script's C stack. Lua allows 200 nested C calls, and some of them use 9 KB. The
// innermost one may match a pattern or parse nested JSON.
constexpr size_t kStackBytes = size_t{8} << 20;
constexpr size_t kIdleMax = 16;
const char kStateKey = 0;  // Its address is the registry key of the LuaState.

LuaState& state_of(lua_State* lua) {
  lua_pushlightuserdata(lua, const_cast<char*>(&kStateKey));
  lua_rawget(lua, LUA_REGISTRYINDEX);
  auto* const state = static_cast<LuaState*>(lua_touserdata(lua, -1));
  lua_pop(lua, 1);
  return *state;
}

int raise(lua_State* lua, const char* text) {
  push_field(lua, "err", text);
  return lua_error(lua);
}

// ---- redis.*

int call_safely(lua_State* lua) {
  state_of(lua).server().call(lua);
  return 1;
}

int call(lua_State* lua) {
  call_safely(lua);
  if (!lua_istable(lua, -1)) return 1;
  lua_pushliteral(lua, "err");
  lua_rawget(lua, -2);
  const bool has_failed = !lua_isnil(lua, -1);
  lua_pop(lua, 1);
  if (has_failed) return lua_error(lua);
  return 1;
}

// Pushes the reply table. Returns false, and sets `err`, unless the only argument is a string.
bool begin_reply(lua_State* lua) {
  const bool good = lua_gettop(lua) == 1 && lua_type(lua, 1) == LUA_TSTRING;
  lua_createtable(lua, 0, 1);
  if (!good) set_text(lua, "err", "ERR wrong number or type of arguments");
  return good;
}

// A message of a single word has no error code, so it gets the prefix "ERR".
int error_reply(lua_State* lua) {
  if (!begin_reply(lua)) return 1;
  std::string_view text = lua_text(lua, 1);
  if (text.starts_with('-')) text.remove_prefix(1);
  push_text(lua, text.contains(' ') ? "" : "ERR ");
  push_text(lua, text);
  lua_concat(lua, 2);
  lua_setfield(lua, -2, "err");
  return 1;
}

int status_reply(lua_State* lua) {
  if (begin_reply(lua)) set_text(lua, "ok", lua_text(lua, 1));
  return 1;
}

int sha1hex(lua_State* lua) {
  if (lua_gettop(lua) != 1) return raise(lua, "ERR wrong number of arguments");
  const runtime::Sha1 digest = runtime::sha1(lua_text(lua, 1));
  char text[2 * sizeof(digest)];
  boost::algorithm::hex_lower(digest.begin(), digest.end(), text);
  lua_pushlstring(lua, text, sizeof(text));
  return 1;
}

int log_message(lua_State* lua) {
  constexpr spdlog::level::level_enum kLevels[] = {spdlog::level::debug, spdlog::level::debug,
                                                   spdlog::level::info, spdlog::level::warn};
  const int values = lua_gettop(lua);
  if (values < 2) return raise(lua, "ERR redis.log() requires two arguments or more.");
  if (lua_isnumber(lua, 1) == 0) {
    return raise(lua, "ERR First argument must be a number (log level).");
  }
  const auto level = lua_tointeger(lua, 1);
  if (level < 0 || level > 3) return raise(lua, "ERR Invalid log level.");
  LuaText text(lua);
  for (int i = 2; i <= values; ++i) {
    if (i > 2) text.push_back(' ');
    if (lua_isstring(lua, i) != 0) text.append(lua_text(lua, i));
  }
  spdlog::log(kLevels[level], "Script: {}", text.view());
  return 0;
}

int set_protocol(lua_State* lua) {
  if (lua_gettop(lua) != 1) return raise(lua, "ERR redis.setresp() requires one argument.");
  const auto protocol = lua_tointeger(lua, 1);
  if (protocol != 2 && protocol != 3) return raise(lua, "ERR RESP version must be 2 or 3.");
  state_of(lua).server().set_protocol(static_cast<int>(protocol));
  return 0;
}

int check_permission(lua_State* lua) {
  const char* const error = state_of(lua).server().check_permission(lua);
  return error == nullptr ? 1 : raise(lua, error);
}

// Stubs for functions that have no effect. Every change is replicated, whatever a script requests.
int return_true(lua_State* lua) {
  lua_pushboolean(lua, 1);
  return 1;
}

int return_nothing(lua_State* /*lua*/) { return 0; }

constexpr luaL_Reg kRedisFunctions[] = {{"call", &call},
                                        {"pcall", &call_safely},
                                        {"error_reply", &error_reply},
                                        {"status_reply", &status_reply},
                                        {"sha1hex", &sha1hex},
                                        {"log", &log_message},
                                        {"setresp", &set_protocol},
                                        {"acl_check_cmd", &check_permission},
                                        {"replicate_commands", &return_true},
                                        {"set_repl", &return_nothing},
                                        {"breakpoint", &return_nothing},
                                        {"debug", &return_nothing},
                                        {nullptr, nullptr}};

struct Number {
  const char* name;
  int value;
};
constexpr Number kRedisNumbers[] = {{"LOG_DEBUG", 0},   {"LOG_VERBOSE", 1},  {"LOG_NOTICE", 2},
                                    {"LOG_WARNING", 3}, {"REPL_NONE", 0},    {"REPL_AOF", 1},
                                    {"REPL_SLAVE", 2},  {"REPL_REPLICA", 2}, {"REPL_ALL", 3}};

int version_number(std::string_view version) {
  int number = 0;
  while (!version.empty()) {
    int part = 0;
    const auto [end, _] = std::from_chars(version.data(), version.data() + version.size(), part);
    number = number << 8 | part;
    version.remove_prefix(std::min(version.size(), static_cast<size_t>(end - version.data()) + 1));
  }
  return number;
}

void push_redis(lua_State* lua, const std::string& version) {
  lua_newtable(lua);
  luaL_register(lua, nullptr, kRedisFunctions);
  for (const Number& number : kRedisNumbers) {
    lua_pushinteger(lua, number.value);
    lua_setfield(lua, -2, number.name);
  }
  set_text(lua, "REDIS_VERSION", version);
  lua_pushinteger(lua, version_number(version));
  lua_setfield(lua, -2, "REDIS_VERSION_NUM");
}

// The CPU time of the process, in seconds.
int os_clock(lua_State* lua) {
  lua_pushnumber(lua, static_cast<lua_Number>(std::clock()) / CLOCKS_PER_SEC);
  return 1;
}

// Of Lua's os library, scripts get only clock().
int open_os(lua_State* lua) {
  lua_newtable(lua);
  lua_pushcfunction(lua, &os_clock);
  lua_setfield(lua, -2, "clock");
  return 1;
}

void push_natives(lua_State* lua, const std::string& version) {
  constexpr luaL_Reg kLibraries[] = {{"cjson", &open_json},
                                     {"cmsgpack", &open_message_pack},
                                     {"os", &open_os},
                                     {"struct", &open_struct}};
  lua_newtable(lua);
  push_redis(lua, version);
  lua_setfield(lua, -2, "redis");
  lua_newtable(lua);
  for (const luaL_Reg& library : kLibraries) {
    lua_pushcfunction(lua, library.func);
    lua_call(lua, 0, 1);
    lua_setfield(lua, -2, library.name);
  }
  lua_setfield(lua, -2, "libraries");
  lua_newtable(lua);
  lua_pushvalue(lua, -1);
  lua_setfield(lua, LUA_REGISTRYINDEX, kReadonlyTables);
  lua_setfield(lua, -2, "readonly");
}

// ---- long-running scripts

void poll_hook(lua_State* lua, lua_Debug* /*place*/) { poll_server(lua); }

}  // namespace

void poll_server(lua_State* lua) {
  const char* const why = state_of(lua).server().poll();
  if (why == nullptr) return;
  // If the script catches this error, the hook raises it again on the next line.
  lua_sethook(lua, &poll_hook, kEndsAnyway, 0);
  raise(lua, why);
}

LuaState::LuaState(const std::string& redis_version, uint64_t seed)
    : lua_(luaL_newstate()), heap_(lua_) {
  for (const lua_CFunction open : {&luaopen_base, &luaopen_table, &luaopen_string, &luaopen_math,
                                   &luaopen_bit, &luaopen_debug}) {
    lua_pushcfunction(lua_, open);
    lua_call(lua_, 0, 0);
  }
  replace_base(lua_, seed);
  replace_strings(lua_);
  install_guards(lua_);
  lua_pushlightuserdata(lua_, const_cast<char*>(&kStateKey));
  lua_pushlightuserdata(lua_, this);
  lua_rawset(lua_, LUA_REGISTRYINDEX);
  push_natives(lua_, redis_version);
  const int natives = lua_gettop(lua_);
  luaL_loadbuffer(lua_, kLuaSandbox.data(), kLuaSandbox.size(), "=sandbox");
  lua_pushvalue(lua_, natives);
  lua_call(lua_, 1, 4);
  const int sandbox = lua_gettop(lua_);
  luaL_loadbuffer(lua_, kLuaLibrary.data(), kLuaLibrary.size(), "=library");
  lua_pushvalue(lua_, natives);
  lua_pushvalue(lua_, sandbox);
  lua_call(lua_, 2, 2);
  end_load_ = luaL_ref(lua_, LUA_REGISTRYINDEX);
  load_ = luaL_ref(lua_, LUA_REGISTRYINDEX);
  lua_pop(lua_, 1);
  describe_ = luaL_ref(lua_, LUA_REGISTRYINDEX);
  globals_ = luaL_ref(lua_, LUA_REGISTRYINDEX);
  lua_replace(lua_, LUA_GLOBALSINDEX);
  lua_pop(lua_, 1);
}

LuaState::~LuaState() {
  idle_.clear();
  // In the middle of a cycle, lua_close() may free what a finalizer needs (CVE-2024-46981).
  lua_gc(lua_, LUA_GCCOLLECT, 0);
  lua_close(lua_);
}

runtime::Result<int> LuaState::compile_chunk(std::string_view text, const char* name) {
  heap_.set_enforced(true);
  const int status = load_text(lua_, text, name);
  heap_.set_enforced(false);
  if (status == 0) return luaL_ref(lua_, LUA_REGISTRYINDEX);
  std::string problem(lua_text(lua_, -1));
  lua_pop(lua_, 1);
  relieve_heap();
  return runtime::fail(std::move(problem));
}

// Frees memory after heavy use, so that one script's leftovers do not make the next one fail. KEYS
// and ARGV are reset because the script may have stored data in them.
void LuaState::relieve_heap() {
  if (!heap_.under_pressure()) return;
  for (const char* const name : {"KEYS", "ARGV"}) set_arguments(name, {});
  heap_.collect();
}

runtime::Result<std::vector<LuaState::Function>> LuaState::load_library(std::string_view text,
                                                                        ScriptServer& server) {
  const auto library = compile_chunk(text, "@user_function");
  if (!library) return runtime::fail("ERR Error compiling function: " + library.error().message);
  std::unique_ptr<Thread> thread = begin(load_);
  lua_rawgeti(thread->lua, LUA_REGISTRYINDEX, *library);
  forget(*library);
  resume(*thread, server);
  std::string problem;
  if (thread->status != 0) {
    if (lua_istable(thread->lua, -1)) {
      lua_pushliteral(thread->lua, "err");
      lua_rawget(thread->lua, -2);
    }
    problem = lua_text(thread->lua, -1);
  }
  std::vector<Function> functions = take_functions();
  end(std::move(thread));
  if (problem.empty()) return functions;
  for (const Function& function : functions) forget(function.reference);
  return runtime::fail("ERR Error registering functions: " + problem);
}

std::vector<LuaState::Function> LuaState::take_functions() {
  std::vector<Function> functions;
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, end_load_);
  lua_call(lua_, 0, 1);
  const int count = static_cast<int>(lua_objlen(lua_, -1));
  for (int i = 1; i <= count; ++i) {
    Function& function = functions.emplace_back();
    lua_rawgeti(lua_, -1, i);
    lua_getfield(lua_, -1, "name");
    function.name = lua_text(lua_, -1);
    lua_getfield(lua_, -2, "description");
    if (!lua_isnil(lua_, -1)) function.description = lua_text(lua_, -1);
    lua_getfield(lua_, -3, "flags");
    function.flags = static_cast<uint32_t>(lua_tointeger(lua_, -1));
    lua_getfield(lua_, -4, "callback");
    function.reference = luaL_ref(lua_, LUA_REGISTRYINDEX);
    lua_pop(lua_, 4);
  }
  lua_pop(lua_, 1);
  return functions;
}

// ---- threads

// The error handler at stack index 1 records where an error was raised (lua_sandbox.h).
LuaState::Thread::Thread(lua_State* parent)
    : lua(lua_newthread(parent)),
      reference(luaL_ref(parent, LUA_REGISTRYINDEX)),
      fiber(kStackBytes, [this] { status = lua_pcall(lua, lua_gettop(lua) - 2, 1, 1); }) {}

std::unique_ptr<LuaState::Thread> LuaState::begin(int function) {
  std::unique_ptr<Thread> thread;
  if (idle_.empty()) {
    thread = std::make_unique<Thread>(lua_);
  } else {
    thread = std::move(idle_.back());
    idle_.pop_back();
  }
  lua_sethook(thread->lua, &poll_hook, LUA_MASKCOUNT, kInstructionsPerPoll);
  lua_rawgeti(thread->lua, LUA_REGISTRYINDEX, describe_);
  lua_rawgeti(thread->lua, LUA_REGISTRYINDEX, function);
  return thread;
}

bool LuaState::resume(Thread& thread, ScriptServer& server) {
  server_ = &server;
  running_ = &thread;
  heap_.set_enforced(true);
  thread.ended = thread.fiber.resume();
  heap_.set_enforced(false);
  return thread.ended;
}

void LuaState::end(std::unique_ptr<Thread> thread) {
  if (thread->ended && idle_.size() < kIdleMax && !heap_.under_pressure()) {
    lua_settop(thread->lua, 0);
    return idle_.push_back(std::move(thread));
  }
  const int reference = thread->reference;
  thread.reset();
  forget(reference);
  relieve_heap();
}

void LuaState::push_array(lua_State* lua, Args values) {
  lua_createtable(lua, static_cast<int>(values.size()), 0);
  for (size_t i = 0; i < values.size(); ++i) {
    push_text(lua, values[i]);
    lua_rawseti(lua, -2, static_cast<int>(i + 1));
  }
}

void LuaState::set_arguments(const char* name, Args values) {
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, globals_);
  lua_pushstring(lua_, name);
  push_array(lua_, values);
  lua_rawset(lua_, -3);
  lua_pop(lua_, 1);
}

int LuaState::take_arguments(const char* name) {
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, globals_);
  lua_pushstring(lua_, name);
  lua_rawget(lua_, -2);
  const int reference = luaL_ref(lua_, LUA_REGISTRYINDEX);
  lua_pop(lua_, 1);
  return reference;
}

void LuaState::put_arguments(const char* name, int reference) {
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, globals_);
  lua_pushstring(lua_, name);
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, reference);
  lua_rawset(lua_, -3);
  lua_pop(lua_, 1);
  forget(reference);
}

}  // namespace quorate::redis
