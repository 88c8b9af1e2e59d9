#include "simulator/oracle_membership.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "quorate/cluster/data_format.h"
#include "quorate/cluster/token_choice.h"
#include "quorate/membership/own_record.h"
#include "quorate/runtime/assert.h"

#include "membership/moves.h"

namespace quorate::sim {
namespace {

constexpr NodeId kOracle = 1000;  // The oracle's events belong to no node, so no crash drops them.
constexpr uint64_t kOracleDelayUs = 50'000;

}  // namespace

// The oracle needs only the liveness that a node reports of itself. It can see everything else.
class OracleMembership::LivenessReports final : public SimNode::ControlPlane {
 public:
  LivenessReports(OracleMembership& oracle, unsigned node) : oracle_(oracle), node_(node) {}

  void on_liveness(unsigned shard, cluster::Liveness own) override {
    oracle_.set_liveness(node_, shard, own);
  }
  void on_transferred(unsigned /*shard*/, uint64_t /*ring_digest*/) override {}
  void on_silent(const object::NodeId& /*node*/) override {}
  void accept_gossip(std::unique_ptr<runtime::Stream> /*stream*/) override {}

 private:
  OracleMembership& oracle_;
  const unsigned node_;
};

OracleMembership::OracleMembership(Parts parts)
    : parts_(parts),
      partitioned_(parts.nodes.size(), std::vector<bool>(parts.nodes.size())),
      reported_(parts.nodes.size()) {}

runtime::Status OracleMembership::on_start(unsigned node) {
  SimNode& started = node_at(node);
  started.set_control_plane(std::make_unique<LivenessReports>(*this, node));
  const bool returns = members_.find(started.identity().node) != nullptr && ids_.size() > 1;
  reported_[node].assign(started.shards().size(),
                         returns ? cluster::Liveness::returning : cluster::Liveness::alive);
  update_record(node);
  const ClusterConfig& config = parts_.config;
  if (!formed_ && ids_.size() >= config.founders) {
    formed_ = true;
    for (const auto& setting : cluster::quorum_settings(config.quorum, ids_[0])) {
      members_.merge(setting);
    }
    members_.merge(cluster::configured_coordinators(config.coordinators, ids_[0]));
    members_.merge(cluster::ConflictPolicies(config.conflict_rules).setting(ids_[0]));
  }
  if (!formed_) return {};
  publish(node);  // The node knows of its own start before the others do.
  publish_later();
  return {};
}

// Adds the record of a node that has started, or gives the existing record the new epoch.
void OracleMembership::update_record(unsigned node) {
  const ClusterConfig& config = parts_.config;
  const cluster::NodeIdentity& identity = node_at(node).identity();
  const cluster::Member* const known = members_.find(identity.node);
  cluster::Member member = known != nullptr ? *known : cluster::Member();
  member.id = identity.node;
  member.version = known != nullptr ? known->version + 1 : 1;
  member.epoch = identity.epoch;
  member.address = {SimNetwork::ip(node_at(node).number()), 6379, SimNode::kPeerPort};
  if (known == nullptr) {
    const bool in_stages = formed_ && (ids_.size() >= config.quorum.replicas ||
                                       cluster::Configuration::chosen(members_));
    member.status = in_stages ? cluster::MemberStatus::joining : cluster::MemberStatus::normal;
    if (node < config.weights.size()) member.weight = config.weights[node];
    member.tokens =
        cluster::choose_tokens(members_.on_ring(), member.on_ring(), config.quorum.replicas);
    ids_.push_back(member.id);
  }
  members_.merge(member);
  members_.merge(cluster::data_format_setting(member.id, config.holds_data_format
                                                             ? cluster::kLastReleaseFormat
                                                             : cluster::kNewestDataFormat));
  for (const auto& setting : cluster::candidacy_settings(members_, member.id, {member.weight})) {
    members_.merge(setting);
  }
}

runtime::Status OracleMembership::form_cluster() {
  parts_.world.run_for(kDetectionUs);
  return {};
}

// A node's liveness is that of its worst shard. Its own shards learn at once that it is alive, but
// they learn that it is impaired as late as the other nodes do.
void OracleMembership::set_liveness(unsigned node, unsigned shard, cluster::Liveness own) {
  const cluster::Liveness before = std::ranges::max(reported_[node]);
  reported_[node][shard] = own;
  const cluster::Liveness now = std::ranges::max(reported_[node]);
  if (now == before) return;
  for (unsigned other = 0; other < ids_.size(); ++other) {
    const bool at_once = other == node && now == cluster::Liveness::alive;
    const uint64_t delay_us = at_once ? 0 : parts_.world.draw({0, kOracleDelayUs});
    parts_.world.schedule(kOracle, delay_us, [this, other] { publish(other); });
  }
}

// ---- joins and leaves

void OracleMembership::join(unsigned node) {
  QUORATE_ASSERT(node + 1 == ids_.size());
  advance_until([this, node] { return joined(node); });
}

bool OracleMembership::joined(unsigned node) const {
  return node < ids_.size() && cluster::Configuration::of(members_).status_of(
                                   *members_.find(ids_[node])) == cluster::MemberStatus::normal;
}

void OracleMembership::leave(unsigned node) {
  cluster::Member member = *members_.find(ids_[node]);
  ++member.version;
  member.status = cluster::MemberStatus::leaving;
  member.admitted = member.id;
  members_.merge(member);
  advance_until([this, node] { return left(node); });
}

void OracleMembership::advance_until(const std::function<bool()>& is_done) {
  if (is_done()) return;
  advance();
  parts_.world.schedule(kOracle, kOracleDelayUs, [this, is_done] { advance_until(is_done); });
}

void OracleMembership::advance() {
  const auto liveness = [this](const object::NodeId& id) {
    const unsigned node = number_of(id);
    return node_at(node).running() ? std::ranges::max(reported_[node]) : cluster::Liveness::dead;
  };
  true_view_ = cluster::ClusterView::make({members_, ids_[0], liveness}, true_view_.get());
  cluster::Configuration next = server::next_step(
      *true_view_, members_, [](const object::NodeId&) { return true; },
      std::bind_front(&OracleMembership::has_finished_stage, this));
  if (next == true_view_->configuration()) return;
  ++next.number;
  members_.merge(next.setting());
  for (const cluster::Departure& departure : next.departures) {
    if (next.is_on_a_ring(departure.node)) continue;
    members_.merge(
        server::left_record(*members_.find(departure.node), departure.tombstone_version));
  }
  publish_later();
}

bool OracleMembership::has_finished_stage(const object::NodeId& id) const {
  SimNode& node = node_at(number_of(id));
  return node.running() && std::ranges::all_of(node.shards(), [this](const SimNode::Shard& shard) {
           const coordinator::SlotTransfer& transfer = shard.cluster->transfer();
           return transfer.ring_digest() == true_view_->ring_digest() &&
                  transfer.progress().stage == coordinator::SlotTransfer::Stage::done;
         });
}

unsigned OracleMembership::number_of(const object::NodeId& id) const {
  return static_cast<unsigned>(std::ranges::find(ids_, id) - ids_.begin());
}

// ---- faults

void OracleMembership::on_pause(uint64_t duration_us) {
  publish_later();
  parts_.world.schedule(kOracle, duration_us, [this] { publish_later(); });
}

void OracleMembership::on_partition(const std::vector<unsigned>& one,
                                    const std::vector<unsigned>& other) {
  for (const unsigned a : one) {
    for (const unsigned b : other) {
      partitioned_[a][b] = true;
      partitioned_[b][a] = true;
    }
  }
  publish_later();
}

void OracleMembership::on_heal() {
  for (auto& row : partitioned_) row.assign(row.size(), false);
  publish_later();
}

// ---- views

// REQUIRES: the node is running.
bool OracleMembership::is_paused(unsigned node) const {
  return node_at(node).shards()[0].loop->stands_still();
}

cluster::Liveness OracleMembership::liveness_seen_by(unsigned node,
                                                     const object::NodeId& other) const {
  const unsigned to = number_of(other);
  const bool reachable = node_at(to).running() && !partitioned_[node][to] && !is_paused(to);
  return reachable ? std::ranges::max(reported_[to]) : cluster::Liveness::dead;
}

void OracleMembership::publish(unsigned node) {
  SimNode& target = node_at(node);
  if (!target.running() || is_paused(node)) return;
  const auto liveness = std::bind_front(&OracleMembership::liveness_seen_by, this, node);
  target.set_view(
      cluster::ClusterView::make({members_, ids_[node], liveness}, target.view().get()));
  target.set_members(members_, [this, node](const cluster::MemberList& changed) {
    for (const auto& [name, setting] : changed.settings()) members_.merge(setting);
    publish(node);
    notice_liveness_after(kOracleDelayUs);
  });
}

void OracleMembership::notice_liveness_after(uint64_t delay_us) {
  for (unsigned node = 0; node < ids_.size(); ++node) {
    parts_.world.schedule(kOracle, delay_us, [this, node] { publish(node); });
  }
}

void OracleMembership::publish_later() {
  for (unsigned node = 0; node < parts_.nodes.size(); ++node) {
    const uint64_t delay_us = parts_.world.draw({kDetectionUs / 2, kDetectionUs});
    parts_.world.schedule(kOracle, delay_us, [this, node] { publish(node); });
  }
}

}  // namespace quorate::sim
