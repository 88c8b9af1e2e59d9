#include "quorate/runtime/resource_limits.h"

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <gtest/gtest.h>
#include <optional>
#include <string>

#include "quorate/runtime/process.h"

namespace quorate::runtime {
namespace {

class CgroupLimit : public testing::Test {
 protected:
  void SetUp() override { ASSERT_NE(mkdtemp(root_.data()), nullptr); }
  void TearDown() override { std::filesystem::remove_all(root_); }

  void write(const std::string& name, const std::string& text) {
    const std::filesystem::path path = std::filesystem::path(root_) / name;
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << text;
  }

  std::string root_ = testing::TempDir() + "cgroup-XXXXXX";
};

TEST_F(CgroupLimit, IsTheLowestOfAllAncestors) {
  write("proc/self/cgroup", "0::/pods/pod/server\n");
  write("sys/fs/cgroup/pods/pod/server/memory.max", "max\n");
  EXPECT_EQ(cgroup_memory_limit(root_), std::nullopt);
  write("sys/fs/cgroup/pods/pod/memory.max", "3000\n");
  write("sys/fs/cgroup/pods/memory.max", "5000\n");
  EXPECT_EQ(cgroup_memory_limit(root_), 3000U);
  write("sys/fs/cgroup/pods/pod/server/memory.high", "2000\n");
  EXPECT_EQ(cgroup_memory_limit(root_), 2000U);
}

TEST_F(CgroupLimit, IsFoundInAContainerOfVersion1) {
  write("proc/self/cgroup", "5:cpu,cpuacct:/docker/1\n4:memory:/docker/1\n0::/\n");
  write("sys/fs/cgroup/memory/memory.limit_in_bytes", "4096\n");
  EXPECT_EQ(cgroup_memory_limit(root_), 4096U);
}

TEST_F(CgroupLimit, IsInheritedFromAnInvisibleParentUnderVersion1) {
  write("proc/self/cgroup", "4:memory:/task/container\n0::/\n");
  write("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
  write("sys/fs/cgroup/memory/memory.stat",
        "cache 1\nhierarchical_memory_limit 8192\nhierarchical_memsw_limit 2\n");
  EXPECT_EQ(cgroup_memory_limit(root_), 8192U);
  write("sys/fs/cgroup/memory/memory.limit_in_bytes", "4096\n");
  EXPECT_EQ(cgroup_memory_limit(root_), 4096U);
}

TEST_F(CgroupLimit, OfCoresIsTheLowestQuotaInWholeCores) {
  write("proc/self/cgroup", "0::/pod/server\n");
  write("sys/fs/cgroup/pod/server/cpu.max", "max 100000\n");
  EXPECT_EQ(cgroup_core_limit(root_), std::nullopt);
  write("sys/fs/cgroup/pod/cpu.max", "450000 100000\n");
  EXPECT_EQ(cgroup_core_limit(root_), 4U);
  write("sys/fs/cgroup/pod/server/cpu.max", "20000 100000\n");
  EXPECT_EQ(cgroup_core_limit(root_), 1U);
}

TEST_F(CgroupLimit, OfCoresIsFoundInAContainerOfVersion1) {
  write("proc/self/cgroup", "6:cpuset:/docker/1\n5:cpu,cpuacct:/docker/1\n");
  write("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us", "50000\n");
  write("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "-1\n");
  EXPECT_EQ(cgroup_core_limit(root_), std::nullopt);
  write("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "150000\n");
  EXPECT_EQ(cgroup_core_limit(root_), 3U);
}

TEST_F(CgroupLimit, IsUnknownIfFilesAreMissingOrMalformed) {
  EXPECT_EQ(cgroup_memory_limit(root_), std::nullopt);
  write("proc/self/cgroup", "nonsense\n1:memory\n\n0::\n");
  write("sys/fs/cgroup/memory.max", "plenty\n");
  EXPECT_EQ(cgroup_memory_limit(root_), std::nullopt);
}

TEST(UsableMemory, IsAtMostThatOfTheMachine) {
  EXPECT_GT(usable_memory(), 0U);
  EXPECT_LE(usable_memory(), physical_memory());
}

}  // namespace
}  // namespace quorate::runtime
