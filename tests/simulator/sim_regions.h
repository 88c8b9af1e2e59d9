// SimRegions is several simulated clusters in one world, which are linked as regions with 80 ms
// between them. Thread: the simulator's.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "quorate/regions/region_stats.h"

#include "simulator/sim_cluster.h"

namespace quorate::sim {

class SimRegions {
 public:
  static constexpr Delay kOneWay{39 * kMs, 41 * kMs};

  // `sizes` has the number of nodes of each region. A lone node gets two shards, and a cluster gets
  // a spare node that may join.
  SimRegions(uint64_t seed, const std::vector<unsigned>& sizes);

  SimWorld& world() { return *world_; }
  SimNetwork& network() { return *network_; }
  unsigned size() const { return static_cast<unsigned>(regions_.size()); }
  SimCluster& operator[](unsigned region) { return *regions_[region]; }
  static std::string name_of(unsigned region) { return "r" + std::to_string(region); }

  // Starts the regions without links.
  void start();
  // Configures all links, and returns what settle() does.
  bool link();
  // Runs until all links are up and all replicas have the same slot clocks; false if that fails.
  bool settle(uint64_t within_us = kPatienceUs);
  // Checks the condition ten times a second.
  bool run_until(const std::function<bool()>& holds, uint64_t within_us = kPatienceUs);
  // Replaces a region, which must be down, by empty nodes with the same addresses.
  void replace(unsigned region);

  // Drops the packets from one region to another, or in both directions.
  void block(unsigned from, unsigned to);
  void cut(unsigned one, unsigned other);
  void isolate(unsigned region);
  void heal() { network_->heal(); }
  void set_wall_offset_ms(unsigned region, int64_t offset_ms);

  // Runs a command, whose words are separated by spaces, on the region's first running node.
  std::string run(unsigned region, const std::string& command);
  redis::RegionLinkStats stats(unsigned from, unsigned to);
  // Sums a number over the stores of all running nodes of the region.
  uint64_t sum(unsigned region, const std::function<uint64_t(storage::ShardStore&)>& count);
  uint64_t tombstones(unsigned region);
  // Describes all links, for a failed check.
  std::string describe();

 private:
  std::unique_ptr<SimCluster> make_region(unsigned region);
  cluster::RegionSettings settings_of(unsigned region);
  std::vector<SimNode::Shard*> shards_of(unsigned region);
  bool have_equal_clocks();

  uint64_t seed_;
  const std::vector<unsigned> sizes_;
  const std::shared_ptr<SimWorld> world_;
  const std::shared_ptr<SimNetwork> network_;
  std::vector<std::unique_ptr<SimCluster>> replaced_, regions_;
};

}  // namespace quorate::sim
