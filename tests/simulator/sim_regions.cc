#include "simulator/sim_regions.h"

#include <fmt/format.h>
#include <iterator>
#include <optional>
#include <sstream>

#include "quorate/regions/shard_regions.h"

namespace quorate::sim {

SimRegions::SimRegions(uint64_t seed, const std::vector<unsigned>& sizes)
    : seed_(seed * 100),
      sizes_(sizes),
      world_(std::make_shared<SimWorld>(seed)),
      network_(std::make_shared<SimNetwork>(*world_)) {
  network_->set_region_options({kOneWay, 4 << 20});
  while (size() < sizes.size()) regions_.push_back(make_region(size()));
}

std::unique_ptr<SimCluster> SimRegions::make_region(unsigned region) {
  const bool is_lone = sizes_[region] == 1;
  auto made =
      std::make_unique<SimCluster>(SimCluster::Site{world_, network_, 10 * region + 1}, ++seed_,
                                   sizes_[region], cluster::Quorum{}, is_lone ? 0 : 1);
  made->options().shards = is_lone ? 2 : 1;
  made->options().segment_bytes = 1 << 20;
  return made;
}

void SimRegions::start() {
  for (unsigned region = 0; region < size(); ++region) {
    for (unsigned i = 0; i < sizes_[region]; ++i) regions_[region]->start(i);
  }
  world_->run_for(kSecond);
}

cluster::RegionSettings SimRegions::settings_of(unsigned region) {
  cluster::RegionSettings settings;
  settings.name = name_of(region);
  for (unsigned other = 0; other < size(); ++other) {
    for (unsigned i = 0; other != region && i < sizes_[other]; ++i) {
      const NodeId node = regions_[other]->node(i).number();
      settings.links[name_of(other)].push_back("redis://" + SimNetwork::ip(node));
    }
  }
  return settings;
}

bool SimRegions::link() {
  for (unsigned region = 0; region < size(); ++region) {
    SimCluster& cluster = *regions_[region];
    cluster.options().region = settings_of(region);
    for (unsigned i = 0; i < cluster.size(); ++i) cluster.node(i).apply(cluster.options().region);
  }
  world_->run_for(kSecond);
  return settle();
}

// The old cluster stays, because the world may still have events for it.
void SimRegions::replace(unsigned region) {
  replaced_.push_back(std::exchange(regions_[region], make_region(region)));
  regions_[region]->options() = replaced_.back()->options();
  regions_[region]->start();
}

bool SimRegions::run_until(const std::function<bool()>& holds, uint64_t within_us) {
  for (const uint64_t end_us = world_->now_us() + within_us; world_->now_us() < end_us;) {
    world_->run_for(100 * kMs);
    if (holds()) return true;
  }
  return false;
}

bool SimRegions::settle(uint64_t within_us) {
  const auto is_settled = [this] {
    for (unsigned from = 0; from < size(); ++from) {
      for (unsigned to = 0; to < size(); ++to) {
        const redis::RegionLinkStats link = stats(from, to);
        if (link.state != redis::LinkState::up || link.queued_bytes != 0) return false;
      }
    }
    return have_equal_clocks();
  };
  return run_until(is_settled, within_us);
}

bool SimRegions::have_equal_clocks() {
  std::vector<std::optional<uint64_t>> dots(object::kSlots);
  for (unsigned region = 0; region < size(); ++region) {
    for (const SimNode::Shard* const shard : shards_of(region)) {
      const cluster::ClusterView& view = *shard->cluster->view();
      for (uint16_t slot = 0; slot < object::kSlots; ++slot) {
        if (!shard->store->shape().owns(slot) || !view.holds(slot, view.self())) continue;
        const uint64_t own = repair::dots_in(shard->store->clocks().clock(slot));
        if (std::exchange(dots[slot], own).value_or(own) != own) return false;
      }
    }
  }
  return true;
}

void SimRegions::block(unsigned from, unsigned to) {
  for (unsigned i = 0; i < regions_[from]->size(); ++i) {
    for (unsigned k = 0; k < regions_[to]->size(); ++k) {
      network_->block(regions_[from]->node(i).number(), regions_[to]->node(k).number());
    }
  }
}

void SimRegions::cut(unsigned one, unsigned other) {
  block(one, other);
  block(other, one);
}

void SimRegions::isolate(unsigned region) {
  for (unsigned other = 0; other < size(); ++other) {
    if (other != region) cut(region, other);
  }
}

void SimRegions::set_wall_offset_ms(unsigned region, int64_t offset_ms) {
  for (unsigned i = 0; i < regions_[region]->size(); ++i) {
    world_->set_wall_offset_ms(regions_[region]->node(i).number(), offset_ms);
  }
}

std::string SimRegions::run(unsigned region, const std::string& command) {
  std::istringstream words(command);
  SimCluster& cluster = *regions_[region];
  for (unsigned i = 0; i < cluster.size(); ++i) {
    if (!cluster.node(i).running()) continue;
    return cluster.run(i, redis::Words(std::istream_iterator<std::string>(words), {}));
  }
  return "-DOWN\r\n";
}

std::vector<SimNode::Shard*> SimRegions::shards_of(unsigned region) {
  std::vector<SimNode::Shard*> shards;
  for (unsigned i = 0; i < regions_[region]->size(); ++i) {
    for (SimNode::Shard& shard : regions_[region]->node(i).shards()) shards.push_back(&shard);
  }
  return shards;
}

redis::RegionLinkStats SimRegions::stats(unsigned from, unsigned to) {
  redis::RegionStats all;
  for (const SimNode::Shard* const shard : shards_of(from))
    all.add(shard->engine->regions()->stats());
  return all.links[name_of(to)];
}

uint64_t SimRegions::sum(unsigned region,
                         const std::function<uint64_t(storage::ShardStore&)>& count) {
  uint64_t total = 0;
  for (const SimNode::Shard* const shard : shards_of(region)) total += count(*shard->store);
  return total;
}

uint64_t SimRegions::tombstones(unsigned region) {
  return sum(region, [](storage::ShardStore& store) {
    return store.table().size(0) + store.cold_rows() - store.keys(0);
  });
}

std::string SimRegions::describe() {
  std::string text = have_equal_clocks() ? "" : "the slot clocks differ\n";
  for (unsigned from = 0; from < size(); ++from) {
    for (unsigned to = 0; to < size(); ++to) {
      if (from == to) continue;
      const redis::RegionLinkStats link = stats(from, to);
      text += fmt::format("{} to {}: {}, {} slots behind, {} bytes queued; {}\n", from, to,
                          link_state_text(link.state), link.slots_behind, link.queued_bytes,
                          link.error);
    }
  }
  return text;
}

}  // namespace quorate::sim
