#include "quorate/scripts/lua_heap.h"

#include <algorithm>
#include <cstdlib>

#include "quorate/runtime/allocator.h"

namespace quorate::redis {
namespace {

// Arguments of LUA_GCSETSTEPMUL.
constexpr int kWholeCyclePerStep = 0;
constexpr int kIncrementalSteps = LUAI_GCMUL;

size_t counted_bytes(lua_State* lua) {
  return static_cast<size_t>(lua_gc(lua, LUA_GCCOUNT, 0)) * 1024 +
         static_cast<size_t>(lua_gc(lua, LUA_GCCOUNTB, 0));
}

}  // namespace

LuaHeap::LuaHeap(lua_State* lua) : lua_(lua), bytes_(counted_bytes(lua)) {
  lua_setallocf(lua, &allocate, this);
}

LuaHeap& LuaHeap::of(lua_State* lua) {
  void* heap = nullptr;
  lua_getallocf(lua, &heap);
  return *static_cast<LuaHeap*>(heap);
}

void LuaHeap::set_limit(size_t bytes) {
  if (std::exchange(limit_bytes_, bytes) != bytes) collect_at_bytes_ = next_collection();
}

void LuaHeap::require(lua_State* lua, size_t bytes) {
  if (fits(bytes)) return;
  if (bytes <= limit_bytes_) lua_gc(lua, LUA_GCCOLLECT, 0);
  // Only a refused allocation raises an error with the status LUA_ERRMEM.
  if (enforced_ && !fits(bytes)) lua_newuserdata(lua, limit_bytes_);
}

// Each cycle only halves Lua's string table and its buffer for concatenation.
void LuaHeap::collect() {
  size_t before = 0;
  do {
    before = bytes_;
    lua_gc(lua_, LUA_GCCOLLECT, 0);
  } while (bytes_ + limit_bytes_ / 512 < before);
  lua_gc(lua_, LUA_GCSETSTEPMUL, kIncrementalSteps);
  under_pressure_ = false;
  // Otherwise the next large script would add as much to the process again.
  runtime::release_free_memory();
}

// Returns the heap size that triggers the next collection. It is halfway to the limit, but far
// enough away that a full heap is not collected constantly.
size_t LuaHeap::next_collection() const {
  const size_t room = limit_bytes_ - std::min(bytes_, limit_bytes_);
  return bytes_ + std::max(room / 2, limit_bytes_ / 16);
}

// The collector cannot run inside an allocation. These calls only set fields, which make it run at
// its next opportunity.
void LuaHeap::hurry_collector() {
  under_pressure_ = true;
  collect_at_bytes_ = next_collection();
  lua_gc(lua_, LUA_GCSETSTEPMUL, kWholeCyclePerStep);
  lua_gc(lua_, LUA_GCRESTART, 0);
}

void* LuaHeap::allocate(void* heap, void* block, size_t old_bytes, size_t new_bytes) {
  LuaHeap& self = *static_cast<LuaHeap*>(heap);
  if (new_bytes == 0) {
    std::free(block);
    self.bytes_ -= old_bytes;
    self.collect_at_bytes_ = std::min(self.collect_at_bytes_, self.next_collection());
    return nullptr;
  }
  if (self.enforced_ && new_bytes > old_bytes && !self.fits(new_bytes - old_bytes)) {
    self.hurry_collector();
    return nullptr;
  }
  void* const resized = std::realloc(block, new_bytes);
  if (resized == nullptr) return nullptr;
  self.bytes_ = self.bytes_ - old_bytes + new_bytes;
  if (self.bytes_ > self.collect_at_bytes_) self.hurry_collector();
  return resized;
}

}  // namespace quorate::redis
