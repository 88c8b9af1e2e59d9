// KeyLock: locks one key, on whichever shard and node coordinates it, for a series of commands
// that restore or dump it in pieces.
//
// Other clients wait for this key only. Commands are not prepared first: each takes effect when it
// runs, and its reply comes once it has committed and all replicas have room for more. Every
// successful take() must be followed by release() or abandon(). Callbacks run in a later turn.
// Thread: the home shard's.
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
#include "quorate/dispatch/transactions/cluster_lock.h"

namespace quorate::redis {

class KeyLock : public std::enable_shared_from_this<KeyLock> {
 public:
  // What a lone node keeps of the commands after a crash. With `all_or_nothing` checkpoints wait
  // for the lock, so the changes must fit into memory.
  enum class Crash : uint8_t { all_or_nothing, any_prefix };
  using Replied = std::move_only_function<void(std::string_view reply)>;

  // The lock is on the request's only key, and commands run with the request's options.
  KeyLock(ShardEngine& home, const Request& request, Crash crash);

  const object::Key& key() const { return key_; }
  void allow_exceeding_memory() { options_.may_exceed_memory = true; }

  // The reply is an error, or empty if the key is locked.
  void take(Replied taken);
  // REQUIRES: the second word is the key, and no other command is under way.
  void run(Args words, Replied replied);
  // The reply is kInPart if the lock was lost after a change, and otherwise empty.
  void release(Replied released);
  // Releases the lock of a reader, as soon as the take() or run() that may be under way has ended.
  void abandon();
  // Runs a command on the key as any client's. REQUIRES: the lock is not held.
  void run_unlocked(Args words, Replied replied);

 private:
  Request request_of(Args words) const;
  ShardEngine& owner() const;
  void take_on_lone_node(Replied taken);
  Replied while_busy(Replied replied);

  ShardEngine& home_;
  const std::string name_;
  object::Key key_;  // views name_
  Request options_;
  const Crash crash_;
  std::shared_ptr<coordinator::SlotLock> hold_;  // on a lone node
  std::shared_ptr<ClusterLock> cluster_lock_;
  bool busy_ = false, abandoned_ = false;
};

// The size of the pieces in which values are restored and dumped.
size_t piece_bytes(ShardEngine& engine);

// Finds out whether no reachable member has a release that lacks DYN.RESTORE and dumps in pieces.
void check_piece_support(ShardEngine& engine, std::move_only_function<void(bool supported)> done);
void serve_piece_support(cluster::PeerCalls& calls);

}  // namespace quorate::redis
