// Speculation runs a script, or an EXEC with scripts, on one shard without locks, although it is
// not known yet which keys it will use (docs/internals/execution.md, "Scripts").
//
// If the commands end without yielding and have found all their keys here, their changes take
// effect together. Otherwise the speculation is abandoned: its changes are undone, its Pub/Sub
// messages are dropped, its commands are removed from the statistics, and the caller runs the
// request again as a distributed transaction.
//
// It lives on the stack, and CommandRunner::speculation() returns it meanwhile. Thread: the
// shard's.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>

#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/engine/engine_statistics.h"
#include "quorate/engine/request.h"

namespace quorate::redis {

class DispatchEnv;

class Speculation {
 public:
  // Begins to record changes so that they can be undone. REQUIRES: no other speculation is under
  // way, no transaction is preparing its commands, and end() follows.
  Speculation(DispatchEnv& env, const Request& request);
  Speculation(const Speculation&) = delete;
  Speculation& operator=(const Speculation&) = delete;

  void abandon() { abandoned_ = true; }
  bool is_abandoned() const { return abandoned_; }
  // Notes that a key was read without a lease. Only a commit can then prove that this node is still
  // the leader, so the speculation is abandoned if it changes nothing.
  void note_unleased_key() { needs_change_ = true; }
  // Whether the key is in the same consensus group as the first key that was passed. Changes in two
  // groups would not be atomic, because an election could discard those of one.
  bool stays_in_group(const object::Key& key);
  void note_counted_call(const CommandSpec& spec) { counted_calls_.push_back(&spec); }
  // Ends the speculation. Undoes its changes and returns false if it is abandoned, or keeps them.
  bool end(const Request& request);

 private:
  void undo();
  void keep();

  DispatchEnv& env_;
  const uint64_t journal_position_;
  const KeyLookups lookups_before_;
  boost::container::small_vector<const CommandSpec*, 32> counted_calls_;
  HeldMessages* const held_by_caller_;  // null unless the caller holds messages back itself
  HeldMessages messages_;
  uint64_t group_ = 0;  // It is 0 before the first key, and without elections.
  bool abandoned_ = false;
  bool needs_change_ = false;
};

}  // namespace quorate::redis
