// LuaState: the Lua interpreter of a shard, with Redis's sandbox and libraries.
//
// It is Lua 5.1, which scripts for Redis were written for. Each script runs on a thread of Lua and
// on a C stack of its own (runtime/fiber.h), so that it can be left in the middle of anything that
// it does. Thread: the shard's. Source: Redis 7.2 script_lua.c.
#pragma once

#include <cstddef>
#include <lua.hpp>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/scripts/lua_heap.h"
#include "quorate/protocol/resp/request_parser.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/fiber.h"

namespace quorate::redis {

// The server as a running script sees it. Its functions are called from Lua: they may raise no
// error while they own anything. Each may leave the script (LuaState::leave()).
class ScriptServer {
 public:
  virtual ~ScriptServer() = default;
  // redis.pcall(): pushes the reply.
  virtual void call(lua_State* lua) = 0;
  virtual void set_protocol(int protocol) = 0;
  // redis.acl_check_cmd(): pushes whether the caller may run the command. Else returns an error.
  virtual const char* check_permission(lua_State* lua) = 0;
  // Is asked now and then while the script runs. Returns why it has to end, or null.
  virtual const char* look() = 0;
};

class LuaState {
 public:
  // A script under way.
  struct Thread {
    explicit Thread(lua_State* parent);

    lua_State* const lua;
    const int reference;  // keeps it
    bool ended = true;
    int status = 0;  // as lua_pcall() returned it: the value or the error is at the top
    runtime::Fiber fiber;
  };

  // `redis_version`: the one that redis.REDIS_VERSION answers. `seed`: of math.random(), so that
  // scripts elsewhere draw other numbers.
  LuaState(const std::string& redis_version, uint64_t seed);
  ~LuaState();
  LuaState(const LuaState&) = delete;
  LuaState& operator=(const LuaState&) = delete;

  // A reference to a function that does what `text` says. The error is Lua's.
  runtime::Result<int> compile(std::string_view text) {
    return compile_chunk(text, "@user_script");
  }
  void forget(int reference) { luaL_unref(lua_, LUA_REGISTRYINDEX, reference); }

  // What a library has registered.
  struct Function {
    std::string name;
    std::optional<std::string> description;
    uint32_t flags = 0;  // script_flag
    int reference = LUA_NOREF;
  };
  // Runs the code of a library. The error is the text of a reply.
  runtime::Result<std::vector<Function>> load_library(std::string_view text, ScriptServer& server);

  // Makes a thread ready to run the function, with the arguments that are pushed then.
  std::unique_ptr<Thread> begin(int function);
  static void push_array(lua_State* lua, Args values);
  // Runs the thread until it has ended, which it returns, or is left.
  bool resume(Thread& thread, ScriptServer& server);
  // Lets resume() return. REQUIRES: called by the server while the script runs.
  void leave() { running_->fiber.leave(); }
  // Also one that has not ended.
  void end(std::unique_ptr<Thread> thread);

  // KEYS and ARGV, of which there is one each: whoever leaves a script takes them along.
  void set_arguments(const char* name, Args values);
  int take_arguments(const char* name);
  void put_arguments(const char* name, int reference);

  // The limit of the heap applies while code is compiled or runs.
  LuaHeap& heap() { return heap_; }
  ScriptServer& server() { return *server_; }

 private:
  std::vector<Function> take_functions();
  runtime::Result<int> compile_chunk(std::string_view text, const char* name);
  void relieve_heap();

  lua_State* lua_;
  LuaHeap heap_;
  int globals_ = LUA_NOREF;                      // the table behind what scripts see
  int describe_ = LUA_NOREF;                     // makes errors of what went wrong
  int load_ = LUA_NOREF, end_load_ = LUA_NOREF;  // lua_library.h
  std::vector<std::unique_ptr<Thread>> idle_;
  Thread* running_ = nullptr;
  ScriptServer* server_ = nullptr;  // of the script that runs
};

}  // namespace quorate::redis
