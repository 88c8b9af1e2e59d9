// LuaHeap is the allocator of one Lua interpreter, and enforces its memory limit.
//
// A refused allocation raises Lua's "not enough memory". Outside a protected call that would end
// the process, so the limit is enforced only around protected calls. Lua 5.1 does not collect
// garbage when an allocation fails, so the heap forces several full collection cycles as it
// approaches the limit. Thread: the interpreter's. Sizes are in bytes.
#pragma once

#include <cstddef>
#include <lua.hpp>
#include <utility>

namespace quorate::redis {

class LuaHeap {
 public:
  static constexpr size_t kDefaultLimitBytes = size_t{512} << 20;

  // Becomes the allocator of `lua`.
  // REQUIRES: `lua` comes from luaL_newstate() and is closed before the heap is destroyed.
  explicit LuaHeap(lua_State* lua);
  LuaHeap(const LuaHeap&) = delete;
  LuaHeap& operator=(const LuaHeap&) = delete;

  static LuaHeap& of(lua_State* lua);

  size_t bytes() const { return bytes_; }
  size_t limit_bytes() const { return limit_bytes_; }
  void set_limit(size_t bytes);
  // Returns whether the limit was enforced before.
  bool set_enforced(bool on) { return std::exchange(enforced_, on); }

  // Raises "not enough memory" in `lua` unless `bytes` more fit. Collects garbage first if needed.
  void require(lua_State* lua, size_t bytes);

  // Whether the heap has come near its limit since the last call of collect().
  bool under_pressure() const { return under_pressure_; }
  // Frees all garbage, and returns it to the system. REQUIRES: the limit is not enforced.
  void collect();

 private:
  static void* allocate(void* heap, void* block, size_t old_bytes, size_t new_bytes);
  bool fits(size_t bytes) const { return bytes_ <= limit_bytes_ && bytes <= limit_bytes_ - bytes_; }
  size_t next_collection() const;
  void hurry_collector();

  lua_State* const lua_;
  size_t bytes_;
  size_t limit_bytes_ = kDefaultLimitBytes;
  size_t collect_at_bytes_ = kDefaultLimitBytes / 2;
  bool enforced_ = false;
  bool under_pressure_ = false;
};

}  // namespace quorate::redis
