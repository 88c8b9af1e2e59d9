// GroupOrder decides whether the requests of a connection keep their order across groups of slots
// (docs/internals/cluster.md, "Pipelines"). Thread: the connection's shard.
#pragma once

#include <cstdint>

#include "quorate/engine/client_state.h"
#include "quorate/engine/request.h"

namespace quorate::redis {

class ShardEnv;

class GroupOrder {
 public:
  // Computes is_kept() for this request. REQUIRES: it has a key, and the node is in a cluster.
  void update(ShardEnv& env, const ClientState& client, const Request& request);
  // Whether a request must wait for the connection's earlier ones in other groups.
  bool is_kept() const { return is_kept_; }

  // Whether the connection's next pipeline will probably span several groups, because its last one
  // did.
  bool expects_several_groups() const { return is_kept_ && had_several_groups_; }
  void set_had_several_groups(bool had) { had_several_groups_ = had; }

 private:
  // Bit `slot % 64` is set for each slot that the client has used since it last sent a key that
  // another node leads.
  uint64_t own_slots_ = 0;
  bool is_kept_ = false, had_several_groups_ = false;
};

}  // namespace quorate::redis
