// KeyLock locks one key, on whichever shard and node leads it, for a series of commands that
// restore or dump the key in pieces.
//
// Other clients wait for this key only. If is_prepared(), the commands take effect together at
// release(). Otherwise each takes effect when it runs, and its reply comes once it has committed
// and all replicas have room for more changes. Every successful take() must be followed by
// release() or abort(), unless the shard shuts down. Thread: the origin shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "quorate/dispatch/transactions/transaction_driver.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

class KeyLock {
 public:
  // Which of the commands survive a crash. With `all_or_nothing` the changes must fit into memory,
  // because a lone node delays checkpoints until the unlock, and a cluster uses two-phase commit if
  // it can. With either value, a key that has only some pieces of DYN.RESTORE is removed.
  enum class Crash : uint8_t { all_or_nothing, any_prefix };
  using Reply = runtime::Async<std::string>;

  // The lock is on the request's only key, and commands run with the request's options.
  KeyLock(DispatchEnv& origin, const Request& request, Crash crash);
  KeyLock(const KeyLock&) = delete;
  KeyLock& operator=(const KeyLock&) = delete;

  const object::Key& key() const { return key_; }
  bool is_held() const { return driver_.is_locked(); }
  void allow_exceeding_memory() { options_.may_exceed_memory = true; }

  // Locks the key. The reply is empty on success, and otherwise an error.
  Reply take();
  // Runs a command under the lock. REQUIRES: args[1] is the key, the arguments stay valid until the
  // reply, and no other command is running.
  Reply run(Args args);
  // Commits and unlocks. The reply is empty on success, and an error if the lock was lost after a
  // change.
  Reply release();
  bool is_prepared() const { return is_prepared_; }
  // Releases the lock, and discards the changes. REQUIRES: is_prepared().
  runtime::Async<void> abort();
  // Runs a command on the key as any client would. REQUIRES: the lock is not held.
  Reply run_unlocked(Args args);

 private:
  Request request_of(Args args) const;

  DispatchEnv& origin_;
  const std::string name_;
  object::Key key_;  // views name_
  Request options_;
  const Crash crash_;
  bool is_prepared_ = false;
  TransactionDriver driver_{origin_};
};

// The size of the pieces in which values are restored and dumped.
size_t piece_bytes(ShardEnv& env);

}  // namespace quorate::redis
