// ControlCluster: the control planes of several nodes on the simulator's network and disks.
//
// A node's files stay over its lives; what it was told to do to itself (publish a view, take over a
// cluster key) is in its Host. What is logged is kept as text. Thread: one.
#pragma once

#include <algorithm>
#include <functional>
#include <gtest/gtest.h>
#include <map>
#include <memory>
#include <spdlog/sinks/ostream_sink.h>
#include <spdlog/spdlog.h>
#include <sstream>
#include <string>

#include "quorate/membership/cluster_control.h"

#include "simulator/seeds.h"
#include "simulator/sim_file_system.h"
#include "simulator/sim_network.h"

namespace quorate::server {

inline constexpr uint16_t kPeerPort = 16379;
inline constexpr uint64_t kSecond = 1'000'000;

inline object::NodeId control_id(unsigned node) {
  object::NodeId id{};
  id.fill(static_cast<uint8_t>(node));
  return id;
}

class ControlCluster {
 public:
  struct Host final : ClusterHost {
    void check_for_data(runtime::Task done) override { done(); }
    bool holds_data() override { return data; }
    bool adopt_cluster_key(uint64_t key, bool force) override {
      if (!adopts || (data && !force)) return false;
      cluster_key = key;
      return true;
    }
    void view_changed(std::shared_ptr<const cluster::ClusterView> changed) override {
      EXPECT_GT(changed->version(), view ? view->version() : 0);
      const bool joins = view && view->alone() && !changed->alone();
      view = std::move(changed);
      if (joins && on_join) on_join();
      ++views;
      if (on_view) on_view();
    }

    void note_restore(runtime::Task synced) override {
      ++restores;
      synced();
    }
    void left() override { has_left = true; }
    void start_over() override { must_start_over = true; }
    bool is_short_of_memory() const override { return lacks_memory; }
    bool has_too_many_tombstones() const override { return lacks_memory; }
    std::string requirepass() const override { return password; }

    bool data = false, adopts = true, has_left = false;
    bool must_start_over = false, lacks_memory = false;
    uint64_t cluster_key = 0;
    std::string password;
    std::shared_ptr<const cluster::ClusterView> view;
    unsigned views = 0, restores = 0;
    std::function<void()> on_view, on_join;
  };
  struct Node {
    std::unique_ptr<sim::SimFileSystem> files;
    unsigned place = 0;  // on the network: decides its address
    Host host;
    ClusterControlSettings settings;
    std::unique_ptr<sim::SimLoop> loop;
    std::unique_ptr<sim::SimWorker> disk;
    std::unique_ptr<runtime::Connector> connector;
    std::unique_ptr<runtime::Random> random;
    std::unique_ptr<ClusterControl> control;
  };

  // For tests that run with several.
  static auto seeds() {
    const auto [first, count] = sim::Seeds::from_environment(5);
    return testing::Range<uint64_t>(first, first + count);
  }

  explicit ControlCluster(uint64_t seed) : world(seed), network(world), seed_(seed) {
    auto sink = std::make_shared<spdlog::sinks::ostream_sink_mt>(log_);
    before_ = spdlog::default_logger();
    spdlog::set_default_logger(std::make_shared<spdlog::logger>("test", sink));
  }
  ~ControlCluster() {
    for (auto& [number, node] : nodes_) stop(number);
    spdlog::set_default_logger(before_);
  }
  ControlCluster(const ControlCluster&) = delete;
  ControlCluster& operator=(const ControlCluster&) = delete;

