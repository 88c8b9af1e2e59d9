// ConnectedClients is the interface through which code below session reaches the
// connections of its shard, for example to deliver a Pub/Sub message. SessionTable implements it.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/engine/client_state.h"

namespace quorate::redis {

class ConnectedClients {
 public:
  virtual ~ConnectedClients() = default;

  // Returns null if the client has disconnected or belongs to another shard.
  virtual const ClientState* state_of(uint64_t id) const = 0;
  virtual std::vector<uint64_t> ids() const = 0;
  // Returns the client's line of CLIENT LIST without the newline; empty if there is no such client.
  virtual std::string describe(uint64_t id) const = 0;
  // Sends an out-of-band push message. REQUIRES: state_of(id) is not null.
  virtual void push(uint64_t id, std::string_view message) = 0;
  // REQUIRES: state_of(id) is not null.
  virtual void close(uint64_t id) = 0;
  // Keeps the connection away from I/O threads, so that its output is sent in order with that of
  // other such connections. Returns false if there is no such client.
  virtual bool pin(uint64_t id) = 0;
  // Completes a drain if nothing is left to wait for. It is called when a connection or a
  // transaction ends during shutdown.
  virtual void check_drained() = 0;
};

}  // namespace quorate::redis
