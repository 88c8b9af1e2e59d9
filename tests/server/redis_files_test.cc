// Which of the files in a Redis's folder an empty node loads.
#include "server/redis_files.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>

#include "quorate/config/config_directives.h"

#include "simulator/sim_file_system.h"

namespace quorate::server {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

// With nothing in it but the moment when its keys were read.
std::string dump_of(const std::string& moment_s) {
  return "REDIS0010\xfa\x05"
         "ctime" +
         std::string(1, static_cast<char>(moment_s.size())) + moment_s + "\xff" +
         std::string(8, '\0');
}

class RedisFilesTest : public testing::Test {
 protected:
  void set(std::string_view directive, std::string_view value) {
    EXPECT_TRUE(apply_directive(*find_directive(directive), config_, Words(&value, 1)));
  }
  RedisFiles find() {
    const auto found = find_redis_files(files_, "/data", config_);
    EXPECT_TRUE(found) << found.error().message;
    return found.value_or(RedisFiles{});
  }
  void put_append_only(uint64_t modified_s = 100) {
    files_.put("/data/appendonlydir/appendonly.aof.manifest",
               "file appendonly.aof.2.base.rdb seq 2 type b\n"
               "file appendonly.aof.1.incr.aof seq 1 type h\n"
               "file appendonly.aof.2.incr.aof seq 2 type i\n");
    files_.put("/data/appendonlydir/appendonly.aof.2.base.rdb", "", 50);
    files_.put("/data/appendonlydir/appendonly.aof.2.incr.aof", "", modified_s * 1000);
  }

  sim::SimFileSystem files_{1};
  Config config_;
};

constexpr const char* kDump = "/data/dump.rdb";
const auto kIncrements = ElementsAre("/data/appendonlydir/appendonly.aof.2.base.rdb",
                                     "/data/appendonlydir/appendonly.aof.2.incr.aof");

TEST_F(RedisFilesTest, NoneIsNoError) {
  EXPECT_THAT(find().paths, IsEmpty());
  files_.put("/data/appendonlydir/other", "");
  EXPECT_THAT(find().paths, IsEmpty());
}

TEST_F(RedisFilesTest, WhatIsAloneCounts) {
  files_.put(kDump, dump_of("200"));
  set("appendonly", "yes");
  EXPECT_THAT(find().paths, ElementsAre(kDump));
  EXPECT_TRUE(files_.remove(kDump));
  put_append_only();
  EXPECT_THAT(find().paths, kIncrements);
}

TEST_F(RedisFilesTest, AppendonlyDecides) {
  files_.put(kDump, dump_of("200"));
  put_append_only();
  set("appendonly", "yes");
  EXPECT_THAT(find().paths, kIncrements);
  EXPECT_EQ(find().left, kDump);
  set("appendonly", "no");
  EXPECT_THAT(find().paths, ElementsAre(kDump));
  EXPECT_TRUE(files_.remove(kDump));
  EXPECT_THAT(find().paths, IsEmpty());
  EXPECT_THAT(find().left, HasSubstr("incr.aof"));
}

// A dump has nothing of what was written while it was saved.
TEST_F(RedisFilesTest, ElseTheNewerOnesCount) {
  put_append_only(100);
  files_.put(kDump, dump_of("101"), 300'000);
  EXPECT_THAT(find().paths, ElementsAre(kDump));
  files_.put(kDump, dump_of("100"), 300'000);
  EXPECT_THAT(find().paths, kIncrements);
  files_.put(kDump, "REDIS0003\xff", 99'999);
  EXPECT_THAT(find().paths, kIncrements);
  files_.put(kDump, "REDIS0003\xff", 101'000);
  EXPECT_THAT(find().paths, ElementsAre(kDump));
}

TEST_F(RedisFilesTest, FindsTheSingleFileOfBefore) {
  files_.put("/data/appendonly.aof", "");
  EXPECT_THAT(find().paths, ElementsAre("/data/appendonly.aof"));
  // Redis 7 was killed while it moved the file.
  const std::string manifest = "/data/appendonlydir/appendonly.aof.manifest";
  files_.put(manifest, "file appendonly.aof seq 1 type b\n");
  EXPECT_THAT(find().paths, ElementsAre("/data/appendonly.aof"));
  files_.put("/data/appendonlydir/appendonly.aof", "");
  EXPECT_THAT(find().paths, ElementsAre("/data/appendonlydir/appendonly.aof"));
}

TEST_F(RedisFilesTest, FindsFilesWithNamesOfTheirOwn) {
  set("appenddirname", "logs");
  set("appendfilename", "my shop.aof");
  files_.put("/data/logs/my shop.aof.manifest",
             "file \"my shop.aof.1.incr.aof\" seq 1 type i startoffset 0\n");
  EXPECT_THAT(find().paths, ElementsAre("/data/logs/my shop.aof.1.incr.aof"));
}

TEST_F(RedisFilesTest, SaysWhatIsWrongWithAManifest) {
  for (const char* const line : {"file ../x seq 1 type b", "file x seq 1 type z", "file", "\"x"}) {
    files_.put("/data/appendonlydir/appendonly.aof.manifest", std::string(line) + "\n");
    const auto found = find_redis_files(files_, "/data", config_);
    ASSERT_FALSE(found) << line;
    EXPECT_THAT(found.error().message, HasSubstr(line));
  }
}

}  // namespace
}  // namespace quorate::server
