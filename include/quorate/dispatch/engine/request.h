// Request: one command with what it needs to run. It views its arguments and keys; RequestCopies
// keeps those of requests that wait. Thread: the shard's.
#pragma once

#include <cstdint>
#include <memory>
#include <span>

#include "quorate/coordinator/leadership/quorum_choice.h"
#include "quorate/object/key.h"
#include "quorate/object/slot_set.h"
#include "quorate/protocol/table/command.h"

namespace quorate::redis {

class ClusterLock;
class RemoteKeys;
struct ClientState;

struct Request {
  const CommandSpec* spec = nullptr;  // null: no such command
  Args args;
  std::span<const object::Key> keys;
  uint16_t db = 0;
  int protocol = 2;
  bool no_touch = false;
  coordinator::QuorumChoice quorums = {};
  // The same random number in all requests of a client that is not to be told of its own changes
  // (CLIENT TRACKING with NOLOOP); else 0.
  uint64_t origin = 0;
  uint64_t restricted_as = 0;              // ClientState::restricted_as: what a script may call
  const object::SlotSet* slots = nullptr;  // CommandContext::slots
  RemoteKeys* remote_keys = nullptr;       // CommandContext::guests
  bool may_exceed_memory = false;          // of a script that says so, or has begun to write
  bool by_internal_client = false;         // ClientState::is_internal
  ClientState* client = nullptr;           // of EXEC: whose transaction it is, which keeps it
  // Of a command in a transaction that holds all slots of the process or, in a cluster, has this
  // hold; else null.
  const std::shared_ptr<ClusterLock>* hold = nullptr;
};

}  // namespace quorate::redis
