#include <gtest/gtest.h>
#include <memory>

#include "quorate/cluster/token_choice.h"
#include "quorate/dispatch/notifications/maintenance_notifications.h"

namespace quorate::redis {
namespace {

class MovingTarget : public testing::Test {
 protected:
  void join(uint8_t number, const std::string& ip, uint16_t port) {
    cluster::Member member;
    member.id[0] = number;
    member.status = cluster::MemberStatus::normal;
    member.address = {ip, port, 16379};
    member.epoch = number;
    member.tokens = cluster::choose_tokens(list_.on_ring(), member.on_ring(), 3);
    list_.merge(member);
  }
  // Of a client of the first node.
  std::string target(const std::string& library) {
    const auto alive = [](const object::NodeId&) { return cluster::Liveness::alive; };
    ClientState client;
    client.library_name = library;
    return moving_target(*cluster::ClusterView::make({list_, object::NodeId{1}, alive}, nullptr),
                         client, cluster::EndpointType::ip);
  }

  cluster::MemberList list_;
};

TEST_F(MovingTarget, IsAnotherNode) {
  join(1, "10.0.0.1", 6379);
  EXPECT_EQ(target("node-redis"), "");
  join(2, "10.0.0.2", 6380);
  EXPECT_EQ(target("node-redis"), "10.0.0.2:6380");
}

TEST_F(MovingTarget, HasTheSamePortForWhoKeepsIt) {
  join(1, "10.0.0.1", 6379);
  join(2, "10.0.0.2", 6380);
  EXPECT_EQ(target("redis-py(hiredis)"), "");
  join(3, "10.0.0.3", 6379);
  EXPECT_EQ(target("redis-py"), "10.0.0.3:6379");
}

TEST_F(MovingTarget, IsNoneThatLibrariesMisread) {
  join(1, "fd00::1", 6379);
  join(2, "fd00::2", 6379);
  EXPECT_EQ(target("node-redis"), "");
}

}  // namespace
}  // namespace quorate::redis
