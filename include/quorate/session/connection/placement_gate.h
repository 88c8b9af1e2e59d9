// PlacementGate holds the requests of a shard's sessions back while their keys move to other slots.
// Keys move when the colocation rules change, which are patterns that make keys share a slot
// (docs/internals/colocation.md).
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

class KeyMover;
class SpanningWrites;

class PlacementGate {
 public:
  PlacementGate(ShardEnv& env, KeyMover& key_mover, SpanningWrites& spanning_writes,
                Connection::Shared& connections)
      : env_(env),
        key_mover_(key_mover),
        spanning_writes_(spanning_writes),
        connections_(connections) {}

  // Holds the request back if keys must first move to other slots. Returns nothing if it can run
  // now, `go_on` after an error reply, and `stop` if the session must dispatch it again once it is
  // unblocked. `uses_any_keys` is for an EXEC that may use keys that it does not name.
  std::optional<Dispatch> intercept(Connection& connection, const Request& request,
                                    bool uses_any_keys = false);
  // Applies a new state of the rules to the shard and its sessions. `has_served` is false for a
  // node that has just started or joined, and so does not know which steps of the change it has
  // already confirmed. REQUIRES: all parsed requests have run.
  void follow(const cluster::Colocation& state, bool has_served);
  bool holds(uint64_t client_id) const { return held_.contains(client_id); }

 private:
  bool must_wait(const ClientState& client, const Request& request, bool uses_any_keys) const;
  runtime::Async<void> hold(std::shared_ptr<Connection> connection,
                            runtime::Async<runtime::Status> preparing);

  ShardEnv& env_;
  KeyMover& key_mover_;
  SpanningWrites& spanning_writes_;
  Connection::Shared& connections_;
  // The held clients, by id. The value is empty while a client waits, and then has the result of
  // moving its request's keys.
  std::map<uint64_t, std::optional<runtime::Status>> held_;
};

}  // namespace quorate::redis
