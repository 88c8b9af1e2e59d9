#include "quorate/coordinator/election/receipt_log.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>

namespace quorate::coordinator {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class ReceiptLogTest : public testing::Test {
 protected:
  static constexpr uint64_t kSender = 7;

  void append(uint64_t turn, uint64_t previous, ReceiptRecord record, uint64_t first_open = 1) {
    const std::string records = wire::encode(record);
    log_.append(turn, previous,
                wire::encode(ReceiptSection{kSender, first_open, record.number, records}));
  }
  RecordedReplies replies_of(uint64_t number) const {
    RecordedReplies replies;
    log_.find(kSender, number, replies);
    return replies;
  }

  ReceiptLog log_;
};

TEST_F(ReceiptLogTest, JoinsTheRepliesOfABatchFromSeveralTurns) {
  append(4, 0, {1, 0, "first"});
  append(5, 4, {2, 0, "other"});
  append(6, 5, {1, 1, "second"});
  append(5, 4, {2, 1, "late"});
  std::string bytes;
  object::ByteWriter out(bytes);
  log_.encode(out);
  object::ByteReader in(bytes);
  log_ = ReceiptLog::decode(in);
  EXPECT_THAT(replies_of(1), ElementsAre("first", "second"));
  EXPECT_THAT(replies_of(2), ElementsAre("other"));
  EXPECT_EQ(log_.from(), 0U);
  EXPECT_EQ(log_.to(), 6U);
}

TEST_F(ReceiptLogTest, ClosesItsGapWithTheLogOfAnotherReplica) {
  append(1, 0, {1, 0, "first"});
  const ReceiptLog too_short = log_;
  append(2, 1, {1, 1, "second"});
  append(3, 2, {1, 2, "third"});
  const ReceiptLog earlier = log_;
  log_ = too_short;
  append(3, 2, {1, 2, "third"});
  append(4, 3, {1, 3, "fourth"});
  log_.prepend(too_short);
  EXPECT_EQ(log_.from(), 2U);
  log_.prepend(earlier);
  EXPECT_EQ(log_.from(), 0U);
  EXPECT_THAT(replies_of(1), ElementsAre("first", "second", "third", "fourth"));
  EXPECT_EQ(log_.records_of(kSender).size(), 4U);
}

TEST_F(ReceiptLogTest, ForgetsWhatTheSenderNoLongerNeeds) {
  append(1, 0, {1, 0, "first"});
  append(2, 1, {2, 0, "second"}, 2);
  EXPECT_THAT(replies_of(1), IsEmpty());
  EXPECT_EQ(log_.from(), 0U);
}

TEST_F(ReceiptLogTest, DoesNotReachBackBeyondAMissedTurnOrADroppedReceipt) {
  append(1, 0, {1, 0, "first"});
  append(3, 2, {2, 0, std::string(ReceiptLog::kBytesMax / 2, 'x')});
  EXPECT_EQ(log_.from(), 2U);
  append(4, 3, {3, 0, std::string(ReceiptLog::kBytesMax / 2, 'x')});
  EXPECT_EQ(log_.from(), 3U);
  EXPECT_THAT(replies_of(2), IsEmpty());
}

}  // namespace
}  // namespace quorate::coordinator
