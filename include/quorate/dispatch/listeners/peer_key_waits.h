// PeerKeyWaits: waiting for keys that another node coordinates (key_waits.h).
//
//   question = kind u8, id varint, type u8, db varint, since varint, name
//   answer   = whether it was taken in u8
//
// The asker names a key and an id; when the key has an element for it, the other node names that id
// in a question of its own, and wakes the next who waits if it gets no answer or is told that
// nobody has the id any more. A wait ends by itself after some seconds: the asker waits again,
// where the key is at home then. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/object/key.h"
#include "quorate/storage/value/collection.h"

namespace quorate::redis {

class ShardEngine;

class PeerKeyWaits {
 public:
  using Done = std::move_only_function<void(bool filled)>;

  // Serves the questions of other nodes. REQUIRES: both outlive it.
  PeerKeyWaits(ShardEngine& engine, cluster::PeerCalls& calls);

  // Of keys of this shard, which the node coordinates.
  void wait(const object::NodeId& node, const object::Key& key, storage::ElementType type,
            uint64_t since_ms, Done done);
  void wake_next(const object::NodeId& node, const object::Key& key);
  // Ends the waits at nodes that do not coordinate the key any more.
  void follow(const cluster::ClusterView& view);

 private:
  enum class Kind : uint8_t { wait, wake_next, filled };
  struct Question;

  void ask(const object::NodeId& node, const Question& question, Done taken_in);
  bool serve(const object::NodeId& from, const Question& question);
  void keep(const object::NodeId& from, const Question& question);
  bool end(uint64_t id, bool filled);

  ShardEngine& engine_;
  cluster::PeerCalls& calls_;
  struct Wait {
    object::NodeId node{};
    uint16_t slot = 0;
    Done done;
  };
  boost::unordered_flat_map<uint64_t, Wait> waits_;  // of this node at others, by id
  uint64_t next_id_;
};

}  // namespace quorate::redis
