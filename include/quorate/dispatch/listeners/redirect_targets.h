// RedirectTargets finds the client that CLIENT TRACKING REDIRECT names, on any shard of any node,
// and delivers invalidations to it. Behind a load balancer the two connections of a client-side
// cache usually reach different nodes.
//
// An invalidation without names stands for all keys. If one may have been lost, such an
// invalidation is sent once a second until the target's node confirms it. Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <string_view>

#include "quorate/cluster/peer_calls.h"
#include "quorate/engine/sharded.h"
#include "quorate/object/dot.h"

namespace quorate::redis {

class ShardEnv;
class Tracking;

struct RedirectTarget {
  uint64_t client = 0;                      // 0 if there is no redirection
  std::optional<object::NodeId> node = {};  // empty for this node
  unsigned shard = 0;
};

class RedirectTargets {
 public:
  using Names = std::span<const std::string_view>;

  RedirectTargets(ShardEnv& env, Sharded<Tracking> tracking) : env_(env), tracking_(tracking) {}

  // Registers the service for other nodes. REQUIRES: `calls` outlives this object.
  void serve(cluster::PeerCalls& calls);
  // Calls `found` with the client's node and shard, or with nothing if no reachable node has it.
  using Found = std::function<void(std::optional<RedirectTarget>)>;
  void find(uint64_t client, Found found);
  // Sends an invalidation on behalf of `source`, a tracking client of this shard. Tracking is told
  // if the target has disconnected.
  void send(uint64_t source, const RedirectTarget& target, Names names);

 private:
  void find_here(uint64_t client, Found found);
  void find_elsewhere(uint64_t client, Found found);
  // Calls `done` on this shard with whether the client exists.
  void send_here(uint64_t client, unsigned shard, Names names, std::function<void(bool)> done);
  void send_elsewhere(uint64_t source, const RedirectTarget& target, Names names);
  void invalidate_all_later(uint64_t source);

  ShardEnv& env_;
  const Sharded<Tracking> tracking_;
  std::set<uint64_t> unconfirmed_;  // the clients that must resend an invalidation of all keys
};

}  // namespace quorate::redis
