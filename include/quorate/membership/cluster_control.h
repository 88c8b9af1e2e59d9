// ClusterControl is the control plane of this node. It tracks the members and their liveness,
// drives joins and leaves, and publishes the result as a ClusterView. It owns the member list and
// its file, gossip, and the links of the gossip lane.
//
// The member list says which nodes belong to the cluster and where they are. Gossip merges it, and
// is accepted only from members and from nodes that were met (introductions.h). The configuration
// says which of them store slots, and changes only by consensus (reconfiguration.h).
//
// An empty node with seeds serves no data (ClusterView::yet_to_join()) until it has joined their
// cluster or founded one with them (seed_wait.h). A node that learns that it was removed becomes a
// cluster of one again, and serves no clients until it is met or restarted.
//
// Settings. Whatever else all nodes must know is a setting in the member list, such as function
// libraries, users and the database map. The cluster key is a random number that distinguishes one
// cluster from another. A node that has never had data adopts the key of the cluster that it joins.
//
// Publishing. A view is published at the end of a turn in which members or liveness changed, at
// most once per turn. The member list is saved in the background, so a view may be ahead of the
// file. Three cases save first: a new configuration, change_settings(), and a change to the list
// while the current view is that of a lone node.
//
// Errors: make() reports problems with the file; later ones are logged. Thread: the thread of the
// loop. See docs/internals/membership.md.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/data_format.h"
#include "quorate/cluster/gossip.h"
#include "quorate/cluster/peer_links.h"
#include "quorate/config/cluster_seed.h"
#include "quorate/engine/cluster_admin.h"
#include "quorate/runtime/connector.h"
#include "quorate/runtime/disk_waits.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/random.h"

namespace quorate::server {

// The interface through which ClusterControl queries and changes the rest of the node.
class ClusterHost {
 public:
  virtual ~ClusterHost() = default;
  // Checks whether anything was ever written to this node, in which case the cluster key can no
  // longer change. Then calls `done`, at once or later.
  virtual void check_for_data(runtime::Task done) = 0;
  // Returns the result of the last check.
  virtual bool holds_data() = 0;
  // Makes `key` this node's cluster key. Returns false if the node has data, which belongs to
  // another cluster. With `force`, the key is adopted anyway, and the data belongs to it from now
  // on.
  virtual bool adopt_cluster_key(uint64_t key, bool force) = 0;
  // Marks all shards as damaged, because the node has started from an older copy of its directory.
  virtual void note_restore(runtime::Task synced) = 0;
  virtual void view_changed(std::shared_ptr<const cluster::ClusterView> view) = 0;
  // Receives what a member has passed to ClusterControl::send_history().
  virtual void history_received(const object::NodeId& /*from*/, std::string_view /*message*/) {}
  // Returns the clients' password, which applies unless ACL rules define another one.
  virtual std::string requirepass() const = 0;
  // Whether every client needs a certificate, although nodes can connect without one.
  virtual bool admits_only_certificates() const { return false; }
  // These two return the settings that the configuration calls for. The first is called once when
  // the node begins to serve, and `is_new` says that it has helped to found a cluster without data.
  virtual std::vector<cluster::Setting> settings_on_serving(const cluster::MemberList& /*members*/,
                                                            bool /*is_new*/) {
    return {};
  }
  // The second is called once when the node has caught up with other members. `may_override` is
  // false at the first start after an upgrade, and after CLUSTER MEET.
  virtual std::vector<cluster::Setting> settings_on_catching_up(
      const cluster::MemberList& /*members*/, bool /*may_override*/) {
    return {};
  }
  // Called when this node has left the cluster on request and other members have all its data.
  virtual void left() = 0;
  // These concern only nodes without persistence (vacancies.h). start_over() replaces this node by
  // a new, empty one.
  virtual void start_over() = 0;
  virtual bool is_short_of_memory() const = 0;
  // Whether the tombstones that wait for a failed member take more than their share of the memory.
  virtual bool has_too_many_tombstones() const { return false; }
};

struct ClusterControlSettings {
  object::NodeId node{};
  uint32_t epoch = 1;
  std::set<uint32_t> epochs;  // of all incarnations, including this one
  uint64_t incarnation = 1;   // increases with each start
  uint64_t cluster_key = 0;
  std::string file;          // the path of the member list
  std::string promise_file;  // the path of this node's votes on configurations
  // The address at which other nodes reach this one. If the ip is empty, it is learned from the
  // first connection.
  cluster::NodeAddress address;
  std::string zone, machine;  // replicas are spread over zones, then over machines
  uint32_t weight = 1;
  bool reduces_tokens = false;
  cluster::Candidacy candidacy;
  uint64_t data_format = cluster::kNewestDataFormat;
  uint16_t shards = 1;
  uint64_t databases = 16;
  std::string cluster_name, secret;
  std::optional<std::string> alternate_secret;  // PeerProof::alternate_secret
  std::vector<std::string> passwords;           // those of `users` that are known in plain text
  // The initial settings of a cluster that is founded by this node.
  cluster::Quorum quorum;
  cluster::Coordinators coordinators = cluster::kDefaultCoordinators;
  cluster::ConflictPolicies conflict_policies;
  cluster::SharedTexts users;
  bool has_requirepass = false;
  std::vector<ClusterSeed> seeds;
  bool is_persistent = true;
  bool has_been_member = false;  // It is empty after damage, so its cluster has been founded.
  size_t former_members = 0;     // the size of the ring that it has left to start over
  cluster::GossipSettings gossip;
  std::vector<const runtime::DiskWaits*> disk_waits;  // of the shards, which outlive the control
};

class ClusterControl : public redis::ClusterAdmin {
 public:
  struct Parts {  // all must outlive the ClusterControl
    runtime::Loop& loop;
    runtime::Connector& connector;
    runtime::Random& random;
    runtime::FileSystem& files;
    runtime::Executor& disk;  // for blocking I/O
    ClusterHost& host;
  };
  using Settings = ClusterControlSettings;

