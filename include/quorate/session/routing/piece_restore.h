// PieceRestore writes the pieces of one value (rdb/value_pieces.h) under a lock on its key.
//
// The first piece takes the lock and the last one releases it, so no other client sees a part of
// the value. If a piece is refused, or the restore is aborted, the partial key is removed. The
// restore ends after the last piece or the first error. Thread: the connection's shard (`origin`).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/dispatch/transactions/key_lock.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

class PieceRestore {
 public:
  // A client that sends no further piece within this time is disconnected.
  static constexpr uint64_t kIdleUs = 30'000'000;

  PieceRestore(DispatchEnv& origin, const Request& request, KeyLock::Crash crash)
      : lock_(origin, request, crash) {}

  KeyLock& lock() { return lock_; }
  bool has_ended() const { return state_ == State::ended; }
  // Writes one piece. `words` are the arguments of DYN.RESTORE or, for the only piece, of RESTORE.
  // REQUIRES: the restore has not ended, and the previous piece has its reply.
  KeyLock::Reply write(std::vector<std::string> words, bool last);
  // Removes the pieces written so far, and releases the lock. Returns `reply`, or an error if the
  // lock was lost. REQUIRES: as for write().
  KeyLock::Reply abort(std::string reply);

 private:
  enum class State : uint8_t { no_piece, some_pieces, ended };

  KeyLock::Reply release(std::string reply);

  KeyLock lock_;
  State state_ = State::no_piece;
};

// Whether RESTORE writes this payload in pieces.
bool is_large_payload(ShardEnv& env, std::string_view payload);

// Starts a RESTORE whose payload is large, which checks the payload and then writes it, both a
// piece at a time. The request is copied.
void restore_large_payload(DispatchEnv& origin, const Request& request, Finish finish);

}  // namespace quorate::redis
