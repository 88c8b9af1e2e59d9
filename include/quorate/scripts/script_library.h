// ScriptLibrary is a shard's script cache, indexed by the SHA1 of each script's text.
//
// Every script that was loaded or has run is sent to every shard of every node. So EVALSHA works on
// any node, and a script can run where its keys are. Scripts from SCRIPT LOAD stay in memory until
// SCRIPT FLUSH or the end of the process. Of the scripts that came only from EVAL, the 500 most
// recently used are kept, as in Redis 7.4. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/engine/client_state.h"
#include "quorate/protocol/table/command.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/random.h"
#include "quorate/scripts/lua_state.h"

namespace quorate::redis {

class ScriptRun;

// The flags that a script declares in its shebang line, or a function when it is registered.
namespace script_flag {
inline constexpr Bits kNoWrites = 1u << 0;
inline constexpr Bits kAllowOom = 1u << 1;
inline constexpr Bits kAllowStale = 1u << 2;
inline constexpr Bits kNoCluster = 1u << 3;
inline constexpr Bits kAllowCrossSlotKeys = 1u << 4;
}  // namespace script_flag
inline constexpr NamedBit kScriptFlags[] = {
    {script_flag::kNoWrites, "no-writes"},
    {script_flag::kAllowOom, "allow-oom"},
    {script_flag::kAllowStale, "allow-stale"},
    {script_flag::kNoCluster, "no-cluster"},
    {script_flag::kAllowCrossSlotKeys, "allow-cross-slot-keys"}};

// A compiled EVAL script or library function.
struct Script {
  Script(std::shared_ptr<LuaState> interpreter, int its_function)
      : lua(std::move(interpreter)), function(its_function) {}
  ~Script() { lua->forget(function); }
  Script(const Script&) = delete;
  Script& operator=(const Script&) = delete;

  const std::shared_ptr<LuaState> lua;
  const int function;  // a reference in the registry of `lua`
  // The name of a function, or the SHA1 of an EVAL script's text as 40 lower-case hex digits.
  std::string name;
  std::string text;  // only for an EVAL script
  bool is_function = false;
  std::optional<Bits> flags;  // unset if the script has no shebang line
  // Which keys the script has used so far. `any` means that it has used keys other than its
  // declared keys and those stored together with them; later runs then lock more from the start.
  enum class Reach : uint8_t { unknown, declared, any };
  // Calls with a hash tag or a colocation rule have their own, because they usually keep to a slot.
  Reach reach = Reach::unknown, reach_with_tag = Reach::unknown;
  // ScriptLibrary maintains these for an evictable script: its position in the LRU list, and how
  // many evictable scripts had been added when it was last sent to all shards.
  std::optional<std::list<Script*>::iterator> lru_place;
  std::optional<uint64_t> shared_at;

  bool has(Bits flag) const { return flags && (*flags & flag) != 0; }
};

class ScriptLibrary {
 public:
  enum class Keep : uint8_t { until_evicted, until_flushed };
  static constexpr size_t kEvictableMax = 500;

  // REQUIRES: `random` outlives the library.
  ScriptLibrary(std::string redis_version, runtime::Random& random)
      : redis_version_(std::move(redis_version)), random_(random) {
    client_.is_script = true;
  }

  static std::string digest_of(std::string_view text);

  // Looks up a script by its digest, ignoring case. Returns null if there is none.
  std::shared_ptr<Script> find(std::string_view digest) const;
  // Compiles and caches a script, unless it is cached. An error is the text of an error reply.
  runtime::Result<std::shared_ptr<Script>> add(std::string_view text, Keep keep);
  // Adds a script that another shard has compiled successfully.
  void learn(std::string_view text, Keep keep);
  // Records a call of a cached script. Returns whether it must now be sent to all other shards,
  // because it is new or because they do not see its calls and might evict it.
  bool note_call(Script& script);
  // Empties the cache. Running scripts continue.
  void clear();

  size_t size() const { return scripts_.size(); }
  uint64_t evicted() const { return evicted_; }
  void reset_statistics() { evicted_ = 0; }
  size_t text_bytes() const { return text_bytes_; }
  size_t memory_bytes() const { return lua_ == nullptr ? 0 : lua_->heap().bytes(); }
  // Returns the interpreter, which is created on first use.
  const std::shared_ptr<LuaState>& lua();
  // Returns the pseudo-client under which the commands of scripts run.
  ClientState& client() { return client_; }

  // Returns the script on this shard that has run for longer than busy-reply-threshold, or null.
  ScriptRun* busy() const { return busy_; }
  void set_busy(ScriptRun* run) { busy_ = run; }

 private:
  void evict_oldest();

  std::string redis_version_;
  runtime::Random& random_;
  std::shared_ptr<LuaState> lua_;
  boost::unordered_flat_map<std::string, std::shared_ptr<Script>> scripts_;
  // The same scripts. This saves EVAL the computation of a SHA1.
  boost::unordered_flat_map<std::string_view, std::shared_ptr<Script>> by_text_;
  std::list<Script*> lru_;  // the scripts that may be evicted, least recently used first
  uint64_t evictable_added_ = 0, evicted_ = 0;
  size_t text_bytes_ = 0;
  ClientState client_;
  ScriptRun* busy_ = nullptr;
};

}  // namespace quorate::redis
