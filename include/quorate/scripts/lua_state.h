// LuaState is the Lua interpreter of a shard, with Redis's sandbox and libraries.
//
// It is Lua 5.1, which scripts for Redis were written for. Each script runs on its own Lua thread
// and its own C stack (runtime/fiber.h), so that it can be suspended at any point.
//
// Thread: the shard's. Source: Redis 7.2 script_lua.c.
#pragma once

#include <cstddef>
#include <lua.hpp>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/protocol/resp/request_parser.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/fiber.h"
#include "quorate/scripts/lua_heap.h"

namespace quorate::redis {

// ScriptServer is the interface through which a running script uses the server. Its methods are
// called from Lua, so they must not raise a Lua error while they own a resource. Each of them may
// suspend the script (LuaState::leave()).
class ScriptServer {
 public:
  virtual ~ScriptServer() = default;
  // Implements redis.pcall(): runs the command and pushes its reply.
  virtual void call(lua_State* lua) = 0;
  virtual void set_protocol(int protocol) = 0;
  // Implements redis.acl_check_cmd(): pushes whether the caller may run the command and returns
  // null, or returns an error text.
  virtual const char* check_permission(lua_State* lua) = 0;
  // Called periodically while the script runs. Returns the error that terminates it, or null.
  virtual const char* poll() = 0;
};

class LuaState {
 public:
  // The Lua thread and the fiber on which one script runs.
  struct Thread {
    explicit Thread(lua_State* parent);

    lua_State* const lua;
    const int reference;  // This registry reference keeps the Lua thread alive.
    bool ended = true;
    // The result of lua_pcall(). The script's value or error is at the top of the stack.
    int status = 0;
    runtime::Fiber fiber;
  };

  // `redis_version` is the value of redis.REDIS_VERSION. `seed` seeds math.random(), so that other
  // interpreters produce different numbers.
  LuaState(const std::string& redis_version, uint64_t seed);
  ~LuaState();
  LuaState(const LuaState&) = delete;
  LuaState& operator=(const LuaState&) = delete;

  // Compiles `text` and returns a registry reference to the function, or Lua's error message.
  runtime::Result<int> compile(std::string_view text) {
    return compile_chunk(text, "@user_script");
  }
  void forget(int reference) { luaL_unref(lua_, LUA_REGISTRYINDEX, reference); }

  // A function that a library has registered.
  struct Function {
    std::string name;
    std::optional<std::string> description;
    uint32_t flags = 0;  // bits from script_flag
    int reference = LUA_NOREF;
  };
  // Runs the code of a library and returns its functions. An error is the text of an error reply.
  runtime::Result<std::vector<Function>> load_library(std::string_view text, ScriptServer& server);

  // Prepares a thread to run `function`. The caller then pushes the arguments.
  std::unique_ptr<Thread> begin(int function);
  static void push_array(lua_State* lua, Args values);
  // Runs the thread until the script ends or is suspended. Returns true if it has ended.
  bool resume(Thread& thread, ScriptServer& server);
  // Suspends the running script, so that resume() returns.
  // REQUIRES: called by the ScriptServer while the script runs.
  void leave() { running_->fiber.leave(); }
  // Releases a thread, even if its script has not ended.
  void end(std::unique_ptr<Thread> thread);

  // These access the globals KEYS and ARGV, which all scripts of the interpreter share. A caller
  // that suspends a script saves them with take_arguments() and restores them with put_arguments().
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
  int globals_ = LUA_NOREF;                      // the table under the read-only globals
  int describe_ = LUA_NOREF;                     // the error handler of lua_sandbox.h
  int load_ = LUA_NOREF, end_load_ = LUA_NOREF;  // the two functions of lua_library.h
  std::vector<std::unique_ptr<Thread>> idle_;
  Thread* running_ = nullptr;
  ScriptServer* server_ = nullptr;  // the server of the running script
};

}  // namespace quorate::redis
