#include "quorate/runtime/utc_time.h"

#include <gtest/gtest.h>

namespace quorate::runtime {
namespace {

TEST(UtcTime, IsReadInEveryDocumentedForm) {
  constexpr uint64_t kLeapDayNoon = 1'709'208'000;
  EXPECT_EQ(format_utc_time(kLeapDayNoon), "2024-02-29T12:00:00Z");
  for (const char* const text :
       {"1709208000", "2024-02-29T12:00:00Z", "2024-02-29 12:00:00", "2024-02-29T14:30:00+02:30",
        "2024-02-28T23:00:00-13:00", "2024-02-29T12:00:00.999Z", "20240229T120000.002Z",
        "2024-02-29 14:00+0200", "2024-02-29t13:00:00,5+01", "2024-02-29 12:00:00 UTC"}) {
    EXPECT_EQ(parse_utc_time(text), kLeapDayNoon) << text;
  }
  EXPECT_EQ(parse_utc_time("2024-02-29"), kLeapDayNoon - 12 * 3600);
}

TEST(UtcTime, IsRefusedIfItIsNoTime) {
  for (const char* const text :
       {"", "-1", "12:00", "2024-02", "2024-00-10T12:00Z", "2024-03-00T12:00Z",
        "2024-02-29T12:00:00.Z", "2023-02-29T12:00:00Z", "2024-02-29T24:00:00Z",
        "2024-02-29T12:00:00+2", "2024-02-29T12:00:00Zx", "1969-12-31T23:59:59Z", "1709208000000",
        "99999999999999999999999"}) {
    EXPECT_EQ(parse_utc_time(text), std::nullopt) << text;
  }
}

}  // namespace
}  // namespace quorate::runtime
