// Two sides of a cluster write the same key without knowledge of each other, and what clients with
// and without contexts find when they see each other again.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "quorate/object/string_object.h"
#include "quorate/storage/value/stored_object.h"

#include "redis/reply_text.h"
#include "redis/sibling_reply.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

using redis::bulk;
using redis::integer;
using redis::kOk;
using redis::Shown;
using testing::ElementsAre;
using testing::SizeIs;
using testing::StartsWith;
using testing::UnorderedElementsAre;

class Siblings : public testing::Test {
 protected:
  void SetUp() override {
    cluster_.options().policy = storage::SyncPolicy::always;
    ASSERT_NO_FATAL_FAILURE(cluster_.start());
  }
  std::string run(unsigned node, const redis::Words& words) { return cluster_.run(node, words); }
  Shown show(unsigned node, const std::string& key) {
    return redis::shown_of(run(node, {"DYN.GET", key}));
  }
  std::string put(unsigned node, const std::string& key, const std::string& context,
                  const std::string& value) {
    const std::string reply = run(node, {"DYN.PUT", key, context, value});
    EXPECT_THAT(reply, StartsWith("$"));
    return redis::bulk_of(reply);
  }
  void wait_s(uint64_t s) { cluster_.world().run_for(s * kSecond); }
  void part() {
    cluster_.part({0}, {1, 2});
    wait_s(1);
  }
  void heal() {
    cluster_.heal();
    wait_s(20);
  }
  template <class Matcher>
  void expect_everywhere(const std::string& key, const Matcher& values) {
    for (unsigned node = 0; node < 3; ++node) {
      EXPECT_THAT(show(node, key).values, values) << key << " on " << node;
    }
  }

  SimCluster cluster_{11, 3, {3, 1, 1}};
};

TEST_F(Siblings, AreCountedOnEachNode) {
  const auto count = [](const std::string& in, const std::string& text) {
    size_t found = 0;
    for (size_t at = in.find(text); at != std::string::npos; at = in.find(text, at + 1)) ++found;
    return found;
  };
  part();
  put(0, "k", "", "a");
  put(1, "k", "", "b");
  heal();
  for (unsigned node = 0; node < 3; ++node) {
    const std::string told = run(node, {"DYN.WHY", "k"});
    EXPECT_EQ(count(told, bulk("state") + bulk("value")), 3U) << told;
    EXPECT_EQ(count(told, bulk("values") + integer(2)), 3U) << told;
    EXPECT_EQ(count(told, bulk("role") + bulk("coordinator")), 1U) << told;
  }
  ASSERT_EQ(run(2, {"DEL", "k"}), integer(1));
  wait_s(1);
  EXPECT_EQ(count(run(0, {"DYN.WHY", "k"}), bulk("state") + bulk("removed")), 3U);
}

TEST_F(Siblings, OfTwoSidesStayUntilSomebodyWhoHasSeenThemWrites) {
  const std::string before = put(0, "k", "", "before");
  wait_s(1);
  part();
  put(0, "k", before, "of one side");
  const std::string late = put(1, "k", before, "of the other");
  wait_s(1);  // W is 1: the other copy is on its way
  EXPECT_THAT(show(0, "k").values, ElementsAre("of one side"));
  EXPECT_THAT(show(2, "k").values, ElementsAre("of the other"));
  heal();
  expect_everywhere("k", UnorderedElementsAre("of one side", "of the other"));
  const std::string newest = show(0, "k").values[0];
  for (unsigned node = 0; node < 3; ++node) EXPECT_EQ(run(node, {"GET", "k"}), bulk(newest));
  EXPECT_EQ(show(0, "k").context, show(1, "k").context) << "whoever is asked";
  put(2, "k", late, "of the other, again");
  wait_s(1);
  expect_everywhere("k", UnorderedElementsAre("of one side", "of the other, again"));
  put(1, "k", show(2, "k").context, "merged");
  wait_s(1);
  expect_everywhere("k", ElementsAre("merged"));
  EXPECT_THAT(run(0, {"INFO", "siblings"}), testing::HasSubstr("siblings_seen:"));
}

// What a client saw on one side says nothing to the other, which has never heard of it.
TEST_F(Siblings, AContextCoversNoMoreThanTheLeaderKnows) {
  const std::string before = put(0, "k", "", "before");
  wait_s(1);
  part();
  const std::string one = put(0, "k", before, "of one side");
  put(1, "k", one, "by a client that moved");
  heal();
  expect_everywhere("k", UnorderedElementsAre("of one side", "by a client that moved"));
}

TEST_F(Siblings, PlainWritesLeaveNoMoreThanThereAreSides) {
  part();
  for (int i = 0; i < 30; ++i) {
    ASSERT_EQ(run(0, {"SET", "k", "one " + std::to_string(i)}), kOk);
    ASSERT_EQ(run(1, {"SET", "k", "other " + std::to_string(i)}), kOk);
  }
  heal();
  expect_everywhere("k", UnorderedElementsAre("one 29", "other 29"));
  const size_t shown = show(0, "k").values[0].size();
  ASSERT_EQ(run(2, {"APPEND", "k", "!"}), integer(static_cast<int64_t>(shown) + 1));
  wait_s(1);
  expect_everywhere("k", SizeIs(1));
}

