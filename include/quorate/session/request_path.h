// RequestPath takes each request of a connection through the same steps: it is checked, admitted,
// and started where its keys are. ARCHITECTURE.md lists these steps and those that follow.
//
// Ownership: a member of its Session. Thread: the shard's.
#pragma once

#include <cstdint>

#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/sharded.h"
#include "quorate/session/connection/client_pause.h"
#include "quorate/session/connection/connection.h"
#include "quorate/session/connection/definition_refresh.h"
#include "quorate/session/connection/placement_gate.h"
#include "quorate/session/connection/turn_limit.h"
#include "quorate/session/routing/request_router.h"

namespace quorate::redis {

class AccessControl;
class BlockingPop;
class KeyMover;
class PopParking;
class SpanningWrites;

class RequestPath {
 public:
  struct Services {
    AccessControl& access;
    KeyMover& key_mover;
    SpanningWrites& spanning_writes;
    DefinitionRefresh& definitions;
    ClientPause& pause;
    TurnLimit& turn_limit;
    PlacementGate& gate;
    Sharded<PopParking> parking;
    RoutingServices routing;
  };

  // REQUIRES: `services` outlives all calls.
  RequestPath(Connection& connection, const Services& services);

  // Returns the Request::origin, which identifies this client to CLIENT TRACKING. REQUIRES: the
  // client has tracking on.
  uint64_t tracking_origin(const Request& request) const;
  Dispatch run(const Request& request);
  // Runs a request whose number of keys is wrong, so that the command's handler reports that.
  void run_malformed(const Request& request);

  RequestRouter& router() { return router_; }
  const RequestRouter& router() const { return router_; }
  // Returns null if the connection is in no blocking pop.
  BlockingPop* blocking_pop() const { return blocking_pop_; }

 private:
  bool is_ready_to_check(const Request& request);
  bool check(const Request& request, OutputBuffer& out);
  bool passes_pause(const Request& request, bool writes);
  bool is_exempt_from_pause(const Request& request) const;
  Dispatch start(const Request& request);
  Dispatch run_in_multi(const Request& request);
  Dispatch exec(const Request& request);

  Connection& connection_;
  DispatchEnv& env_;
  ClientState& client_;
  const Services& services_;
  RequestRouter router_{connection_, services_.routing};
  BlockingPop* blocking_pop_ = nullptr;
};

}  // namespace quorate::redis
