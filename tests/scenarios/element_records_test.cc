// The journal records that change several elements: trims, and patches of filters and sketches.
#include <array>
#include <gtest/gtest.h>
#include <string>

#include "quorate/runtime/random.h"

#include "simulator/driven_node.h"
#include "simulator/seeds.h"

namespace quorate::sim {
namespace {

redis::Words random_element_write(runtime::Random& random, unsigned step) {
  const auto number = [&](uint64_t bound) { return std::to_string(random.below(bound)); };
  const std::string value(random.below(300), 'v');
  switch (random.below(16)) {
    case 0:
      if (random.below(4) != 0) return {"LTRIM", "list", number(8), "-1"};
      return {"DEL", std::array{"list", "stream", "filter", "sketch"}[random.below(4)]};
    case 1:
      return {"CMS.INITBYDIM", "sketch", "300", "4"};
    case 2:
    case 3:
      return {"CMS.INCRBY", "sketch", number(50), "3", number(50), "200"};
    case 4:
      return {"BF.MADD", "filter", number(900), number(900), number(900), number(900)};
    case 5:
    case 6:
    case 7:
      return {"BF.ADD", "filter", number(900)};
    case 8:
      return {"XTRIM", "stream", "MAXLEN", std::to_string(5 + random.below(30))};
    case 9:
    case 10:
      return {random.below(2) == 0 ? "LPUSH" : "RPUSH", "list", value, number(100)};
    default:
      return {"XADD", "stream", std::to_string(step + 1), "field", value};
  }
}

TEST(ElementRecords, RestoreWhatANodeWithoutCrashesHas) {
  const Seeds seeds = Seeds::from_environment(12);
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    DrivenNode node(seed), twin(seed);
    if (seed % 3 != 0) node.options().store.large_collection_bytes = 1 + seed % 4 * 500;
    node.start();
    twin.start();
    const auto expect_same = [&](const redis::Words& request) {
      EXPECT_EQ(node.run(0, request), twin.run(0, request)) << request[0];
    };
    const auto random = runtime::make_seeded_random(seed);
    for (unsigned step = 0; step < 600 && !HasFailure(); ++step) {
      expect_same(random_element_write(*random, step));
      if (random->below(25) == 0) node.begin_checkpoint([] {});
      if (random->below(40) != 0) continue;
      node.crash();
      node.start();
      expect_same({"LRANGE", "list", "0", "-1"});
      expect_same({"XRANGE", "stream", "-", "+"});
      expect_same({"DUMP", "filter"});
      expect_same({"DUMP", "sketch"});
    }
    ASSERT_FALSE(HasFailure()) << "seed " << seed;
  }
}

TEST(ElementRecords, OfAFilterHaveOnlyTheChangedBytes) {
  DrivenNode node(1);
  node.start();
  ASSERT_EQ(node.run(0, {"BF.RESERVE", "filter", "0.01", "1000"}), redis::kOk);
  for (int item = 0; item < 100; ++item) node.run(0, {"BF.ADD", "filter", std::to_string(item)});
  const uint64_t records = node.store().log().changes(), bytes = node.store().log().mark();
  ASSERT_EQ(node.run(0, {"BF.ADD", "filter", "new"}), redis::integer(1));
  EXPECT_EQ(node.store().log().changes(), records + 1);
  EXPECT_LT(node.store().log().mark() - bytes, 400U);
}

}  // namespace
}  // namespace quorate::sim
