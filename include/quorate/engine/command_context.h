// CommandContext is the argument of every command handler.
//
// A handler reads `args`, works on `keys` through `space`, and writes exactly one reply. Its keys
// are in memory when it runs. A data command may run on another shard than its connection's, where
// `client` is null, so it must not use `client`. Commands about the node or the cluster always run
// on the connection's shard and may defer() their reply. They find the shard's other services
// through engine_of().
//
// A command over all keys (CommandSpec::gather) may be run for only some slots of this node, on
// behalf of this node or another. Then `slots` says which, `client` is null, and the reply is one
// part of the client's reply. Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/engine/client_state.h"
#include "quorate/object/key.h"
#include "quorate/object/slot_set.h"
#include "quorate/protocol/resp/reply_writer.h"
#include "quorate/protocol/resp/request_parser.h"
#include "quorate/protocol/table/command.h"

namespace quorate::redis {

class KeyEvents;
class KeyWaits;
class RemoteKeys;
class ShardEnv;
class Speculation;
class TransactionCoordinator;
struct Request;

// Writes the reply of a deferred command. It must be called once, on the connection's shard.
using Finish = std::move_only_function<void(const std::function<void(ReplyWriter&)>& write)>;

class CommandContext {
 public:
  const CommandSpec& spec;
  Args args;                          // args[0] is the command's name
  std::span<const object::Key> keys;  // the declared keys, in order
  ReplyWriter reply;
  coordinator::KeySpace& space;
  ShardEnv& env;
  KeyEvents& events;
  KeyWaits& waits;
  Speculation* speculation;  // null unless the command runs within one
  uint16_t db;
  ClientState* client;                    // null when run for another shard's connection
  bool no_touch;                          // CLIENT NO-TOUCH: reads leave no trace for eviction
  std::function<Finish()> make_deferred;  // set for node and cluster commands
  const object::SlotSet* slots;           // valid until the reply is done; null: all
  RemoteKeys* remote_keys;                // null if this shard owns all keys
  uint64_t origin;                        // Request::origin
  uint64_t restricted_as;                 // Request::restricted_as
  const std::shared_ptr<TransactionCoordinator>* transaction;  // Request::transaction
  coordinator::QuorumChoice quorums = {};                      // Request::quorums
  bool may_exceed_memory = false;                              // Request::may_exceed_memory

  // Looks up the i-th declared key. REQUIRES: if is_away(i), the key is only read.
  coordinator::KeyRef open(size_t i) {
    if (remote_keys != nullptr && is_away(i)) [[unlikely]]
      return open_remote(i);
    return space.open(
        keys[i], no_touch ? coordinator::KeySpace::Touch::no : coordinator::KeySpace::Touch::yes);
  }
  // Whether the i-th key is a remote key, owned by another shard. If the command writes such a key,
  // its reference has the type but no value. The command then passes the write to then() as a
  // request of its own, whose first argument is the key.
  bool is_away(size_t i) const;
  void then(std::vector<std::string> request);
  // Whether the command has run before and now gets the next part of a large value. This applies to
  // a command with CommandSpec::transfers_value whose first key is remote.
  bool is_continuation() const;
  // give_part() adds the current part to `to`. Unless it is the last, the command runs again with
  // the next part.
  enum class Part : uint8_t { one_of_many, last };
  Part give_part(const coordinator::KeyRef& from, coordinator::KeyRef& to);
  uint64_t now_ms() const { return space.now_ms(); }
  uint64_t due_ms() const { return space.due_ms(); }
  // Returns the command as a request that can be sent elsewhere.
  Request request() const;

  // Defers the reply; nothing may be written to `reply` afterwards. Later commands of the
  // connection wait.
  Finish defer() { return make_deferred(); }

 private:
  coordinator::KeyRef open_remote(size_t i);
};

}  // namespace quorate::redis