  // Loads the member list, updates this node's own record and saves the list.
  static runtime::Result<std::unique_ptr<ClusterControl>> make(Parts parts, Settings settings);

  // Changes settings at once. Unlike change_settings(), it saves them only at the end of the turn,
  // or at the start.
  virtual void announce_all(const std::vector<cluster::Setting>& settings) = 0;
  // Publishes the first view, starts gossip and begins to meet the seeds.
  virtual void start() = 0;
  // Takes over an incoming connection of the gossip lane.
  virtual void accept(std::unique_ptr<runtime::Stream> stream) = 0;
  // Call this at the end of each turn of the loop.
  virtual void end_turn() = 0;

  // Reports that a shard has finished its work for the current stage of a move, under the
  // ring with that digest (coordinator/rebalancing/slot_transfer.h).
  virtual void transferred(unsigned shard, uint64_t ring_digest) = 0;
  // Reports that the node does not respond to a shard; see Gossip::doubt().
  virtual void doubt(const object::NodeId& node) = 0;
  // Sets a shard's liveness. The node's liveness is that of its worst shard, and other members lead
  // its slots while that is not `alive`. If the node starts as a member of a larger cluster, its
  // shards are `returning` until they report otherwise.
  virtual void set_liveness(unsigned shard, cluster::Liveness own) = 0;
  // Reports that the first shard has won the election of that round (incumbency.h).
  virtual void elected(uint64_t round) = 0;
  // Marks this node as impaired, so that others lead its slots. REQUIRES: the shards have stopped.
  virtual void step_down() = 0;

  // The message may be lost.
  virtual void send_history(const object::NodeId& to, std::string_view message) = 0;

  virtual const cluster::MemberList& members() const = 0;
  // The latest view. Before start() it is a preliminary one that has not been published.
  virtual const std::shared_ptr<const cluster::ClusterView>& view() const = 0;
  // Returns the credentials with which this node authenticates to other nodes.
  virtual cluster::PeerProof proof() const = 0;
  // Call this when requirepass has changed, because members may have to authenticate from then on.
  virtual void update_peer_credentials() = 0;
};

}  // namespace quorate::server
