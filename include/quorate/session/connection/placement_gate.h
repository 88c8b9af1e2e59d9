// PlacementGate holds the requests of a shard's sessions back while a change of the colocation
// rules moves their keys (docs/internals/colocation.md).
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>

#include "quorate/cluster/colocation.h"
#include "quorate/runtime/async.h"
#include "quorate/session/connection/connection.h"

namespace quorate::redis {

class PlacementGate {
 public:
  PlacementGate(ShardEngine& engine, Connection::Shared& connections)
      : engine_(engine), connections_(connections) {}

  // Returns nothing if the request may run. Otherwise it has an error as its reply, or the session
  // is blocked and must offer it again. `uses_any_keys` is for an EXEC that may use unnamed keys.
  std::optional<Dispatch> intercept(Connection& connection, const Request& request,
                                    bool uses_any_keys = false);
  // Applies a new state of the rules to the shard and its sessions. `has_served` is false for a
  // node that has just started or joined, and so does not know which steps of the change it has
  // already confirmed. REQUIRES: no request has been parsed, and is yet to run.
  void follow(const cluster::Colocation& state, bool has_served);
  bool holds(uint64_t client_id) const { return held_.contains(client_id); }

 private:
  bool must_wait(const ClientState& client, const Request& request, bool uses_any_keys) const;
  runtime::Async<void> hold(std::shared_ptr<Connection> connection,
                            runtime::Async<runtime::Status> preparing);

  ShardEngine& engine_;
  Connection::Shared& connections_;
  // By client: nothing while it is held, and then the result for its request in the present state.
  std::map<uint64_t, std::optional<runtime::Status>> held_;
};

}  // namespace quorate::redis
