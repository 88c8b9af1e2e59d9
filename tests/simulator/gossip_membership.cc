#include "simulator/gossip_membership.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "quorate/runtime/assert.h"

#include "server/settings_of.h"

namespace quorate::sim {
namespace {

// Connects a ClusterControl to one incarnation of a SimNode, as NodeImpl does in the server. The
// control loop and the shards reach each other only by posting tasks.
class GossipControlPlane final : public SimNode::ControlPlane, private server::ClusterHost {
 public:
  GossipControlPlane(SimNode& node, const Membership::Parts& parts, std::function<void()> on_left)
      : world_(parts.world),
        node_(node),
        loop_(node.control_loop()),
        connector_(parts.network.connector(loop_)),
        random_(runtime::make_seeded_random(parts.world.random().next())),
        on_left_(std::move(on_left)),
        holds_data_(std::ranges::any_of(
            node.shards(), [](const auto& shard) { return shard.store->was_written(); })) {}

  runtime::Status start(server::ClusterControlSettings settings) {
    auto made = server::ClusterControl::make(
        {loop_, *connector_, *random_, node_.disk(), node_.sync_worker(), *this},
        std::move(settings));
    if (!made) return std::unexpected(made.error());
    control_ = *std::move(made);
    node_.server_control().active_admin = control_.get();
    node_.server_control().server.node_id = object::node_id_text(node_.identity().node);
    const auto first_view = std::make_shared<const redis::ClusterReplies>(control_->view());
    for (SimNode::Shard& shard : node_.shards()) {
      shard.engine->set_cluster_key(node_.identity().cluster_key);
      shard.assembly->set_cluster(first_view);
    }
    loop_.set_turn_end([this] { control_->end_turn(); });
    control_->start();
    return {};
  }

  // SimNode::ControlPlane
  void on_liveness(unsigned shard, cluster::Liveness own) override {
    loop_.post([this, shard, own] { control_->set_liveness(shard, own); });
  }
  void on_elected(uint64_t round) override {
    loop_.post([this, round] { control_->elected(round); });
  }
  void on_transferred(unsigned shard, uint64_t ring_digest) override {
    loop_.post([this, shard, ring_digest] { control_->transferred(shard, ring_digest); });
  }
  void on_silent(const object::NodeId& node) override {
    loop_.post([this, node] { control_->doubt(node); });
  }
  void accept_gossip(std::unique_ptr<runtime::Stream> stream) override {
    control_->accept(std::move(stream));
  }

 private:
  // server::ClusterHost
  void check_for_data(runtime::Task done) override {
    if (holds_data_) return done();
    check_shards_from(0, std::move(done));
  }
  bool holds_data() override { return holds_data_; }
  bool adopt_cluster_key(uint64_t key, bool force) override {
    if (holds_data_ && !force) return false;
    // The server also goes on if it cannot save the key.
    [[maybe_unused]] const runtime::Status saved = node_.set_cluster_key(key);
    return true;
  }
  void note_restore(runtime::Task synced) override { note_restore_from(0, std::move(synced)); }
  void view_changed(std::shared_ptr<const cluster::ClusterView> view) override {
    for (SimNode::Shard& shard : node_.shards()) {
      shard.loop->post([&shard, proof = control_->proof()] { shard.cluster->set_proof(proof); });
    }
    node_.set_view(view);
  }
  std::string requirepass() const override { return {}; }
  void left() override { on_left_(); }
  // The test starts the node again. It is in a turn now, so only a later event can destroy it.
  void start_over() override {
    world_.schedule(node_.number(), 0, [&node = node_] { node.crash_process(); });
  }
  bool is_short_of_memory() const override { return false; }

  void note_restore_from(size_t index, runtime::Task done) {
    if (index == node_.shards().size()) return loop_.post(std::move(done));
    SimNode::Shard& shard = node_.shards()[index];
    shard.loop->post([this, &shard, index, done = std::move(done)]() mutable {
      shard.cluster->note_restore([this, index, done = std::move(done)]() mutable {
        note_restore_from(index + 1, std::move(done));
      });
    });
  }

  void check_shards_from(size_t index, runtime::Task done) {
    if (index == node_.shards().size()) return done();
    SimNode::Shard& shard = node_.shards()[index];
    shard.loop->post([this, &shard, index, done = std::move(done)]() mutable {
      const bool written = shard.store->was_written();
      loop_.post([this, written, index, done = std::move(done)]() mutable {
        holds_data_ = holds_data_ || written;
        check_shards_from(index + 1, std::move(done));
      });
    });
  }

