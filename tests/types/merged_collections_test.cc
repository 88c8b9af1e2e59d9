// What sets, sorted sets and lists come to when two sides of a cut have worked on them.
#include <functional>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <utility>
#include <vector>

#include "quorate/types/hash/hash_ref.h"
#include "quorate/types/list/list_ref.h"
#include "quorate/types/set/set_ref.h"
#include "quorate/types/string/string_ref.h"
#include "quorate/types/zset/sorted_set_ref.h"

#include "coordinator/replica_rig.h"

namespace quorate::coordinator {
namespace {

using redis::HashRef;
using redis::ListRef;
using redis::SetRef;
using redis::SortedSetRef;
using redis::StringRef;

class MergedCollectionsTest : public testing::Test {
 protected:
  static constexpr const char* kName = "k";
  ReplicaRig rig_{1, 3, {}, {kName}};
};

template <class Ref>
class Collections {
 public:
  Collections(ReplicaRig& rig, std::string name) : rig_(rig), name_(std::move(name)) {}
  void with(unsigned index, const std::function<void(Ref&)>& work) {
    Replica& replica = *rig_.replicas[index];
    replica.with(name_, [&] {
      Ref ref(replica.keys(), replica.keys().open(replica.key(name_)));
      work(ref);
    });
    rig_.check(index, name_);
  }

 private:
  ReplicaRig& rig_;
  const std::string name_;
};

TEST_F(MergedCollectionsTest, AddedMembersOutliveRemovalsThatDidNotKnowOfThem) {
  Collections<SetRef> sets(rig_, kName);
  sets.with(0, [](SetRef& set) {
    for (const char* member : {"a", "b", "c"}) set.add(member);
  });
  rig_.deliver(0, 1);
  sets.with(0, [](SetRef& set) { set.add("a"); });
  sets.with(1, [](SetRef& set) {
    set.remove("a");
    set.remove("b");
  });
  for (size_t batch = 1; batch < rig_.batches.size(); ++batch) {
    for (const unsigned index : {0u, 1u}) rig_.deliver(batch, index);
  }
  for (const unsigned index : {0u, 1u}) {
    sets.with(index, [](SetRef& set) {
      EXPECT_TRUE(set.has("a"));
      EXPECT_FALSE(set.has("b"));
      EXPECT_EQ(set.size(), 2U);
    });
  }
}

// Who sends it knows of all changes, but of one only that it was superseded.
TEST_F(MergedCollectionsTest, ARemovedFieldDoesNotComeBackWithTheStateOfWhoMissedAChange) {
  Collections<HashRef> hashes(rig_, kName);
  hashes.with(0, [](HashRef& hash) {
    hash.set("f", "1");
    hash.set("g", "1");
  });
  for (const unsigned index : {1u, 2u}) rig_.deliver(0, index);
  hashes.with(0, [](HashRef& hash) { hash.set("f", "2"); });
  rig_.deliver(1, 1);
  hashes.with(1, [](HashRef& hash) { hash.remove("f"); });
  rig_.deliver(2, 2);
  hashes.with(2, [](HashRef& hash) { EXPECT_TRUE(hash.has("f")) << "what took it is lost"; });
  rig_.send_state(kName, 2, 1);
  hashes.with(1, [](HashRef& hash) { EXPECT_FALSE(hash.has("f")); });
}

TEST_F(MergedCollectionsTest, AllPushesSurviveInOneOrder) {
  using End = ListRef::End;
  Collections<ListRef> lists(rig_, kName);
  lists.with(0, [](ListRef& list) {
    for (const char* value : {"1", "2", "3"}) list.push(End::back, value);
  });
  for (size_t batch = 0; batch < rig_.batches.size(); ++batch) rig_.deliver(batch, 1);
  const size_t known = rig_.batches.size();
  lists.with(0, [](ListRef& list) {
    list.remove(0);
    list.push(End::front, "left");
    list.push(End::back, "left too");
    list.insert(2, "between");
  });
  lists.with(1, [](ListRef& list) {
    list.push(End::front, "right");
    list.push(End::back, "right too");
    list.insert(2, "also between");
  });
  for (size_t batch = known; batch < rig_.batches.size(); ++batch) {
    for (const unsigned index : {1u, 0u}) rig_.deliver(batch, index);
  }
  std::vector<std::string> shown[2];
  for (const unsigned index : {0u, 1u}) {
    lists.with(index, [&](const ListRef& list) {
      list.visit_from(0, ListRef::Way::forward, [&](std::string_view value) {
        shown[index].emplace_back(value);
        return true;
      });
    });
  }
  EXPECT_EQ(shown[0], shown[1]);
  EXPECT_THAT(shown[0], testing::UnorderedElementsAre("2", "3", "left", "left too", "between",
                                                      "right", "right too", "also between"));
}

TEST_F(MergedCollectionsTest, IncrementsOfScoresAddUp) {
  Collections<SortedSetRef> sets(rig_, kName);
  sets.with(0, [](SortedSetRef& set) { set.set("m", 10); });
  rig_.deliver(0, 1);
  sets.with(0, [](SortedSetRef& set) { set.increment("m", 5, set.score("m")); });
  sets.with(1, [](SortedSetRef& set) {
    set.increment("m", 7, set.score("m"));
    set.set("n", 1.5);
  });
  for (size_t batch = 1; batch < rig_.batches.size(); ++batch) {
    for (const unsigned index : {0u, 1u}) rig_.deliver(batch, index);
  }
  for (const unsigned index : {0u, 1u}) {
    sets.with(index, [](SortedSetRef& set) {
      EXPECT_EQ(set.score("m"), 22);
      EXPECT_EQ(set.rank(object::score_order(22), "m"), 1U) << "behind n";
    });
  }
}

TEST_F(MergedCollectionsTest, ChangesOfDifferentPartsOfALongStringSurvive) {
  Collections<StringRef> strings(rig_, kName);
  strings.with(0, [](StringRef& string) { string.write(0, std::string(10'000, '-')); });
  for (size_t batch = 0; batch < rig_.batches.size(); ++batch) rig_.deliver(batch, 1);
  const size_t known = rig_.batches.size();
  strings.with(0, [](StringRef& string) { string.write(100, "left"); });
  strings.with(1, [](StringRef& string) { string.write(9'000, "right"); });
  for (size_t batch = known; batch < rig_.batches.size(); ++batch) {
    for (const unsigned index : {1u, 0u}) rig_.deliver(batch, index);
  }
  for (const unsigned index : {0u, 1u}) {
    strings.with(index, [](const StringRef& string) {
      std::string scratch;
      EXPECT_EQ(string.size(), 10'000U);
      EXPECT_EQ(string.read(100, 4, scratch), "left");
      EXPECT_EQ(string.read(9'000, 5, scratch), "right");
    });
  }
}

}  // namespace
}  // namespace quorate::coordinator
