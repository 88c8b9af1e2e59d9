#include "sim/sim_cluster.h"

#include <algorithm>
#include <gtest/gtest.h>
#include <utility>

#include "quorate/cluster/data_format.h"
#include "quorate/cluster/token_choice.h"

namespace quorate::sim {
namespace {

constexpr NodeId kOracle = 1000;  // who tells the nodes of each other
constexpr uint64_t kFollowUs = 50'000;

SimCluster::Site only_site(uint64_t seed, SimLink::Options links) {
  const auto world = std::make_shared<SimWorld>(seed);
  return {world, std::make_shared<SimNetwork>(*world, links)};
}

}  // namespace

SimCluster::SimCluster(uint64_t seed, unsigned nodes, cluster::Quorum quorum,
                       SimLink::Options links, unsigned spare)
    : SimCluster(only_site(seed, links), seed, nodes, quorum, spare) {}

SimCluster::SimCluster(Site site, uint64_t seed, unsigned nodes, cluster::Quorum quorum,
                       unsigned spare)
    : site_(std::move(site)),
      quorum_(quorum),
      parted_(nodes + spare, std::vector<bool>(nodes + spare)),
      own_(nodes + spare),
      views_(nodes + spare),
      wires_(nodes + spare),
      founders_(nodes) {
  for (unsigned i = 0; i < nodes + spare; ++i) {
    nodes_.push_back(std::make_unique<SimNode>(world_, seed * 100 + i, site_.first_node + i));
    nodes_.back()->plug_into(network_);
    nodes_.back()->on_liveness([this, i](cluster::Liveness own) { announce(i, own); });
  }
}

SimCluster::~SimCluster() = default;

void SimCluster::start() {
  for (unsigned i = 0; i < founders_; ++i) start(i);
  world_.run_for(kDetectionUs);
}

void SimCluster::start(unsigned i) {
  const auto started = nodes_[i]->start(options_, [](unsigned, size_t) {});
  ASSERT_TRUE(started) << started.error().message;
  wires_[i] = connect(i);
  const auto& identity = nodes_[i]->identity();
  const cluster::Member* const known = members_.find(identity.node);
  const bool returns = known != nullptr && ids_.size() > 1;
  own_[i] = returns ? cluster::Liveness::returning : cluster::Liveness::alive;
  cluster::Member member;
  if (known != nullptr) member = *known;
  member.id = identity.node;
  member.version = known != nullptr ? known->version + 1 : 1;
  member.epoch = identity.epoch;
  const bool joins = formed_ && known == nullptr && ids_.size() >= quorum_.replicas;
  if (known == nullptr) {
    member.status = joins ? cluster::MemberStatus::joining : cluster::MemberStatus::normal;
  }
  member.address = {SimNetwork::ip(nodes_[i]->number()), 6379, SimNode::kPeerPort};
  if (known == nullptr) {
    if (i < weights_.size()) member.weight = weights_[i];
    member.tokens = cluster::choose_tokens(members_.on_ring(), member.on_ring(), quorum_.replicas);
    ids_.push_back(member.id);
  }
  members_.merge(member);
  members_.merge(cluster::data_format_setting(member.id));
  const bool complete = ids_.size() >= founders_;
  if (!std::exchange(formed_, complete) && formed_) {
    for (const auto& setting : cluster::quorum_settings(quorum_, ids_[0])) members_.merge(setting);
    members_.merge(cluster::ConflictPolicies(rules_).setting(ids_[0]));
  }
  if (!formed_) return;
  publish(i);  // its own comes first
  publish_later();
}

// The node tells all at once. Its own shards learn that it is impaired as late as others do.
void SimCluster::announce(unsigned i, cluster::Liveness own) {
  if (std::exchange(own_[i], own) == own) return;
  for (unsigned other = 0; other < ids_.size(); ++other) {
    const bool at_once = other == i && own == cluster::Liveness::alive;
    const uint64_t delay_us = at_once ? 0 : world_.draw({0, kFollowUs});
    world_.schedule(kOracle, delay_us, [this, other] { publish(other); });
  }
}

void SimCluster::change(unsigned i, const std::function<void(cluster::Member&)>& how) {
  cluster::Member member = *members_.find(ids_[i]);
  ++member.version;
  how(member);
  members_.merge(member);
}

void SimCluster::join(unsigned i) {
  ASSERT_EQ(i, ids_.size()) << "in the order of their numbers";
  start(i);
  for (unsigned other = 0; other <= i; ++other) {
    change(other, [&](cluster::Member& member) { member.admitted = ids_[i]; });
  }
  publish_later();
  follow_join(i);
}

void SimCluster::leave(unsigned i) {
  for (unsigned other = 0; other < ids_.size(); ++other) {
    change(other, [&](cluster::Member& member) {
      member.admitted = ids_[i];
      if (other == i) member.status = cluster::MemberStatus::leaving;
    });
  }
  publish_later();
  follow_join(i);
}

bool SimCluster::joined(unsigned i) const {
  return i < ids_.size() && members_.find(ids_[i])->status == cluster::MemberStatus::normal;
}

void SimCluster::follow_join(unsigned i) {
  if (joined(i) || left(i)) return;
  world_.schedule(kOracle, kFollowUs, [this, i] {
    follow_join(i);
    if (!nodes_[i]->running() || views_[i] == nullptr || left(i)) return;
    const auto stage = members_.find(ids_[i])->status;
    const auto& seen = *views_[i];
    if (seen.mover() != seen.self() || seen.member(seen.self()).status != stage) return;
    for (auto& shard : nodes_[i]->shards()) {
      const auto& transfer = shard.cluster->transfer();
      if (transfer.ring_digest() != seen.ring_digest() ||
          transfer.progress().stage != coordinator::SlotTransfer::Stage::done) {
        return;
      }
    }
    change(i, [&](cluster::Member& member) {
      member.status = static_cast<cluster::MemberStatus>(static_cast<uint8_t>(stage) + 1);
      if (!member.belongs()) member.tokens.clear();
    });
    publish(i);
    publish_later();
  });
}

void SimCluster::crash(unsigned i) {
  nodes_[i]->crash_process();
  publish_later();
}

void SimCluster::pause(unsigned i, uint64_t us) {
  for (auto& shard : nodes_[i]->shards()) shard.loop->stand_still_until(world_.now_us() + us);
  publish_later();
  world_.schedule(kOracle, us, [this] { publish_later(); });
}

void SimCluster::part(const std::vector<unsigned>& one, const std::vector<unsigned>& other) {
  for (const unsigned a : one) {
    for (const unsigned b : other) {
      parted_[a][b] = parted_[b][a] = true;
      network_.part({nodes_[a]->number()}, {nodes_[b]->number()});
    }
  }
  publish_later();
}

void SimCluster::heal() {
  for (auto& row : parted_) row.assign(row.size(), false);
  network_.heal();
  publish_later();
}

bool SimCluster::stands_still(unsigned i) const {
  const auto& shards = nodes_[i]->shards();
  return !shards.empty() && shards[0].loop->stands_still();
}

bool SimCluster::reaches(unsigned from, unsigned to) const {
  return nodes_[to]->running() && !parted_[from][to] && !stands_still(to);
}

void SimCluster::publish(unsigned i) {
  if (!nodes_[i]->running() || stands_still(i)) return;
  const auto liveness = [this, i](const object::NodeId& id) {
    const auto at = static_cast<unsigned>(std::ranges::find(ids_, id) - ids_.begin());
    return reaches(i, at) ? own_[at] : cluster::Liveness::dead;
  };
  views_[i] = cluster::ClusterView::make({members_, ids_[i], liveness}, views_[i].get());
  nodes_[i]->set_view(views_[i]);
  nodes_[i]->set_members(members_, [this, i](const cluster::MemberList& changed) {
    for (const auto& [name, setting] : changed.settings()) members_.merge(setting);
    publish(i);
    notice_liveness_after(kFollowUs);
  });
}

void SimCluster::notice_liveness_after(uint64_t delay_us) {
  for (unsigned i = 0; i < ids_.size(); ++i) {
    world_.schedule(kOracle, delay_us, [this, i] { publish(i); });
  }
}

// Each node at a time of its own.
void SimCluster::publish_later() {
  for (unsigned i = 0; i < size(); ++i) {
    world_.schedule(kOracle, world_.draw({kDetectionUs / 2, kDetectionUs}),
                    [this, i] { publish(i); });
  }
}

std::string SimCluster::run(unsigned i, const redis::Words& words) {
  redis::Wire& wire = *wires_[i];
  wire.to_client.clear();
  SimNode::send(wire, redis::encode_request(words));
  world_.run_until([&] { return redis::reply_bytes(wire.to_client) != 0; },
                   world_.now_us() + kPatienceUs);
  return wire.to_client;
}

unsigned SimCluster::coordinator_of(unsigned i, std::string_view key) {
  const auto& view = *views_[i];
  const object::NodeId& id = view.member(view.coordinator(slot_of(key))).id;
  return static_cast<unsigned>(std::ranges::find(ids_, id) - ids_.begin());
}

}  // namespace quorate::sim
