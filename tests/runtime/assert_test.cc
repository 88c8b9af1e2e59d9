#include "quorate/runtime/assert.h"

#include <gtest/gtest.h>

#include "quorate/runtime/log.h"

namespace quorate::runtime {
namespace {

void require_positive(int number) {
  spdlog::set_level(spdlog::level::off);  // The message then goes to the standard error.
  QUORATE_ASSERT(number > 0);
}

TEST(AssertDeathTest, AFailedAssertionAbortsInEveryBuild) {
  EXPECT_DEATH(require_positive(0), "assert_test.cc:[0-9]+: assertion failed: number > 0");
}

}  // namespace
}  // namespace quorate::runtime
