#include "quorate/cluster/release_check.h"

#include <gtest/gtest.h>
#include <memory>

#include "cluster/numbered_nodes.h"
#include "sim/sim_network.h"

namespace quorate::cluster {
namespace {

// A node that checks the release of its peers. Its one lane stands for both.
struct CheckingHost final : PeerDirectory {
  CheckingHost(sim::SimWorld& world, sim::SimNetwork& of, unsigned number)
      : network(of),
        node(number),
        loop(world.make_loop(number)),
        connector(of.connector(*loop)),
        random(runtime::make_seeded_random(number)),
        calls({*loop, *connector, *random, *this}, settings_of(number)),
        check(*loop, calls, calls) {
    of.listen(*loop, kPeerPort, [this](std::unique_ptr<runtime::Stream> stream) {
      calls.links().accept(std::move(stream));
    });
    loop->set_turn_end([this] { calls.flush(); });
  }
  ~CheckingHost() override { network.stop_listening(node); }

  static PeerLinksSettings settings_of(unsigned number) {
    PeerLinksSettings settings;
    settings.hello.node = id_of(number);
    settings.hello.epoch = 1;
    settings.hello.lane = PeerLane::data;
    return settings;
  }
  std::optional<NodeAddress> address_of(const object::NodeId& of) override {
    return NodeAddress{sim::SimNetwork::ip(of[0]), 6379, kPeerPort};
  }
  runtime::Status judge(const PeerHello& peer) override { return check.judge(peer); }
  void on_up(const object::NodeId& peer) override { check.on_connected(peer, 1); }

  void serve_ranges() {
    calls.serve(PeerService::ranges,
                [](const object::NodeId&, std::string_view, PeerCalls::Reply reply) { reply({}); });
  }
  void connect(unsigned to) {
    loop->post([this, to] {
      calls.call(id_of(to), PeerService::probe, {}, sim::kSecond, [](const auto&) {});
    });
  }

  sim::SimNetwork& network;
  const unsigned node;
  const std::unique_ptr<sim::SimLoop> loop;
  const std::unique_ptr<runtime::Connector> connector;
  const std::unique_ptr<runtime::Random> random;
  PeerCalls calls;
  ReleaseCheck check;
};

TEST(ReleaseCheck, RefusesOnlyTheEpochOfAMemberThatLacksTheService) {
  sim::SimWorld world(1);
  sim::SimNetwork network(world);
  CheckingHost own(world, network, 1), current(world, network, 2), old(world, network, 3);
  own.serve_ranges();
  current.serve_ranges();
  own.connect(2);
  own.connect(3);
  world.run_for(5 * sim::kSecond);
  EXPECT_TRUE(own.calls.links().up(id_of(2)));
  EXPECT_FALSE(own.calls.links().up(id_of(3)));
  PeerHello hello = CheckingHost::settings_of(3).hello;
  const runtime::Status refused = own.check.judge(hello);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().message, kReleaseTooOld);
  ++hello.epoch;
  EXPECT_TRUE(own.check.judge(hello));
}

}  // namespace
}  // namespace quorate::cluster
