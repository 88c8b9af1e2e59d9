#include "quorate/cluster/colocation.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "quorate/object/key.h"

namespace quorate::cluster {
namespace {

using RuleWords = std::vector<std::string>;

ColocationRules rules_of(const RuleWords& words) { return ColocationRules().with(words).value(); }

TEST(ColocationRules, TagAKeyWithTheMatchOrTheName) {
  const ColocationRules rules = rules_of({"bull:*:", "jobs=queue:,stat:*:", "bull:"});
  EXPECT_EQ(rules.tag_of("bull:mail:7:lock"), "bull:mail:");
  EXPECT_EQ(rules.tag_of("bull:mail"), "bull:");
  EXPECT_EQ(rules.tag_of("stat:failed:today"), "jobs");
  EXPECT_EQ(rules.slot_of("queue:default"), object::key_slot("{jobs}other"));
  for (const char* const key : {"", "bull", "stat:failed", "a:queue:", "bull:{own}:1"}) {
    EXPECT_EQ(rules.slot_of(key), object::key_slot(key)) << key;
  }
  EXPECT_FALSE(rules_of({"*:"}).tag_of("__quorate:replicaof"));
}

TEST(ColocationRules, RefuseMalformedAndTooManyRules) {
  for (const char* const rule :
       {"", "a*", "a**b", "{a}", "a b", "a\r\n", "=a", "a=", "a=b,", "a,b", "jobs=b"}) {
    EXPECT_FALSE(rules_of({"jobs=a"}).with(RuleWords{rule})) << rule;
  }
  EXPECT_FALSE(
      ColocationRules().with(RuleWords{std::string(ColocationRules::kRuleBytesMax + 1, 'a')}));
  RuleWords many(ColocationRules::kPatternsMax);
  for (size_t i = 0; i < many.size(); ++i) many[i] = std::to_string(i) + ":";
  EXPECT_TRUE(rules_of(many).with(RuleWords{"0:"}));
  EXPECT_FALSE(rules_of(many).with(RuleWords{"another:"}));
}

TEST(ColocationRules, AreRemovedByTextOrName) {
  const ColocationRules rules = rules_of({"a:", "one=b,c", "two=d"});
  EXPECT_THAT(rules.without(RuleWords{"one", "two=d"})->all(), testing::ElementsAre("a:"));
  EXPECT_FALSE(rules.without(RuleWords{"b"}));
}

TEST(ColocationRules, NeverReturnToAnEarlierStage) {
  const Colocation closed = Colocation().closed_for(rules_of({"a:"}));
  MemberList members;
  for (const Colocation& state : {closed.moving(), closed.completed(), closed})
    members.merge(state.setting());
  EXPECT_EQ(Colocation::of(members), closed.completed());
}

}  // namespace
}  // namespace quorate::cluster
