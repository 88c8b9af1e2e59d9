// move_keys() takes keys from their old slots to their new ones, in transactions of bounded size
// (docs/internals/colocation.md, "Moving a key").
//
// The copy in the old slot is the valid one for as long as it exists. A transaction locks it,
// replaces the new copy, and removes the old one only when the new one is on disk. So the
// transaction can be repeated after any failure. While both copies exist, a hidden key, the *move
// record*, has their names. Thread: the shard's.
#pragma once

#include "quorate/dispatch/colocation/key_mover.h"
#include "quorate/engine/dispatch_env.h"

namespace quorate::redis {

// Moves the named keys to their slots under the new colocation rules. An error is the text of a
// client's reply. REQUIRES: the names are distinct.
runtime::Async<runtime::Status> move_keys(DispatchEnv& env,
                                          const KeyMover::SyncMembers& sync_members,
                                          KeyMover::Names names, KeyMover::Caller caller);
// Completes a move of keys that a failure has interrupted, if there is one.
runtime::Async<runtime::Status> complete_interrupted_move(DispatchEnv& env,
                                                          const KeyMover::SyncMembers& sync_members,
                                                          KeyMover::Caller caller);

}  // namespace quorate::redis
