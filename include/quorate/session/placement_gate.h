// PlacementGate holds the requests of a shard's sessions back while a change of the colocation
// rules moves their keys, and drains those that have begun (docs/internals/colocation.md).
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>

#include "quorate/cluster/colocation.h"
#include "quorate/runtime/async.h"
#include "quorate/session/session.h"

namespace quorate::redis {

class PlacementGate {
 public:
  explicit PlacementGate(ShardEngine& engine) : engine_(engine) {}

  // Returns nothing if the request may run. Otherwise it has an error as its reply, or the session
  // is blocked and must offer it again. `uses_any_keys` is for an EXEC that may use unnamed keys.
  std::optional<Dispatch> intercept(Session& session, const Request& request,
                                    bool uses_any_keys = false);
  // Applies a new state of the rules to the shard and its sessions. `has_served` is false for a
  // node that has just started or joined, and so cannot know what it has confirmed.
  void follow(const cluster::Colocation& state, bool has_served);
  // See RuleChanges::Drain.
  runtime::Async<bool> drain();

 private:
  struct InFlight;

  bool must_wait(const Session& session, const Request& request, bool uses_any_keys) const;
  runtime::Async<void> hold(std::shared_ptr<Session> session,
                            runtime::Async<runtime::Status> preparing);
  bool has_watcher() const;
  bool has_ended(const InFlight& requests) const;
  void stop_blocking_pops();

  ShardEngine& engine_;
  // By client: nothing while it is held, and then the result for its request in the present state.
  std::map<uint64_t, std::optional<runtime::Status>> held_;
};

}  // namespace quorate::redis
