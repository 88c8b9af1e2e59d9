// TrackingFeed: tells the shards and nodes that have tracking clients which keys change here.
//
// A change is told when whoever reads the key will see it: at the end of the turn, in a cluster
// once it has its copies. While no client tracks keys, nothing listens and it costs nothing.
//
// Other nodes. The feed of a shard asks the same shard of every other node, each second while a
// client of its process tracks keys, to tell it of changes:
//
//   question = empty                          answer = number fixed64
//   question = all u8, origin fixed64, names  answer = empty
//
// A node that could not tell another of a change forgets it, as one that starts anew has. The next
// question is then answered with a new number, and says that changes may have been missed: all keys
// are invalid. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/node_id.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/values/key_space.h"
#include "quorate/dispatch/engine/shard_engine.h"

namespace quorate::redis {

// Keys of any database: clients are told names alone.
struct ChangedKeys {
  std::vector<std::string> names = {};
  bool all = false;     // instead of the names
  uint64_t origin = 0;  // Request::origin of the command that has changed them
};

class TrackingFeed final : private coordinator::KeyListener {
 public:
  using Done = std::move_only_function<void()>;

  explicit TrackingFeed(ShardEngine& engine) : engine_(engine) {}

  // Serves the questions of other nodes. REQUIRES: `calls` outlives it.
  void serve(cluster::PeerCalls& calls);

  // Clients of that shard of the process track keys. `done` is called when every node that can be
  // reached tells this one of changes.
  void add_shard(unsigned shard, Done done);
  void remove_shard(unsigned shard);

  // Whether the command that runs has changed keys; when it has ended, command_ended() tells of
  // them.
  bool pending() const { return !changed_.empty(); }
  void command_ended(uint64_t origin);
  // It was only tried, and is told of once it is made.
  void forget() { changed_.clear(); }
  // Of a change that no command makes here. `origin`: of who asked for it, if that is known.
  void note(const object::Key& key, uint64_t origin = 0) {
    if (listening_) add({std::string(key.name)}, origin);
  }
  // The whole cluster has flushed databases.
  void flushed();
  // Tells of everything in this turn, at its end.
  void end_turn() {
    if (!turn_.empty()) [[unlikely]]
      tell_turn();
  }

 private:
  // Another node that has tracking clients.
  struct Node {
    uint64_t number = 0;
    uint64_t until_us = 0;
  };
  using Shared = std::shared_ptr<const ChangedKeys>;

  // KeyListener
  void changed(const object::Key& key) override;
  void lost(const object::Key& key, storage::ShardStore::Loss /*loss*/) override { note(key); }

  void listen();
  void add(std::vector<std::string> names, uint64_t origin);
  void tell_turn();
  void tell(const Shared& keys);
  void tell_nodes(const ChangedKeys& keys);
  void tell_node(const object::NodeId& id, uint64_t number, std::string_view message);
  void ask_nodes(bool anew, Done done);
  void answered(const object::NodeId& id, uint64_t number, bool anew);
  uint64_t number_for(const object::NodeId& id);
  // Tells the shards of this process.
  void tell_shards(const Shared& keys);
  uint64_t now_us() const { return engine_.loop().clock().monotonic_us(); }

  ShardEngine& engine_;
  std::vector<bool> shards_;  // of the process, that have tracking clients
  bool has_shards_ = false;
  bool listening_ = false;
  std::vector<std::string> changed_;  // by the command that runs
  std::vector<ChangedKeys> turn_;
  boost::unordered_flat_map<object::NodeId, Node, cluster::NodeIdHash> nodes_;
  // The numbers that other nodes have given this one.
  boost::unordered_flat_map<object::NodeId, uint64_t, cluster::NodeIdHash> numbers_;
  std::unique_ptr<runtime::Timer> renewal_;
};

}  // namespace quorate::redis
