#include "quorate/config/memory_limits.h"

#include <gtest/gtest.h>

namespace quorate::server {
namespace {

constexpr uint64_t mebibytes(uint64_t count) { return count << 20; }

TEST(MemoryLimits, ALimitIsDerivedOnlyWithADiskAndWithoutMaxmemory) {
  Config config;
  EXPECT_EQ(MemoryLimits::of(config, 0), MemoryLimits());
  EXPECT_EQ(MemoryLimits::of(config, mebibytes(264)).derived, mebibytes(160));
  EXPECT_EQ(MemoryLimits::of(config, mebibytes(64)).derived, mebibytes(16));
  EXPECT_FALSE(MemoryLimits::of(config, mebibytes(256)).warning());
  config.persistence = false;
  EXPECT_EQ(MemoryLimits::of(config, mebibytes(256)).derived, 0U);
  EXPECT_TRUE(MemoryLimits::of(config, mebibytes(256)).warning());
  EXPECT_FALSE(MemoryLimits::of(config, 0).warning());
}

TEST(MemoryLimits, MaxmemoryAndAQuarterMustFitBesideTheProcess) {
  Config config;
  config.maxmemory_bytes = mebibytes(128);
  EXPECT_EQ(MemoryLimits::of(config, mebibytes(224)).derived, 0U);
  EXPECT_FALSE(MemoryLimits::of(config, mebibytes(224)).warning());
  for (const uint64_t bytes : {mebibytes(129), UINT64_MAX}) {
    config.maxmemory_bytes = bytes;
    EXPECT_TRUE(MemoryLimits::of(config, mebibytes(224)).warning());
  }
}

}  // namespace
}  // namespace quorate::server
