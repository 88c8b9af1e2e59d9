// RegionContext gives the classes of this module their shard and their own region. It also delays
// whatever would show the shard's changes to another region until these have committed.
//
// REQUIRES, of all but has_view(): the shard has a view. Thread: the shard's.
#pragma once

#include <deque>
#include <memory>
#include <utility>
#include <vector>

#include "quorate/coordinator/shard_cluster.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/regions/link_connector.h"
#include "quorate/regions/shard_regions.h"

#include "regions/region_description.h"

namespace quorate::redis {

class RegionContext {
 public:
  RegionContext(DispatchEnv& env, const ShardRegions::Parts& parts, LinkConnector connector)
      : env_(env),
        parts_(parts),
        cluster_(*env.shard_cluster()),
        connector_(std::move(connector)) {}

  DispatchEnv& env() const { return env_; }
  const ShardRegions::Parts& parts() const { return parts_; }
  coordinator::ShardCluster& shard_cluster() const { return cluster_; }
  storage::ShardStore& store() const { return env_.store(); }
  const object::ActorTable& actors() const { return store().core().actors(); }
  const LinkConnector& connector() const { return connector_; }
  uint64_t now_us() const { return env_.loop().clock().monotonic_us(); }
  uint64_t wall_ms() const { return env_.loop().clock().wall_ms(); }

  bool has_view() const { return cluster_.view() != nullptr; }
  const cluster::ClusterView& view() const { return *cluster_.view(); }
  const cluster::RegionIdentity& identity() const { return view().regions().identity; }
  bool leads(uint16_t slot) const { return store().shape().owns(slot) && view().self_leads(slot); }
  // Whether this shard also has every change of the slot that its region has acknowledged.
  bool is_settled(uint16_t slot) const {
    return leads(slot) && (cluster_.alone() || cluster_.settled().settled(slot));
  }

  // The routes of the own region; null if some slot has no leader.
  const std::shared_ptr<const RegionRoutes>& routes();
  // Fails with the reason if this node cannot speak for a region now.
  runtime::Result<RegionDescription> describe();
  // Returns a request that names this shard as its sender.
  LinkRequest request(LinkService service, std::string_view body) const;

  // Calls `task` at the end of a turn, once all changes so far have committed or timed out, and no
  // recovery could undo them. Tasks run in order, and must not change the store.
  void after_commit(runtime::Task task);
  void end_turn();

 private:
  struct Delayed {
    uint64_t position = 0;               // in the journal
    std::vector<uint64_t> transactions;  // those of a lone node that have to end first
    runtime::Task task;
  };

  DispatchEnv& env_;
  const ShardRegions::Parts parts_;
  coordinator::ShardCluster& cluster_;
  const LinkConnector connector_;
  std::shared_ptr<const RegionRoutes> routes_;
  uint64_t routes_version_ = 0;  // that of the view
  std::deque<Delayed> delayed_;
};

}  // namespace quorate::redis