  SimWorld& world_;
  SimNode& node_;
  SimLoop& loop_;
  const std::unique_ptr<runtime::Connector> connector_;
  const std::unique_ptr<runtime::Random> random_;
  const std::function<void()> on_left_;
  bool holds_data_;
  std::unique_ptr<server::ClusterControl> control_;
};

}  // namespace

runtime::Status GossipMembership::on_start(unsigned node) {
  SimNode& started = *parts_.nodes[node];
  if (started.shards()[0].tls_connector != nullptr) {
    return runtime::fail("simulated TLS does not work with gossip");
  }
  auto plane = std::make_unique<GossipControlPlane>(started, parts_,
                                                    [this, node] { stop_after_leaving(node); });
  if (auto status = plane->start(settings_of(node)); !status) return status;
  started.set_control_plane(std::move(plane));
  return {};
}

server::ClusterControlSettings GossipMembership::settings_of(unsigned node) const {
  SimNode& own = *parts_.nodes[node];
  const ClusterConfig& config = parts_.config;
  server::ClusterControlSettings settings = server::cluster_settings(server::Config());
  settings.node = own.identity().node;
  settings.epoch = own.identity().epoch;
  settings.incarnation = own.identity().starts;
  settings.cluster_key = own.identity().cluster_key;
  settings.file = own.directory() + "/members";
  settings.promise_file = own.directory() + "/promises";
  settings.epochs = own.identity().epochs();
  settings.address.ip = SimNetwork::ip(own.number());
  settings.address.peer_port = SimNode::kPeerPort;
  settings.machine = "machine-" + std::to_string(own.number());
  settings.shards = static_cast<uint16_t>(own.shards().size());
  settings.cluster_name = SimNode::kClusterName;
  settings.quorum = config.quorum;
  settings.conflict_policies = cluster::ConflictPolicies(config.conflict_rules);
  if (node < config.weights.size()) settings.weight = config.weights[node];
  settings.candidacy = cluster::Candidacy{settings.weight};
  settings.coordinators = config.coordinators;
  settings.is_persistent = config.is_persistent;
  if (config.holds_data_format) settings.data_format = cluster::kLastReleaseFormat;
  for (SimNode::Shard& shard : own.shards())
    settings.disk_waits.push_back(&shard.scheduler->disk_waits());
  for (unsigned seed = 0; seed < config.founders; ++seed) {
    settings.seeds.push_back({SimNetwork::ip(parts_.nodes[seed]->number()), SimNode::kPeerPort});
  }
  return settings;
}

runtime::Status GossipMembership::form_cluster() {
  const uint64_t deadline_us = parts_.world.now_us() + kPatienceUs;
  if (parts_.world.run_until([this] { return founders_agree(); }, deadline_us)) return {};
  std::string views;
  for (unsigned node = 0; node < parts_.config.founders; ++node) {
    views += "\nnode " + std::to_string(node) + " sees";
    for (const auto& member : parts_.nodes[node]->view()->members()) {
      views.append(" ").append(member.address.ip).append(":");
      views.append(member_status_text(member.status));
    }
  }
  return runtime::fail("the founders have not formed a cluster" + views);
}

// Whether all founders have the same ring, and see each other as normal members that are alive.
bool GossipMembership::founders_agree() const {
  const auto is_ready = [](const cluster::ClusterView::Node& member) {
    return member.status == cluster::MemberStatus::normal &&
           member.liveness == cluster::Liveness::alive;
  };
  for (unsigned node = 0; node < parts_.config.founders; ++node) {
    const cluster::ClusterView& view = *parts_.nodes[node]->view();
    if (view.yet_to_join() || view.members().size() != parts_.config.founders) return false;
    if (view.ring_digest() != parts_.nodes[0]->view()->ring_digest()) return false;
    if (!std::ranges::all_of(view.members(), is_ready)) return false;
  }
  return true;
}

bool GossipMembership::joined(unsigned node) const {
  const cluster::ClusterView* const view = parts_.nodes[node]->view().get();
  if (view == nullptr || view->yet_to_join() || left(node)) return false;
  if (view->alone()) return node == 0 && parts_.config.founders == 1;
  return view->member(view->self()).status == cluster::MemberStatus::normal;
}

void GossipMembership::leave(unsigned node) {
  SimNode& leaving = *parts_.nodes[node];
  leaving.control_loop().post([&leaving] {
    const runtime::Status begun = leaving.server_control().cluster().leave();
    QUORATE_ASSERT(begun.has_value());
  });
}

// The node is in a turn of its control loop, so it can only be destroyed by a later event.
void GossipMembership::stop_after_leaving(unsigned node) {
  SimNode& leaving = *parts_.nodes[node];
  parts_.world.schedule(leaving.number(), 0, [this, node, &leaving] {
    left_.insert(node);
    leaving.crash_process();
  });
}

}  // namespace quorate::sim
