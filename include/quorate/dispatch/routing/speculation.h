// Speculation runs a script, or an EXEC with scripts, on one shard without locks, although it is
// not known yet which keys it will use (docs/internals/execution.md, "Scripts").
//
// If the commands end within the turn and have found all their keys here, their changes take effect
// together. Otherwise the speculation is abandoned: its changes are undone, its Pub/Sub messages
// are dropped, and the caller runs the request again as a distributed transaction.
//
// It lives on the stack, and CommandRunner::speculation() returns it meanwhile. Thread: the
// shard's.
#pragma once

#include <cstdint>

#include "quorate/dispatch/engine/request.h"
#include "quorate/dispatch/listeners/subscriptions.h"

namespace quorate::redis {

class ShardEngine;

class Speculation {
 public:
  // REQUIRES: no other speculation and no prepare is under way, and end() follows.
  explicit Speculation(ShardEngine& engine);
  Speculation(const Speculation&) = delete;
  Speculation& operator=(const Speculation&) = delete;

  void abandon() { abandoned_ = true; }
  bool is_abandoned() const { return abandoned_; }
  // Notes that a key was used without a lease. Only the replication of a change can then prove that
  // this node still coordinates it, so a speculation that changes nothing is abandoned.
  void note_unleased_key() { needs_change_ = true; }
  // Keeps the changes and returns true, or undoes them.
  bool end(const Request& request);

 private:
  ShardEngine& engine_;
  const uint64_t journal_position_;
  HeldMessages* const held_by_caller_;  // null unless the caller holds messages back itself
  HeldMessages messages_;
  bool abandoned_ = false;
  bool needs_change_ = false;
};

}  // namespace quorate::redis
