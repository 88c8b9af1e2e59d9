// Trims between replicas that get changes late, twice or concurrently. After each change the rig
// compares the replica with the general merge rule.
#include <algorithm>
#include <gtest/gtest.h>
#include <string>

#include "quorate/runtime/random.h"
#include "quorate/types/list/list_ref.h"

#include "coordinator/replica_rig.h"

namespace quorate::coordinator {
namespace {

class TrimmedLists {
 public:
  explicit TrimmedLists(uint64_t seed, storage::StoreSettings settings = {})
      : rig(seed, 3, settings, {kName}) {}

  template <class Change>
  void change(unsigned index, const Change& apply) {
    Replica& replica = *rig.replicas[index];
    replica.store().core().set_sends_newest_changes(sends_trims);
    replica.with(kName, [&] {
      redis::ListRef list(replica.keys(), replica.keys().open(replica.key(kName)));
      apply(list);
    });
    rig.check(index, kName);
  }
  void push(unsigned index, size_t count) {
    change(index, [count](redis::ListRef& list) {
      for (size_t i = 0; i < count; ++i)
        list.push(redis::ListRef::End::back, std::string(300, 'v'));
    });
  }
  uint64_t changes(unsigned index) { return rig.replicas[index]->store().log().changes(); }

  static constexpr const char* kName = "list";
  ReplicaRig rig;
  bool sends_trims = true;
};

TEST(Trim, IsOneChangeOnEachReplicaIfAllCanReadIt) {
  for (const bool sends_trims : {true, false}) {
    TrimmedLists lists(1);
    lists.sends_trims = sends_trims;
    lists.push(0, 50);
    lists.change(0, [](redis::ListRef& list) { list.remove(5, 40); });
    for (size_t batch = 0; batch < 2; ++batch) lists.rig.deliver(batch, 1);
    for (const unsigned index : {0U, 1U}) {
      EXPECT_EQ(lists.changes(index), sends_trims ? 51U : 90U);
      lists.rig.replicas[index]->restart();
      lists.change(index, [](redis::ListRef& list) { EXPECT_EQ(list.size(), 10U); });
    }
  }
}

void take_random_step(TrimmedLists& lists, runtime::Random& random, unsigned writers) {
  ReplicaRig& rig = lists.rig;
  const auto writer = static_cast<unsigned>(random.below(writers));
  const auto any = static_cast<unsigned>(random.below(3));
  const uint64_t step = random.below(16);
  if (step < 2) return lists.push(writer, 1 + random.below(12));
  if (step == 2) return rig.replicas[any]->restart();
  if (step == 3) {
    rig.replicas[any]->begin_checkpoint();
    return rig.replicas[any]->finish_checkpoint();
  }
  if (step < 11 && !rig.batches.empty()) {
    const size_t age = random.below(1 + random.below(rig.batches.size()));
    return rig.deliver(rig.batches.size() - 1 - age, any);
  }
  lists.change(writer, [&](redis::ListRef& list) {
    if (list.size() == 0) return;
    const size_t index = random.below(list.size());
    if (step == 11) return list.set(index, "edited");
    if (step == 12) return list.insert(index, "inserted");
    list.remove(index, std::min<size_t>(list.size() - index, 2 + random.below(6)));
  });
}

TEST(Trim, FollowsTheMergeRuleInAnyOrderOfDelivery) {
  for (uint64_t seed = 1; seed <= 12; ++seed) {
    storage::StoreSettings settings;
    if (seed % 2 == 0) settings.large_collection_bytes = 2000;
    TrimmedLists lists(seed, settings);
    const auto random = runtime::make_seeded_random(seed);
    for (int step = 0; step < 100; ++step) take_random_step(lists, *random, seed % 3 == 0 ? 1 : 3);
    for (unsigned index = 0; index < 3; ++index) {
      for (size_t batch = 0; batch < lists.rig.batches.size(); ++batch)
        lists.rig.deliver(batch, index);
      lists.rig.replicas[index]->restart();
      lists.rig.check(index, TrimmedLists::kName);
      lists.rig.check_counts(index);
    }
    ASSERT_FALSE(HasFailure()) << "seed " << seed;
  }
}

}  // namespace
}  // namespace quorate::coordinator
