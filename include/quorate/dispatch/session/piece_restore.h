// PieceRestore writes the pieces of one value (rdb/value_pieces.h) under a lock on its key.
//
// The first piece takes the lock and the last one releases it, so no other client sees a part of
// the value. If a piece is refused, or the restore is aborted, the partial key is removed. The
// restore ends after the last piece or the first error. Thread: the connection's shard (`origin`).
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/transactions/key_lock.h"

namespace quorate::redis {

class PieceRestore : public std::enable_shared_from_this<PieceRestore> {
 public:
  using Replied = KeyLock::Replied;
  static constexpr uint64_t kIdleUs = 15'000'000;

  PieceRestore(ShardEngine& origin, const Request& request, KeyLock::Crash crash)
      : origin_(origin), lock_(std::make_shared<KeyLock>(origin, request, crash)) {}

  KeyLock& lock() { return *lock_; }
  // `words` are the arguments of DYN.RESTORE or, for the only piece, of RESTORE. REQUIRES: the
  // restore has not ended, and the previous piece has its reply.
  void write(std::vector<std::string> words, bool last, Replied replied);
  // May be called while a piece is under way.
  void abort();
  // Calls `idle` after each period of kIdleUs in which no piece was under way.
  void on_idle(std::function<void()> idle);

 private:
  void written(std::string_view reply, bool last, Replied replied);
  void release(std::string reply, Replied replied);
  void roll_back(std::string error, Replied replied);

  ShardEngine& origin_;
  const std::shared_ptr<KeyLock> lock_;
  bool locked_ = false;
  bool partial_ = false;  // The key has some pieces.
  bool writing_ = false, aborted_ = false;
  bool active_ = false;  // in this period of idle_timer_
  std::unique_ptr<runtime::Timer> idle_timer_;
};

// Whether RESTORE writes this payload in pieces.
bool is_large_payload(ShardEngine& engine, std::string_view payload);

// Runs a RESTORE whose payload is large: checks the payload and then writes it, both a piece per
// turn. The request is copied.
void restore_large_payload(ShardEngine& origin, const Request& request, KeyLock::Replied replied);

}  // namespace quorate::redis