TEST_F(Siblings, IncrementsOfBothSidesAddUpOnSiblingsToo) {
  part();
  ASSERT_EQ(run(0, {"SET", "k", "500"}), kOk);
  ASSERT_EQ(run(1, {"SET", "k", "500"}), kOk);
  ASSERT_EQ(run(0, {"INCR", "c"}), integer(1));
  ASSERT_EQ(run(1, {"INCR", "c"}), integer(1));
  heal();
  expect_everywhere("k", ElementsAre("500", "500"));
  expect_everywhere("c", ElementsAre("2"));
  part();
  for (int i = 1; i <= 10; ++i) {
    ASSERT_EQ(run(0, {"INCR", "k"}), integer(500 + i));
    ASSERT_EQ(run(1, {"INCRBY", "k", "1000"}), integer(500 + 1000 * i));
    ASSERT_EQ(run(0, {"INCR", "c"}), integer(2 + i));
    ASSERT_EQ(run(1, {"INCR", "c"}), integer(2 + i));
  }
  heal();
  for (unsigned node = 0; node < 3; ++node) {
    EXPECT_EQ(run(node, {"GET", "k"}), bulk("10510"));
    EXPECT_EQ(run(node, {"GET", "c"}), bulk("22"));
  }
  ASSERT_EQ(run(2, {"INCR", "k"}), integer(10511));
  wait_s(1);
  expect_everywhere("k", ElementsAre("10511"));
}

TEST_F(Siblings, OtherPlainCommandsReplaceAllThatIsShown) {
  const std::vector<redis::Words> writes{
      {"SET", "k", "v"},          {"APPEND", "k", "1"}, {"INCR", "k"},
      {"EXPIRE", "k", "1000"},    {"GETSET", "k", "v"}, {"SETEX", "k", "100", "v"},
      {"GETEX", "k", "EX", "100"}};
  for (const redis::Words& write : writes) {
    put(0, "k", "", "1");
    put(1, "k", "", "2");
    put(2, "k", "", "3");
    wait_s(1);
    ASSERT_THAT(show(1, "k").values, SizeIs(3));
    EXPECT_THAT(run(1, write), testing::Not(StartsWith("-")));
    wait_s(1);
    expect_everywhere("k", SizeIs(1));
    EXPECT_EQ(run(2, {"DEL", "k"}), integer(1));
    wait_s(1);
    expect_everywhere("k", SizeIs(0));
  }
}

TEST_F(Siblings, ARemovalTakesWhatItHasSeen) {
  put(0, "k", "", "a");
  put(1, "k", "", "b");
  wait_s(1);
  const Shown two = show(2, "k");
  ASSERT_THAT(two.values, SizeIs(2));
  part();
  put(0, "k", "", "c");
  EXPECT_EQ(run(1, {"DYN.DEL", "k", two.context}), integer(2));
  heal();
  expect_everywhere("k", ElementsAre("c"));
  EXPECT_EQ(run(1, {"DYN.DEL", "k", two.context}), integer(0));
  const std::string removed = show(0, "k").context;
  EXPECT_EQ(run(1, {"DYN.DEL", "k", removed}), integer(1));
  wait_s(1);
  expect_everywhere("k", SizeIs(0));
  put(0, "k", show(2, "k").context, "again");
  wait_s(1);
  expect_everywhere("k", ElementsAre("again"));
}

TEST_F(Siblings, OutliveACrash) {
  part();
  put(0, "k", "", "a");
  put(1, "k", "", "b");
  heal();
  const Shown both = show(0, "k");
  ASSERT_THAT(both.values, SizeIs(2));
  put(0, "one", "", "x");
  const std::string y = put(0, "one", "", "y");
  EXPECT_EQ(run(0, {"DYN.DEL", "one", y}), integer(1));
  wait_s(1);
  for (unsigned node = 0; node < 3; ++node) {
    cluster_.crash(node);
    wait_s(1);
    ASSERT_NO_FATAL_FAILURE(cluster_.start(node));
    wait_s(2);
  }
  expect_everywhere("k", UnorderedElementsAre("a", "b"));
  expect_everywhere("one", ElementsAre("x"));
  put(2, "k", both.context, "merged");
  wait_s(1);
  expect_everywhere("k", ElementsAre("merged"));
}

// conflict-policy lww for keys that begin with "s:"; and "s:keep:" keeps them.
class LastWriteWins : public Siblings {
 protected:
  void SetUp() override {
    using enum cluster::ConflictPolicy;
    cluster_.set_conflict_rules({{"s:", lww}, {"s:keep:", siblings}});
    Siblings::SetUp();
  }
  size_t versions(unsigned node, const std::string& key) {
    const auto* const entry = cluster_.node(node).find(key);
    return entry == nullptr ? 0 : object::count_values(storage::object_of(entry->state()));
  }
  void expect_versions(const std::string& key, size_t count) {
    for (unsigned node = 0; node < 3; ++node) EXPECT_EQ(versions(node, key), count) << node;
  }
};

