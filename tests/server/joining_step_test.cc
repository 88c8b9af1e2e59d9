// Single steps of the state machine of joins and leaves, on member lists that are written by hand.
#include <gtest/gtest.h>
#include <utility>

#include "server/control_cluster.h"
#include "server/membership/joining.h"

namespace quorate::server {
namespace {

// Some admit the one that joins, others the dead one, which cannot give way.
TEST(JoiningStep, GivesWayToADeadMemberThatIsRemoved) {
  cluster::MemberList members;
  for (unsigned number = 1; number <= 5; ++number) {
    cluster::Member member;
    member.id = control_id(number);
    member.status = cluster::MemberStatus::normal;
    member.tokens = {static_cast<cluster::TokenIndex>(number)};
    member.admitted = control_id(number == 4 ? 5 : 1);
    if (number == 1) member.status = cluster::MemberStatus::joining;
    if (number == 5) member.status = cluster::MemberStatus::leaving;
    if (number == 5) member.admitted = control_id(2);
    members.merge(member);
  }
  const auto changed = joining_step(members, control_id(1), Leaves::no);
  ASSERT_TRUE(changed);
  EXPECT_TRUE(changed->tokens.empty());
}

// Node 2 has learned of the two removals in another order than their driver, node 1.
TEST(JoiningStep, AdmitsTheRemovalThatItsDriverHasAdmitted) {
  cluster::MemberList members;
  for (const auto& [number, admitted] : {std::pair(1U, 4U), {2U, 3U}, {3U, 1U}, {4U, 1U}}) {
    cluster::Member member;
    member.id = control_id(number);
    member.status = number <= 2 ? cluster::MemberStatus::normal : cluster::MemberStatus::leaving;
    member.tokens = {static_cast<cluster::TokenIndex>(number)};
    member.admitted = control_id(admitted);
    members.merge(member);
  }
  EXPECT_FALSE(joining_step(members, control_id(1), Leaves::no));
  const auto changed = joining_step(members, control_id(2), Leaves::no);
  ASSERT_TRUE(changed);
  EXPECT_EQ(changed->admitted, control_id(4));
}

// Node 1 admits nobody while a member is parting, so it never admits the removal that it took over.
TEST(JoiningStep, TheNewDriverOfAPartingMemberFinishesItsRemoval) {
  cluster::MemberList members;
  for (unsigned number = 1; number <= 4; ++number) {
    cluster::Member member;
    member.id = control_id(number);
    member.status = number == 4 ? cluster::MemberStatus::parting : cluster::MemberStatus::normal;
    member.tokens = {static_cast<cluster::TokenIndex>(number)};
    if (number == 4) member.admitted = control_id(1);
    members.merge(member);
  }
  EXPECT_EQ(stages_coordinated_by(members, control_id(1)).id, control_id(4));
  EXPECT_EQ(stages_coordinated_by(members, control_id(2)).id, control_id(2));
}

}  // namespace
}  // namespace quorate::server
