#include "quorate/events/event_log.h"

#include <algorithm>
#include <gtest/gtest.h>
#include <random>
#include <string>
#include <vector>

#include "events/member_events.h"

namespace quorate::server {
namespace {

using runtime::Event;
using runtime::EventKind;
using runtime::Severity;

TEST(EventLog, CopiesConvergeInAnyOrderAndAFrequentKindDisplacesOnlyItself) {
  std::vector<Event> events{{1, "a:1", EventKind::election, Severity::warning, "the oldest"}};
  for (uint64_t time = 2; time < 1000; ++time)
    events.push_back({time, "a:1", EventKind::flush, Severity::notice, std::string(time, 'x')});
  EventLog at_once;
  at_once.merge(events);
  EXPECT_EQ(at_once.newest().size(), EventLog::kEventsOfKindMax + 1);
  EXPECT_EQ(at_once.newest().back().text, "the oldest");
  EXPECT_EQ(at_once.newest(1).at(0).text.size(), EventLog::kTextBytesMax);
  for (unsigned seed = 1; seed <= 3; ++seed) {
    std::ranges::shuffle(events, std::mt19937(seed));
    EventLog one_by_one;
    for (const Event& event : events) one_by_one.merge({event, event});
    EXPECT_EQ(one_by_one.newest(), at_once.newest());
    EXPECT_EQ(one_by_one.digest(), at_once.digest());
  }
}

TEST(EventLog, AnObservationIsRecordedOnceAlsoIfTheNodeFlaps) {
  EventLog log;
  const auto observe = [&log](uint64_t time_ms, Severity severity) {
    const auto event = unless_reported({time_ms, "a:1", EventKind::health, severity, "."}, log);
    if (event) log.merge({*event});
    return event.has_value();
  };
  EXPECT_FALSE(observe(5000, Severity::notice));
  EXPECT_TRUE(observe(10'000, Severity::critical));
  EXPECT_TRUE(observe(11'000, Severity::notice));
  EXPECT_TRUE(observe(12'000, Severity::critical));
  EXPECT_FALSE(observe(9900, Severity::critical));
  EXPECT_FALSE(observe(11'100, Severity::notice));
  EXPECT_FALSE(observe(99'000, Severity::critical));
  EXPECT_EQ(log.newest().at(1).outage_ms, 1000U);
}

}  // namespace
}  // namespace quorate::server
