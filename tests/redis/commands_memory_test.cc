// MEMORY STATS, DOCTOR, PURGE and MALLOC-STATS. MEMORY USAGE is in commands_keyspace_test.cc.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

constexpr uint64_t kMemoryTestMiB = 1 << 20;

class MemoryCommands : public testing::TestWithParam<unsigned> {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }
  MemoryStats& process() { return harness_.control().memory_facts; }

  CommandHarness harness_{coordinator::ShardRigOptions{.shards = GetParam()}};
};

INSTANTIATE_TEST_SUITE_P(Shards, MemoryCommands, testing::Values(1u, 3u));

TEST_P(MemoryCommands, StatsAddUpWhatIsUsed) {
  process() = {.allocated = 40 * kMemoryTestMiB,
               .resident = 100 * kMemoryTestMiB,
               .peak = 80 * kMemoryTestMiB,
               .active = 50 * kMemoryTestMiB,
               .mapped = 50 * kMemoryTestMiB,
               .policy = "noeviction"};
  harness_.control().server.startup_bytes = 8 * kMemoryTestMiB;
  for (int i = 0; i < 10; ++i) run({"SET", "key" + std::to_string(i), "v"});
  run({"SELECT", "3"});
  run({"SET", "k", "v"});
  const std::string stats = run({"MEMORY", "STATS"});
  EXPECT_THAT(stats, StartsWith("*58\r\n"));
  for (const auto& [name, value] : {std::pair("peak.allocated", 80 * kMemoryTestMiB),
                                    {"total.allocated", 40 * kMemoryTestMiB},
                                    {"startup.allocated", 8 * kMemoryTestMiB},
                                    {"keys.count", 11},
                                    {"keys.bytes-per-key", 32 * kMemoryTestMiB / 11},
                                    {"allocator-fragmentation.bytes", 10 * kMemoryTestMiB},
                                    {"allocator-rss.bytes", 0},
                                    {"fragmentation.bytes", 60 * kMemoryTestMiB}}) {
    EXPECT_THAT(stats, HasSubstr(bulk(name) + integer(static_cast<int64_t>(value))));
  }
  EXPECT_THAT(stats, HasSubstr(bulk("peak.percentage") + bulk("50")));
  EXPECT_THAT(stats, HasSubstr(bulk("allocator-fragmentation.ratio") + bulk("1.25")));
  EXPECT_THAT(stats, HasSubstr(bulk("fragmentation") + bulk("2.5")));
  EXPECT_THAT(stats, HasSubstr(bulk("db.0") + "*6\r\n" + bulk("overhead.hashtable.main") +
                               integer(10 * sizeof(storage::Cell))));
  EXPECT_THAT(stats, HasSubstr(bulk("db.3") + "*6\r\n"));
  run({"HELLO", "3"});
  EXPECT_THAT(run({"MEMORY", "STATS"}), StartsWith("%29\r\n"));
}

TEST_P(MemoryCommands, DoctorNamesWhatIsWrong) {
  EXPECT_THAT(run({"MEMORY", "DOCTOR"}), HasSubstr("hardly anything"));
  const MemoryStats healthy{.allocated = 100 * kMemoryTestMiB,
                            .resident = 101 * kMemoryTestMiB,
                            .peak = 100 * kMemoryTestMiB,
                            .active = 101 * kMemoryTestMiB,
                            .mapped = 101 * kMemoryTestMiB,
                            .policy = "noeviction"};
  process() = healthy;
  EXPECT_THAT(run({"MEMORY", "DOCTOR"}), HasSubstr("No problem was found."));
  process().peak = 200 * kMemoryTestMiB;
  EXPECT_THAT(run({"MEMORY", "DOCTOR"}), HasSubstr("* Peak"));
  process() = healthy;
  process().active = process().mapped = process().resident = 150 * kMemoryTestMiB;
  const std::string report = run({"MEMORY", "DOCTOR"});
  EXPECT_THAT(report, HasSubstr("* Fragmentation"));
  EXPECT_THAT(report, Not(HasSubstr("* Peak")));
  EXPECT_THAT(report, Not(HasSubstr("* Free pages")));
}

TEST_P(MemoryCommands, TheAllocatorIsAskedItself) {
  const std::string report = run({"MEMORY", "MALLOC-STATS"});
  EXPECT_THAT(report, testing::AnyOf(HasSubstr("jemalloc statistics"), HasSubstr("has no report")));
  EXPECT_EQ(run({"MEMORY", "PURGE"}), kOk);
  EXPECT_THAT(run({"MEMORY", "HELP"}), StartsWith("*14\r\n+MEMORY <subcommand>"));
}

TEST_P(MemoryCommands, LolwutEndsWithTheVersion) {
  const std::string art = run({"LOLWUT"});
  EXPECT_THAT(art, testing::EndsWith("\n\nRedis ver. 7.2.0 (Quorate 0.1.0)\n\r\n"));
  EXPECT_NE(art, run({"LOLWUT"})) << "drawn anew";
  EXPECT_THAT(run({"LOLWUT", "VERSION", "5", "1"}), HasSubstr("Redis ver."));
  EXPECT_EQ(run({"LOLWUT", "VERSION", "x"}), kNotAnInteger);
}

}  // namespace
}  // namespace quorate::redis
