#include "history/serializability.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <vector>

namespace quorate::history {
namespace {

using testing::HasSubstr;
using Transactions = std::vector<Transaction>;
constexpr auto kAcknowledged = Transaction::Outcome::acknowledged;
constexpr auto kUncertain = Transaction::Outcome::uncertain;

TEST(StrictSerializability, AcceptsOverlappingTransactionsInEitherOrder) {
  const Transactions history{{kAcknowledged, 1, 9, {{"a", 1}}, {"a", "b"}},
                             {kAcknowledged, 2, 8, {{"a", 0}}, {"a"}},
                             {kAcknowledged, 10, 11, {{"a", 2}, {"b", 1}}}};
  EXPECT_EQ(check_strict_serializability(history, {{"a", {1, 0}}, {"b", {0}}}), "");
}

TEST(StrictSerializability, LetsAnUncertainTransactionRunLateOrNever) {
  const Transactions history{{kUncertain, 1, kNever, {}, {"a"}}, {kAcknowledged, 5, 6, {{"a", 0}}}};
  EXPECT_EQ(check_strict_serializability(history, {}), "");
  EXPECT_EQ(check_strict_serializability(history, {{"a", {0}}}), "");
}

TEST(StrictSerializability, FindsLostRepeatedAndHalfTransactions) {
  const Transactions acknowledged{{kAcknowledged, 1, 2, {}, {"a"}}};
  EXPECT_THAT(check_strict_serializability(acknowledged, {}), HasSubstr("[] instead of [a]"));
  EXPECT_THAT(check_strict_serializability(acknowledged, {{"a", {0, 0}}}), HasSubstr("[a a]"));
  const Transactions uncertain{{kUncertain, 1, kNever, {}, {"a", "b"}}};
  EXPECT_THAT(check_strict_serializability(uncertain, {{"b", {0}}}), HasSubstr("[b] instead of"));
  const Transactions refused{{Transaction::Outcome::refused, 1, 2, {}, {"a"}}};
  EXPECT_THAT(check_strict_serializability(refused, {{"a", {0}}}), HasSubstr("was refused"));
}

TEST(StrictSerializability, FindsADirtyRead) {
  const Transactions history{{kUncertain, 1, kNever, {}, {"a"}}, {kAcknowledged, 2, 3, {{"a", 1}}}};
  EXPECT_THAT(check_strict_serializability(history, {}), HasSubstr("a lost element"));
}

TEST(StrictSerializability, FindsAStaleRead) {
  const Transactions history{{kAcknowledged, 1, 2, {}, {"a"}}, {kAcknowledged, 3, 4, {{"a", 0}}}};
  EXPECT_THAT(check_strict_serializability(history, {{"a", {0}}}), HasSubstr("cycle"));
}

TEST(StrictSerializability, FindsALostUpdateAndAWriteSkew) {
  const Transactions update{{kUncertain, 1, kNever, {{"a", 0}}, {"a"}},
                            {kAcknowledged, 2, 3, {{"a", 0}}, {"a"}}};
  EXPECT_THAT(check_strict_serializability(update, {{"a", {1, 0}}}), HasSubstr("cycle"));
  const Transactions skew{{kAcknowledged, 1, 9, {{"a", 0}}, {"b"}},
                          {kAcknowledged, 1, 9, {{"b", 0}}, {"a"}}};
  EXPECT_THAT(check_strict_serializability(skew, {{"a", {1}}, {"b", {0}}}), HasSubstr("cycle"));
}

}  // namespace
}  // namespace quorate::history
