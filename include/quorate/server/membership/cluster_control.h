// ClusterControl: this node's part in a cluster: which nodes belong, answer, come and go.
//
// It owns the member list with its file, gossip, and the links of the gossip lane. A node begins
// as a cluster of one. Two become one cluster when a node of the one meets one of the other
// (CLUSTER MEET, or seeds, which are tried until they were met); the lists merge, and a node that
// was alone chooses its tokens anew, with the others' in sight. Only a node that has met others, or
// is a member, is listened to. A node that learns that it was forgotten is a cluster of one again,
// and serves no client until it is met or started again.
//
// A node that holds nothing and has seeds serves no data (ClusterView::yet_to_join()) before it has
// joined them, or knows that there is none to join: each seed is this node itself, or none could
// be reached for Meetings::kSeedPatienceUs. Empty nodes that have met each other wait as long for
// the remaining seeds. SeedConflict reports such a seed if it comes later with data.
//
// As long as there are no more members than copies each holds everything, and a joining node is
// `normal` at once. A further one joins in stages (docs/internals/cluster.md), and must be empty.
// It begins without tokens and waits until no other node comes, then takes tokens. Members that
// hold slots admit one at a time: it can go on when all have. Of two that began at once the higher
// id gives way. What the shards do in a stage, transferred() is told; then the next one begins.
//
// A member that is told to leave does so in stages, too, and ends when others have its slots.
//
// What all nodes must have in common are settings of the list: N, R and W, the libraries of
// functions, the users, where databases are stored, and the cluster key, a random number that tells
// the data of one cluster from that of others. A node that never held data takes over the key of
// the cluster it joins; two that both do, under different keys, refuse each other.
//
// Invariants: a list is in the file before it is published. A view is published at the end of a
// turn in which members or liveness changed, at most one a turn; while the disk refuses the list,
// views have its last members with today's liveness. Errors: make() says what is wrong with the
// file; later ones are logged. Thread: that of the loop. See docs/internals/cluster.md.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/gossip.h"
#include "quorate/cluster/peer_links.h"
#include "quorate/dispatch/engine/cluster_admin.h"
#include "quorate/runtime/connector.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/random.h"
#include "quorate/server/config/cluster_seed.h"

namespace quorate::server {

// The node around it, as far as the control plane changes or asks it.
class ClusterHost {
 public:
  virtual ~ClusterHost() = default;
  // Finds out whether anything was ever written here, so that the cluster key can no longer change;
  // then calls `done`, now or later.
  virtual void look_for_data(runtime::Task done) = 0;
  // As of the last look.
  virtual bool holds_data() = 0;
  // False: there is data, which is that of another cluster. If it may be `anybodys`, it is of this
  // one from now on.
  virtual bool adopt_cluster_key(uint64_t key, bool anybodys) = 0;
  virtual void view_changed(std::shared_ptr<const cluster::ClusterView> view) = 0;
  // Of clients, as long as no user's rules say another.
  virtual std::string requirepass() const = 0;
  // It was told to leave the cluster, and all that it held is with others.
  virtual void left() = 0;
};

struct ClusterControlSettings {
  object::NodeId node{};
  uint32_t epoch = 1;
  uint64_t life = 1;  // higher at each start
  uint64_t cluster_key = 0;
  std::string file;  // of the member list
  // How others reach this node. Without an ip it is the one that the first connection shows.
  cluster::NodeAddress address;
  std::string zone, machine;  // copies are spread over zones, then over machines
  uint32_t weight = 1;
  uint16_t shards = 1;
  std::string cluster_name, secret;
  // Of a cluster that begins with this node.
  cluster::Quorum quorum;
  cluster::ConflictPolicies conflict_policies;
  cluster::SharedTexts users;
  std::vector<ClusterSeed> seeds;
  cluster::GossipSettings gossip;
};

class ClusterControl : public redis::ClusterAdmin {
 public:
  struct Parts {  // all outlive it
    runtime::Loop& loop;
    runtime::Connector& connector;
    runtime::Random& random;
    runtime::FileSystem& files;
    runtime::Executor& disk;  // for what may block
    ClusterHost& host;
  };
  using Settings = ClusterControlSettings;

  // Reads the file, brings this node's own record up to date and saves it.
  static runtime::Result<std::unique_ptr<ClusterControl>> make(Parts parts, Settings settings);

  // Publishes the first view, begins to gossip and to meet the seeds.
  virtual void start() = 0;
  // Takes over a connection that another node made for gossip.
  virtual void accept(std::unique_ptr<runtime::Stream> stream) = 0;
  // To be called at the end of each turn of the loop.
  virtual void end_turn() = 0;

  // A shard of this node, which joins, is done with the stage under that ring
  // (coordinator/rebalancing/slot_transfer.h).
  virtual void transferred(unsigned shard, uint64_t ring_digest) = 0;
  // A shard finds that the node does not answer.
  virtual void doubt(const object::NodeId& node) = 0;
  // The node is as its worst shard, and others lead its slots while that is not alive. Shards of a
  // node that starts with other members are `returning` until they say otherwise.
  virtual void set_liveness(unsigned shard, cluster::Liveness own) = 0;
  // Others lead its slots from now on. REQUIRES: the shards have stopped.
  virtual void step_down() = 0;

  virtual const cluster::MemberList& members() const = 0;
  // Null before start().
  virtual const std::shared_ptr<const cluster::ClusterView>& view() const = 0;
  // With what this node shows others that it belongs here.
  virtual cluster::PeerProof proof() const = 0;
  // To be called when requirepass has changed: from then on members may have to prove something.
  virtual void note_proofs() = 0;
};

}  // namespace quorate::server
