// TrackingFeed reports this shard's key changes to the shards and nodes that have tracking clients
// (tracking.h).
//
// A change is reported once any reader of the key would see it: at the end of the turn (pass of the
// event loop), and in a cluster once it has been replicated. While no client tracks keys, the feed
// does not listen for changes and costs nothing.
//
// Only the shard of a key learns that a script reads it. Its feed therefore also reports the reads
// of tracked scripts, at the end of the turn, so that a read arrives before the key's next change.
//
// While a client of this process tracks keys, each feed subscribes to the same shard of every other
// node, and renews the subscription every second.
//
// A node drops a subscription if it fails to deliver a change, and loses all of them when it
// restarts. The next renewal then returns a new subscription number, and the subscriber invalidates
// all keys, because it may have missed changes. It also does so if a renewal fails, or shows that a
// member which it believes dead still responds to others. Thread: the shard's.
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
#include "quorate/engine/request.h"
#include "quorate/engine/shard_env.h"
#include "quorate/engine/sharded.h"

namespace quorate::redis {

class Tracking;

// These bits are set in Request::origin of a script whose reads are tracked, and of the commands
// that it calls. The other bits are the client's ClientTracking::number.
inline constexpr uint64_t kTrackedScript = uint64_t{0xFFFF} << 48;

inline bool is_of_tracked_script(const Request& request) {
  return request.origin >= kTrackedScript;
}

// Changed keys of any database. Invalidations carry only key names.
struct ChangedKeys {
  std::vector<std::string> names = {};
  bool all = false;        // If true, all keys have changed and `names` is unused.
  uint64_t origin = 0;     // Request::origin of the command that has changed them
  bool were_read = false;  // If true, a tracked script has read the keys, and none has changed.
};

class TrackingFeed final : private coordinator::KeyListener {
 public:
  using Done = std::move_only_function<void()>;

  TrackingFeed(ShardEnv& env, Sharded<Tracking> tracking) : env_(env), tracking_(tracking) {}

  // Registers the service for other nodes. REQUIRES: `calls` outlives this object.
  void serve(cluster::PeerCalls& calls);

  // Registers a shard of this process whose clients track names that hash to these slots. `done` is
  // called once this feed has subscribed to every reachable node.
  void add_shard(unsigned shard, const object::SlotSet& slots, Done done);
  void remove_shard(unsigned shard);
  // Invalidates all keys if a node has stopped responding, or has taken over a slot that a tracked
  // script has read here.
  void follow_view(const cluster::ClusterView& view);

  // Whether the running command has changed keys that command_ended() must queue for reporting.
  bool pending() const { return !changed_.empty(); }
  void command_ended(uint64_t origin);
  // Discards the changes of a command that a transaction has only prepared. They are reported when
  // the transaction applies them.
  void forget() { changed_.clear(); }
  // Reports a change that no local command makes. `origin` identifies the writer, if known.
  void note(const object::Key& key, uint64_t origin = 0) {
    if (listening_) add({std::string(key.name)}, origin);
  }
  // Reports the keys of a command that a tracked script has called, if it is read-only.
  void note_reads(const Request& request);
  // Reports a cluster-wide flush, which invalidates all keys.
  void flushed();
  // Reports the key changes and script reads of this pass of the event loop.
  void end_turn() {
    if (!turn_.empty()) [[unlikely]]
      publish_turn();
  }

 private:
  // The subscription of another node that has tracking clients.
  struct Node {
    uint64_t number = 0;
    uint64_t until_us = 0;
    object::SlotSet slots;
  };
  using Shared = std::shared_ptr<const ChangedKeys>;

  // KeyListener
  void changed(const object::Key& key) override;
  void lost(const object::Key& key, storage::Loss /*loss*/) override { note(key); }

  void listen();
  void add(std::vector<std::string> names, uint64_t origin, bool were_read = false);
  void publish_turn();
  void publish(const Shared& keys);
  struct Invalidation;
  struct Subscription;
  void send_to_nodes(const ChangedKeys& keys);
  void send_to_node(const object::NodeId& id, uint64_t number, const Invalidation& message);
  void subscribe_to_nodes(bool anew, Done done);
  void on_subscribed(const object::NodeId& id, uint64_t number, bool anew);
  void on_unreachable(const object::NodeId& id);
  uint64_t renew_subscription(const object::NodeId& id, const object::SlotSet& slots);
  // Passes the keys to the shards of this process that have tracking clients.
  void send_to_shards(const Shared& keys);
  uint64_t now_us() const { return env_.loop().clock().monotonic_us(); }

  ShardEnv& env_;
  const Sharded<Tracking> tracking_;
  std::vector<bool> shards_;    // whether each shard of the process has tracking clients
  object::SlotSet slots_;       // the slots of the names that those clients track
  object::SlotSet read_slots_;  // the slots in which scripts' reads were reported
  bool has_shards_ = false;
  bool listening_ = false;
  std::vector<std::string> changed_;  // keys that the running command has changed
  std::vector<ChangedKeys> turn_;
  boost::unordered_flat_map<object::NodeId, Node, cluster::NodeIdHash> nodes_;
  object::SlotSet wanted_;  // the union of the slots that those nodes have subscribed to
  // The number of this feed's subscription at each other node.
  boost::unordered_flat_map<object::NodeId, uint64_t, cluster::NodeIdHash> numbers_;
  std::unique_ptr<runtime::Timer> renewal_;
};

}  // namespace quorate::redis
