// IsolationCheck decides whether the parts of a search may show only some changes of a transaction,
// so that the search must be repeated (docs/internals/search.md, "Transactions").
//
// After two such attempts it pauses the writes of all clients, so that the search does not starve.
// The result never depends on that pause. Thread: that of the client's shard.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "quorate/engine/shard_env.h"
#include "quorate/session/connection/client_pause.h"

namespace quorate::redis::search {

class IsolationCheck {
 public:
  enum class Verdict : uint8_t { isolated, repeat, give_up, malformed };

  IsolationCheck(ShardEnv& env, ClientPause& client_pause)
      : env_(env), client_pause_(client_pause) {}

  // Call it before the parts are requested.
  void begin_attempt() { began_us_ = now_us(); }
  // Removes the stamps from the parts (shard/transaction_trace.h).
  Verdict end_attempt(std::span<std::string> parts);
  // Call it after the last attempt, whatever its outcome.
  void end_pause();
  bool has_paused() const { return pause_.has_value(); }

 private:
  struct Pause {
    int64_t id = 0;
    uint64_t end_us = 0;
  };

  uint64_t now_us() const { return env_.loop().clock().monotonic_us(); }
  void set_paused(int64_t id, bool paused);

  ShardEnv& env_;
  ClientPause& client_pause_;
  uint64_t began_us_ = 0;
  std::vector<uint64_t> marks_;  // of the previous attempt
  unsigned failed_attempts_ = 0;
  std::optional<Pause> pause_;
};

}  // namespace quorate::redis::search