TEST_F(LastWriteWins, NobodyIsShownMoreThanTheNewest) {
  part();
  for (const std::string key : {"s:k", "s:keep:k", "other:k"}) {
    ASSERT_EQ(run(0, {"SET", key, "older"}), kOk);
    wait_s(1);
    ASSERT_EQ(run(1, {"SET", key, "newer", "EX", "1000"}), kOk);
  }
  heal();
  for (unsigned node = 0; node < 3; ++node) {
    for (const std::string key : {"s:k", "s:keep:k", "other:k"}) {
      EXPECT_EQ(run(node, {"GET", key}), bulk("newer"));
      EXPECT_EQ(run(node, {"TTL", key}).substr(0, 2), ":9");
    }
    EXPECT_THAT(run(node, {"DYN.SIBLINGS", "s:k"}), StartsWith("*1\r\n"));
    EXPECT_THAT(run(node, {"DYN.SIBLINGS", "other:k"}), StartsWith("*2\r\n"));
  }
  expect_everywhere("s:k", ElementsAre("newer"));
  expect_everywhere("s:keep:k", ElementsAre("newer", "older"));
  expect_everywhere("other:k", ElementsAre("newer", "older"));
}

TEST_F(LastWriteWins, AWriteReplacesAllWhateverItsContext) {
  part();
  put(0, "s:k", "", "one");
  const std::string late = put(1, "s:k", "", "other");
  put(1, "s:k", "", "third");
  EXPECT_EQ(versions(1, "s:k"), 1U);
  heal();
  expect_versions("s:k", 2);
  put(2, "s:k", late, "last");
  wait_s(1);
  expect_versions("s:k", 1);
  expect_everywhere("s:k", ElementsAre("last"));
  EXPECT_EQ(run(0, {"DYN.DEL", "s:k", ""}), integer(1));
  wait_s(1);
  expect_everywhere("s:k", testing::IsEmpty());
}

TEST_F(LastWriteWins, CountersStayExact) {
  part();
  for (int i = 1; i <= 5; ++i) {
    ASSERT_EQ(run(0, {"INCR", "s:c"}), integer(i));
    ASSERT_EQ(run(1, {"INCRBY", "s:c", "100"}), integer(100 * i));
  }
  ASSERT_EQ(run(0, {"SET", "s:k", "500"}), kOk);
  ASSERT_EQ(run(1, {"SET", "s:k", "500"}), kOk);
  heal();
  for (unsigned node = 0; node < 3; ++node) EXPECT_EQ(run(node, {"GET", "s:c"}), bulk("505"));
  part();
  ASSERT_EQ(run(0, {"EXPIRE", "s:c", "1000"}), integer(1));
  for (int i = 1; i <= 5; ++i) {
    ASSERT_EQ(run(0, {"INCR", "s:c"}), integer(505 + i));
    ASSERT_EQ(run(1, {"INCRBY", "s:c", "100"}), integer(505 + 100 * i));
    ASSERT_EQ(run(0, {"INCR", "s:k"}), integer(500 + i));
    ASSERT_EQ(run(1, {"INCRBY", "s:k", "100"}), integer(500 + 100 * i));
  }
  ASSERT_EQ(run(1, {"EXPIRE", "s:k", "1000"}), integer(1));
  heal();
  for (unsigned node = 0; node < 3; ++node) {
    EXPECT_EQ(run(node, {"GET", "s:c"}), bulk("1010"));
    EXPECT_EQ(run(node, {"GET", "s:k"}), bulk("1005"));
    wait_s(1);
  }
  EXPECT_EQ(run(2, {"INCR", "s:c"}), integer(1011));
}

TEST(SiblingsOfFive, AreServedByNodesThatDoNotHoldTheKey) {
  SimCluster cluster(12, 5);
  ASSERT_NO_FATAL_FAILURE(cluster.start());
  for (int i = 0; i < 20; ++i) {
    const std::string key = "key-" + std::to_string(i);
    for (unsigned node = 0; node < 5; ++node) {
      const auto reply = cluster.run(node, {"DYN.PUT", key, "", "v" + std::to_string(node)});
      ASSERT_THAT(reply, StartsWith("$"));
    }
    for (unsigned node = 0; node < 5; ++node) {
      const Shown shown = redis::shown_of(cluster.run(node, {"DYN.GET", key}));
      ASSERT_THAT(shown.values, UnorderedElementsAre("v0", "v1", "v2", "v3", "v4"));
      ASSERT_THAT(cluster.run(node, {"DYN.SIBLINGS", key}), StartsWith("*5\r\n"));
    }
    const Shown shown = redis::shown_of(cluster.run(0, {"DYN.GET", key}));
    ASSERT_THAT(cluster.run(4, {"DYN.PUT", key, shown.context, "all"}), StartsWith("$"));
    ASSERT_EQ(cluster.run(2, {"GET", key}), bulk("all"));
  }
}

}  // namespace
}  // namespace quorate::sim
