// PeerKeyWaits lets a client block on a key that another node leads (see key_waits.h).
//
// The waiting node sends a `wait` request with the key and an ID. When the key has an element for
// this waiter, the leader sends a `filled` request with that ID. If it gets no response, or the ID
// is no longer known, it wakes its next waiter. A wait expires after a few seconds, and the waiting
// node then registers again with the key's current leader. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/object/key.h"
#include "quorate/storage/value/collection.h"

namespace quorate::redis {

class KeyWaits;
class ShardEnv;

class PeerKeyWaits {
 public:
  using Done = std::move_only_function<void(bool filled)>;

  // Registers the service for other nodes. REQUIRES: `env` and `calls` outlive this object.
  PeerKeyWaits(ShardEnv& env, KeyWaits& key_waits, cluster::PeerCalls& calls);

  // wait() joins the key's queue of blocked clients at its leader `node`, and wake_next() makes
  // that leader wake another waiter. REQUIRES: `key` is in a slot of this shard.
  void wait(const object::NodeId& node, const object::Key& key, storage::ElementType type,
            uint64_t since_ms, Done done, uint64_t needed = 1);
  void wake_next(const object::NodeId& node, const object::Key& key);
  // Ends each wait, with `filled` false, whose node is no longer the leader of its key.
  void follow(const cluster::ClusterView& view);

 private:
  enum class Kind : uint8_t { wait, wake_next, filled, wait_for_many };
  struct WaitRequest;

  void send(const object::NodeId& node, const WaitRequest& request, Done accepted);
  bool serve(const object::NodeId& from, const WaitRequest& request);
  void add_waiter(const object::NodeId& from, const WaitRequest& request, const object::Key& key);
  bool end(uint64_t id, bool filled);

  ShardEnv& env_;
  KeyWaits& key_waits_;
  cluster::PeerCalls& calls_;
  struct Wait {
    object::NodeId node{};
    uint16_t slot = 0;
    Done done;
  };
  boost::unordered_flat_map<uint64_t, Wait> waits_;  // this node's waits at other nodes, by ID
  uint64_t next_id_;
};

}  // namespace quorate::redis
