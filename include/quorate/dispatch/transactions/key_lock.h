// KeyLock locks one key, on whichever shard and node coordinates it, for a series of commands that
// restore or dump the key in pieces.
//
// Other clients wait for this key only. The commands have no prepare phase: each takes effect when
// it runs, and its reply comes once it has committed and the send windows of all replicas are open.
// Every successful `take` must be followed by release() or abandon(). Callbacks run in a later
// turn. Thread: the origin shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/locks/slot_lock.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/transactions/transaction_coordinator.h"

namespace quorate::redis {

class KeyLock : public std::enable_shared_from_this<KeyLock> {
 public:
  // Which of the commands survive a crash of a lone node. With `all_or_nothing` checkpoints wait
  // for the lock, so the changes must fit into memory.
  enum class Crash : uint8_t { all_or_nothing, any_prefix };
  using Replied = std::move_only_function<void(std::string_view reply)>;

  // The lock is on the request's only key, and commands run with the request's options.
  KeyLock(ShardEngine& origin, const Request& request, Crash crash);

  const object::Key& key() const { return key_; }
  void allow_exceeding_memory() { options_.may_exceed_memory = true; }

  // Locks the key. The reply is empty on success, and otherwise an error.
  void take(Replied locked);
  // Runs a command under the lock. REQUIRES: args[1] is the key, and no other command is running.
  void run(Args args, Replied replied);
  // The reply is kUncertainTransaction if the lock was lost after a change, and otherwise empty.
  void release(Replied released);
  // Releases a lock that was used for reading only, as soon as a pending `take` or run() has ended.
  void abandon();
  // Runs a command on the key as any client would. REQUIRES: the lock is not held.
  void run_unlocked(Args args, Replied replied);

 private:
  Request request_of(Args args) const;
  ShardEngine& owner() const;
  void lock_on_lone_node(Replied locked);
  Replied while_busy(Replied replied);

  ShardEngine& origin_;
  const std::string name_;
  object::Key key_;  // views name_
  Request options_;
  const Crash crash_;
  std::shared_ptr<coordinator::SlotLock> slot_lock_;  // on a lone node
  std::shared_ptr<TransactionCoordinator> transaction_;
  bool busy_ = false, abandoned_ = false;
};

// The size of the pieces in which values are restored and dumped.
size_t piece_bytes(ShardEngine& engine);

// Responds to members of release 0.12.1, which otherwise send large values whole.
void serve_piece_support(cluster::PeerCalls& calls);

}  // namespace quorate::redis