  // Of a node that is to be started; what is not set by the test is as after an installation.
  Node& node(unsigned number) {
    Node& node = nodes_[number];
    if (node.files) return node;
    node.files = std::make_unique<sim::SimFileSystem>(seed_ + number);
    node.place = number;
    EXPECT_TRUE(node.files->make_directory("/data"));
    node.host.cluster_key = 1000 + number;
    node.settings.node = control_id(number);
    node.settings.incarnation = 0;
    node.settings.file = "/data/members";
    node.settings.promise_file = "/data/promises";
    node.settings.address.port = 6379;
    node.settings.address.peer_port = kPeerPort;
    node.settings.machine = "machine-" + std::to_string(number);
    node.settings.cluster_name = "test";
    node.settings.secret = "s";
    return node;
  }
  // For `recovery_us` the node only recovers its data, and its shards reach no member.
  void start(unsigned number, uint64_t recovery_us = 0) {
    Node& of = node(number);
    ++of.settings.incarnation;
    of.settings.epochs.insert(of.settings.epoch);
    of.settings.cluster_key = of.host.cluster_key;
    of.host.view.reset();
    of.loop = world.make_loop(of.place);
    of.disk = world.make_worker(of.place);
    of.connector = network.connector(*of.loop);
    of.random = runtime::make_seeded_random(seed_ * 1000 + number * 10 + of.settings.incarnation);
    auto made = ClusterControl::make(
        {*of.loop, *of.connector, *of.random, *of.files, *of.disk, of.host}, of.settings);
    ASSERT_TRUE(made) << made.error().message;
    of.control = std::move(*made);
    ClusterControl& control = *of.control;
    network.listen(*of.loop, kPeerPort, [&control](std::unique_ptr<runtime::Stream> stream) {
      control.accept(std::move(stream));
    });
    of.loop->set_turn_end([&control] { control.end_turn(); });
    if (recovery_us != 0) {
      for (const auto& [id, member] : control.members().members()) {
        control.doubt(id);
        if (id != of.settings.node) control.send_history(id, "an event of the recovery");
      }
      world.run_for(recovery_us);
    }
    of.loop->post([&control] { control.start(); });
    if (catch_up_at_once) catch_up(number);
    of.host.on_join = [this, number] {
      if (catch_up_at_once) catch_up(number);
    };
    watch(number, of.settings.incarnation);
  }
  // As the only shard of the node says.
  void catch_up(unsigned number) {
    ClusterControl& control = *node(number).control;
    node(number).loop->post([&control] { control.set_liveness(0, cluster::Liveness::alive); });
  }
  // As by SIGKILL.
  void stop(unsigned number) {
    world.crash(nodes_[number].place);
    network.stop_listening(nodes_[number].place);
    nodes_[number].control.reset();
  }
  void meet(unsigned number, unsigned other) {
    ClusterControl& control = *node(number).control;
    node(number).loop->post(
        [&control, other] { EXPECT_TRUE(control.meet(sim::SimNetwork::ip(other), kPeerPort)); });
  }
  void bootstrap(unsigned number) {
    ClusterControl& control = *node(number).control;
    node(number).loop->post([&control] { EXPECT_TRUE(control.bootstrap()); });
  }
  // Returns the reply, for which it waits.
  runtime::Status forget(unsigned number, const std::vector<unsigned>& others,
                         bool is_forced = false) {
    std::vector<std::string> names;
    names.reserve(others.size());
    for (const unsigned other : others) names.push_back(object::node_id_text(control_id(other)));
    return run(number, [&](ClusterControl& control, redis::SettingsChanged done) {
      control.forget(names, is_forced, std::move(done));
    });
  }
  void forget(unsigned number, unsigned other) {
    const runtime::Status status = forget(number, std::vector{other});
    EXPECT_TRUE(status) << status.error().message << log();
  }
  runtime::Status run(unsigned number,
                      const std::function<void(ClusterControl&, redis::SettingsChanged)>& command) {
    std::optional<runtime::Status> reply;
    node(number).loop->post([&] {
      command(*node(number).control,
              [&reply](runtime::Status status) { reply = std::move(status); });
    });
    world.run_until([&] { return reply.has_value(); }, world.now_us() + 60 * kSecond);
    return reply.value();
  }

  const cluster::ClusterView& view(unsigned number) { return *node(number).host.view; }
  // As this node sees the other; nothing if it does not belong.
  std::optional<cluster::Liveness> seen(unsigned number, unsigned other) {
    const cluster::ClusterView& of = view(number);
    const auto place = of.find(control_id(other));
    if (place == cluster::ClusterView::kNobody) return std::nullopt;
    return of.member(place).liveness;
  }
  // Whether all running nodes have that many members, the same placement and the same key.
  bool agree(size_t members) {
    const cluster::ClusterView* first = nullptr;
    uint64_t key = 0;
    for (auto& [number, node] : nodes_) {
      if (!node.control || !node.host.view) continue;
      const cluster::ClusterView& of = *node.host.view;
      if (first == nullptr) key = node.host.cluster_key;
      if (first == nullptr) first = &of;
      if (transfers && (of.is_moving() || of.ring().members().empty())) return false;
      if (of.members().size() != members || of.healthy_members() != members) return false;
      if (of.ring_digest() != first->ring_digest() || node.host.cluster_key != key) return false;
    }
    return first != nullptr;
  }
  std::string log() { return log_.str(); }

  bool catch_up_at_once = true;  // after a start or a join
  // Whether the shards do their part in each stage of a move.
  bool transfers = true;

  sim::SimWorld world;
  sim::SimNetwork network;

 private:
  // In place of the node's one shard (coordinator/rebalancing/slot_transfer.h).
  void watch(unsigned number, uint64_t life) {
    world.schedule(nodes_[number].place, kSecond / 10, [this, number, life] {
      Node& of = nodes_[number];
      if (!of.control || of.settings.incarnation != life) return;
      watch(number, life);
      if (!transfers || of.host.view == nullptr || !of.host.view->is_moving()) return;
      of.loop->post([&of] { of.control->transferred(0, of.host.view->ring_digest()); });
    });
  }

  const uint64_t seed_;
  std::map<unsigned, Node> nodes_;
  std::ostringstream log_;
  std::shared_ptr<spdlog::logger> before_;
};

// With the seed of its parameter.
class ClusterControlTest : public testing::TestWithParam<uint64_t> {
 protected:
  void start(std::initializer_list<unsigned> nodes) {
    for (const unsigned node : nodes) cluster_.start(node);
    cluster_.world.run_for(kSecond / 10);
  }
  void run_for_s(uint64_t seconds) { cluster_.world.run_for(seconds * kSecond); }
  // Nodes 1 to `count`, joined one after the other to the first.
  void join(unsigned count) {
    for (unsigned node = 1; node <= count; ++node) start({node});
    for (unsigned node = 2; node <= count; ++node) {
      cluster_.meet(node, 1);
      run_for_s(3);
    }
    run_for_s(5);
    ASSERT_TRUE(cluster_.agree(count)) << cluster_.log();
  }
  const cluster::Member& record(unsigned of, unsigned seen_by) {
    return *cluster_.node(seen_by).control->members().find(control_id(of));
  }

  cluster::MemberStatus status(unsigned of, unsigned seen_by) {
    return cluster_.view(seen_by).configuration().status_of(record(of, seen_by));
  }
  const cluster::RingMember& placed(unsigned of, unsigned seen_by) {
    return *cluster_.view(seen_by).configuration().active.find(control_id(of));
  }

  ControlCluster cluster_{GetParam()};
};

}  // namespace quorate::server
