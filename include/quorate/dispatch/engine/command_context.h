// CommandContext: everything a command function has.
//
// A command function reads args, works on keys[i] through `space`, and writes exactly one reply.
// Data commands may run on another shard than their connection's: they must not use `client` (it is
// null there); node and cluster commands always run on the connection's own shard and may defer()
// their reply. Keys are resident and loaded when the function runs.
//
// A command that looks at all keys (CommandSpec::gather) may be asked for some slots of this node
// alone, by this node or another: then `slots` says which, `client` is null, and its reply is a
// part of the one that the client gets. Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/dispatch/engine/client_state.h"
#include "quorate/object/key.h"
#include "quorate/object/slot_set.h"
#include "quorate/protocol/resp/reply_writer.h"
#include "quorate/protocol/resp/request_parser.h"
#include "quorate/protocol/table/command.h"

namespace quorate::redis {

class ClusterLock;
class RemoteKeys;
class ShardEngine;
struct Request;

// Writes the reply of a deferred command. To be called once, on the connection's shard.
using Finish = std::move_only_function<void(const std::function<void(ReplyWriter&)>& write)>;

class CommandContext {
 public:
  const CommandSpec& spec;
  Args args;                          // args[0] is the command's name
  std::span<const object::Key> keys;  // the declared keys, in order
  ReplyWriter reply;
  coordinator::KeySpace& space;
  ShardEngine& engine;
  uint16_t db;
  ClientState* client;                       // null when run for another shard's connection
  bool no_touch;                             // CLIENT NO-TOUCH: reads leave no trace for eviction
  std::function<Finish()> make_deferred;     // set for node and cluster commands
  const object::SlotSet* slots;              // stays until the reply is finished; null: all
  RemoteKeys* remote_keys;                   // null: all keys live here
  uint64_t origin;                           // Request::origin
  uint64_t restricted_as;                    // Request::restricted_as
  const std::shared_ptr<ClusterLock>* hold;  // Request::hold

  // The i-th declared key, looked up. REQUIRES: one that is_away() is only read.
  coordinator::KeyRef open(size_t i) {
    if (remote_keys != nullptr && is_away(i)) [[unlikely]]
      return open_guest(i);
    return space.open(
        keys[i], no_touch ? coordinator::KeySpace::Touch::no : coordinator::KeySpace::Touch::yes);
  }
  // Whether the i-th key lives on another shard. If the command writes it, its reference has the
  // key's type but no value; what is to be done to it is a request of its own, which names the key
  // first.
  bool is_away(size_t i) const;
  void then(std::vector<std::string> request);
  // Of a command that gives a value (CommandSpec::gives_value) whose first key is away: whether it
  // has run before, and now has the next part of the value.
  bool goes_on() const;
  // Gives the part that is here to `to`. If it is not the last the command runs again for the next.
  enum class Part : uint8_t { one_of_many, last };
  Part give_part(const coordinator::KeyRef& from, coordinator::KeyRef& to);
  uint64_t now_ms() const { return space.now_ms(); }
  uint64_t due_ms() const { return space.due_ms(); }
  // What the client has asked for, to be asked elsewhere.
  Request request() const;

  // The reply comes later: nothing may be written to `reply`. Later commands of the connection
  // wait.
  Finish defer() { return make_deferred(); }

 private:
  coordinator::KeyRef open_guest(size_t i);
};

}  // namespace quorate::redis
