// ScriptLibrary: the scripts that a shard knows, by the SHA1 of their text.
//
// Every shard of every node knows every script that was loaded or has run: whoever is asked for it
// by its digest has it, and it runs where its keys are. Those of SCRIPT LOAD are kept in memory
// until SCRIPT FLUSH or the end of the process; of those that only EVAL has brought, the 500 that
// were used last, as in Redis 7.4. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/dispatch/engine/client_state.h"
#include "quorate/dispatch/scripts/lua_state.h"
#include "quorate/protocol/table/command.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/random.h"

namespace quorate::redis {

class ScriptRun;

// What a script says of itself, in its first line or when it is registered as a function.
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

// One of EVAL, or a function of a library.
struct Script {
  Script(std::shared_ptr<LuaState> interpreter, int its_function)
      : lua(std::move(interpreter)), function(its_function) {}
  ~Script() { lua->forget(function); }
  Script(const Script&) = delete;
  Script& operator=(const Script&) = delete;

  const std::shared_ptr<LuaState> lua;
  const int function;  // there
  std::string name;    // of EVAL's the SHA1 of the text: 40 hex digits, in lower case
  std::string text;    // of EVAL's
  bool is_function = false;
  std::optional<Bits> flags;  // nothing: it has no first line that could say
  // Which keys it has used so far. If others than those that it declares, and what lives with them,
  // it holds more than these from the beginning.
  enum class Reach : uint8_t { unknown, declared, any };
  Reach reach = Reach::unknown;
  // ScriptLibrary's, of a script that may be evicted: its place in the LRU list, and how many such
  // scripts had been added when all shards last heard of it.
  std::optional<std::list<Script*>::iterator> lru_place;
  std::optional<uint64_t> shared_at;

  bool has(Bits flag) const { return flags && (*flags & flag) != 0; }
};

class ScriptLibrary {
 public:
  enum class Keep : uint8_t { until_evicted, until_flushed };
  static constexpr size_t kEvictableMax = 500;

  // REQUIRES: `random` outlives it.
  ScriptLibrary(std::string redis_version, runtime::Random& random)
      : redis_version_(std::move(redis_version)), random_(random) {}

  static std::string digest_of(std::string_view text);

  // Null if there is none. In any case of its letters.
  std::shared_ptr<Script> find(std::string_view digest) const;
  // The error is the text of a reply.
  runtime::Result<std::shared_ptr<Script>> add(std::string_view text, Keep keep);
  // Takes in what another shard found good.
  void learn(std::string_view text, Keep keep);
  // Notes a call of the script, which is in the library. Returns whether all other shards have to
  // learn it now: it is new, or they might evict it because they do not see its calls.
  bool note_call(Script& script);
  // Scripts that are running go on.
  void clear();

  size_t size() const { return scripts_.size(); }
  uint64_t evicted() const { return evicted_; }
  void reset_statistics() { evicted_ = 0; }
  size_t text_bytes() const { return text_bytes_; }
  size_t memory_bytes() const { return lua_ == nullptr ? 0 : lua_->heap().bytes(); }
  // Made when the first script comes.
  const std::shared_ptr<LuaState>& lua();
  // Whom the commands see that a script calls.
  ClientState& client() { return client_; }

  // The script on this shard that runs for longer than busy-reply-threshold, or null.
  std::shared_ptr<ScriptRun> busy() const { return busy_.lock(); }
  void set_busy(const std::shared_ptr<ScriptRun>& run) { busy_ = run; }

 private:
  void evict_oldest();

  std::string redis_version_;
  runtime::Random& random_;
  std::shared_ptr<LuaState> lua_;
  boost::unordered_flat_map<std::string, std::shared_ptr<Script>> scripts_;
  std::list<Script*> lru_;  // the scripts that may be evicted, least recently used first
  uint64_t evictable_added_ = 0, evicted_ = 0;
  size_t text_bytes_ = 0;
  ClientState client_;
  std::weak_ptr<ScriptRun> busy_;
};

}  // namespace quorate::redis
