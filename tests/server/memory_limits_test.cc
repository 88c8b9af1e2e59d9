#include "server/config/memory_limits.h"

#include <gtest/gtest.h>

namespace quorate::server {
namespace {

constexpr uint64_t mebibytes(uint64_t count) { return count << 20; }

TEST(MemoryLimits, ALimitIsDerivedOnlyWithADiskAndWithoutMaxmemory) {
  Config config;
  EXPECT_EQ(MemoryLimits::of(config, 0), MemoryLimits());
  EXPECT_EQ(MemoryLimits::of(config, mebibytes(256)).derived, mebibytes(144));
  EXPECT_EQ(MemoryLimits::of(config, mebibytes(64)).derived, mebibytes(16));
  EXPECT_FALSE(MemoryLimits::of(config, mebibytes(256)).warning());
  config.persistence = false;
  EXPECT_EQ(MemoryLimits::of(config, mebibytes(256)).derived, 0U);
  EXPECT_TRUE(MemoryLimits::of(config, mebibytes(256)).warning());
  EXPECT_FALSE(MemoryLimits::of(config, 0).warning());
}

TEST(MemoryLimits, MaxmemoryMustFitTwiceBesideTheProcess) {
  Config config;
  config.maxmemory_bytes = mebibytes(96);
  EXPECT_EQ(MemoryLimits::of(config, mebibytes(256)).derived, 0U);
  EXPECT_FALSE(MemoryLimits::of(config, mebibytes(256)).warning());
  for (const uint64_t bytes : {mebibytes(97), UINT64_MAX}) {
    config.maxmemory_bytes = bytes;
    EXPECT_TRUE(MemoryLimits::of(config, mebibytes(256)).warning());
  }
}

}  // namespace
}  // namespace quorate::server
