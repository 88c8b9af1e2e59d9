#include "simulator/sim_cluster.h"

#include <algorithm>
#include <gtest/gtest.h>
#include <utility>

#include "quorate/cluster/coordinator_choice.h"
#include "quorate/runtime/assert.h"

#include "simulator/gossip_membership.h"

namespace quorate::sim {
namespace {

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
      config_{.founders = nodes, .quorum = quorum},
      wires_(nodes + spare),
      next_shards_(nodes + spare) {
  for (unsigned i = 0; i < nodes + spare; ++i) {
    nodes_.push_back(std::make_unique<SimNode>(world_, seed * 100 + i, site_.first_node + i));
    nodes_.back()->plug_into(network_);
  }
  set_up({});
}

SimCluster::~SimCluster() = default;

void SimCluster::set_up(ClusterSetup setup) {
  QUORATE_ASSERT(std::ranges::none_of(nodes_, &SimNode::running));
  options_.shards = setup.shards;
  config_.coordinators = setup.coordinators;
  config_.holds_data_format = setup.holds_data_format;
  config_.is_persistent = setup.is_persistent;
  const Membership::Parts parts{world_, network_, nodes_, config_};
  if (setup.membership == MembershipKind::gossip) {
    membership_ = std::make_unique<GossipMembership>(parts);
  } else {
    membership_ = std::make_unique<OracleMembership>(parts);
  }
}

OracleMembership& SimCluster::oracle() {
  auto* const oracle = dynamic_cast<OracleMembership*>(membership_.get());
  QUORATE_ASSERT(oracle != nullptr);
  return *oracle;
}

void SimCluster::start() {
  for (unsigned i = 0; i < config_.founders; ++i) ASSERT_NO_FATAL_FAILURE(start(i));
  const auto formed = membership_->form_cluster();
  ASSERT_TRUE(formed) << formed.error().message;
}

void SimCluster::start(unsigned i) {
  started_.insert(i);
  if (!config_.is_persistent) wipe(i);
  const auto started = nodes_[i]->start(options_, [](unsigned, size_t) {});
  ASSERT_TRUE(started) << started.error().message;
  wires_[i] = connect(i);
  const auto controlled = membership_->on_start(i);
  ASSERT_TRUE(controlled) << controlled.error().message;
}

void SimCluster::join(unsigned i) {
  ASSERT_NO_FATAL_FAILURE(start(i));
  membership_->join(i);
}

void SimCluster::crash(unsigned i) {
  nodes_[i]->crash_process();
  membership_->on_crash();
}

void SimCluster::lose(unsigned i) {
  if (nodes_[i]->running()) crash(i);
  lost_.insert(i);
}

void SimCluster::pause(unsigned i, uint64_t us) {
  nodes_[i]->pause(us);
  membership_->on_pause(us);
}

void SimCluster::part(const std::vector<unsigned>& one, const std::vector<unsigned>& other) {
  for (const unsigned a : one) {
    for (const unsigned b : other) network_.part({nodes_[a]->number()}, {nodes_[b]->number()});
  }
  membership_->on_partition(one, other);
}

void SimCluster::heal() {
  network_.heal();
  membership_->on_heal();
}

void SimCluster::change_coordinators(unsigned through, cluster::Coordinators value) {
  SimNode& node = *nodes_[through];
  const auto change = [value, writer = node.identity().node](const cluster::MemberList& members) {
    cluster::Setting setting = cluster::configured_coordinators(value, writer);
    if (const cluster::Setting* const old = members.setting(setting.name))
      setting.version = old->version + 1;
    return std::vector{setting};
  };
  node.control_loop().post([&node, change] {
    node.server_control().cluster().change_settings(change, [](const runtime::Status&) {});
  });
}

std::string SimCluster::run(unsigned i, const redis::Words& words) {
  redis::Wire& wire = *wires_[i];
  wire.to_client.clear();
  SimNode::send(wire, redis::encode_request(words));
  world_.run_until([&] { return redis::reply_bytes(wire.to_client) != 0; },
                   world_.now_us() + kPatienceUs);
  return wire.to_client;
}

std::shared_ptr<redis::Wire> SimCluster::connect_to_next_shard(unsigned i) {
  return nodes_[i]->connect(next_shards_[i]++ % options_.shards);
}

unsigned SimCluster::leader_of(unsigned i, std::string_view key) {
  const cluster::ClusterView& view = *nodes_[i]->view();
  const object::NodeId& id = view.member(view.leader(slot_of(key))).id;
  const auto found =
      std::ranges::find(nodes_, id, [](const auto& node) { return node->identity().node; });
  return static_cast<unsigned>(found - nodes_.begin());
}

}  // namespace quorate::sim
