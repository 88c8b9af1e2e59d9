// Request is one command with everything that it needs to run. It only views its arguments and
// keys; RequestCopies owns those of requests that wait. Thread: the shard's.
#pragma once

#include <cstdint>
#include <memory>
#include <span>

#include "quorate/coordinator/leadership/quorum_choice.h"
#include "quorate/object/key.h"
#include "quorate/object/slot_set.h"
#include "quorate/protocol/table/command.h"

namespace quorate::redis {

class TransactionCoordinator;
class RemoteKeys;
struct ClientState;

// What the client is known to have sent behind a request, without waiting for its reply.
enum class Successors : uint8_t { none, reads, writes };

struct Request {
  const CommandSpec* spec = nullptr;  // null: no such command
  Args args;
  std::span<const object::Key> keys;
  uint16_t db = 0;
  int protocol = 2;
  bool no_touch = false;
  coordinator::QuorumChoice quorums = {};
  // A random number that identifies a client that is not notified of its own changes (CLIENT
  // TRACKING with NOLOOP). It is 0 for other clients.
  uint64_t origin = 0;
  uint64_t restricted_as = 0;              // ClientState::restricted_as, for a script's calls
  const object::SlotSet* slots = nullptr;  // CommandContext::slots
  RemoteKeys* remote_keys = nullptr;       // CommandContext::remote_keys
  bool may_exceed_memory = false;          // as a script with allow-oom, or after its first write
  bool by_internal_client = false;         // ClientState::is_internal
  bool has_scripts = false;                // it is an EXEC that runs a script or a function
  Successors successors = Successors::none;
  ClientState* client = nullptr;  // the sender of an EXEC or of a flush
  // This is set for a command in a transaction that already has its locks. In a cluster it points
  // to that TransactionCoordinator; on a single node the transaction has locked all slots.
  const std::shared_ptr<TransactionCoordinator>* transaction = nullptr;
};

}  // namespace quorate::redis
