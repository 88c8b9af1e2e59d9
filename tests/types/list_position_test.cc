// Positions of list elements: always between their neighbours, and short.
#include "quorate/types/list/list_position.h"

#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "quorate/runtime/random.h"

namespace quorate::redis {
namespace {

// Parameter: whether there are replicas.
class ListPositionTest : public testing::TestWithParam<bool> {
 protected:
  void insert(size_t index) {
    const std::string low = index == 0 ? "" : positions_[index - 1];
    const std::string high = index == positions_.size() ? "" : positions_[index];
    const uint64_t mark = GetParam() ? random_->next() | 1 : 0;
    const std::string position = position_between(low, high, mark);
    ASSERT_GT(position, low);
    ASSERT_TRUE(high.empty() || position < high);
    positions_.insert(positions_.begin() + static_cast<ptrdiff_t>(index), position);
  }
  size_t longest() const {
    size_t bytes = 0;
    for (const std::string& position : positions_) bytes = std::max(bytes, position.size());
    return bytes;
  }

  const std::unique_ptr<runtime::Random> random_ = runtime::make_seeded_random(11);
  std::vector<std::string> positions_;
};
INSTANTIATE_TEST_SUITE_P(AloneAndReplicated, ListPositionTest, testing::Bool());

TEST_P(ListPositionTest, AnywhereAmongOthers) {
  for (int i = 0; i < 4000; ++i) insert(random_->below(positions_.size() + 1));
  EXPECT_LT(longest(), 100U);
}

TEST_P(ListPositionTest, AlwaysAtOnePlaceStaysShort) {
  for (int i = 0; i < 10; ++i) insert(i);
  for (int i = 0; i < 2000; ++i) insert(5);
  for (int i = 0; i < 2000; ++i) insert(6 + i);
  EXPECT_LE(longest(), 30U);
}

TEST_P(ListPositionTest, TheEndsOfWhatNumbersSay) {
  positions_ = {std::string("\0\0\0\0\0\1", 6), std::string(6, '\xff')};
  for (int i = 0; i < 5; ++i) {
    insert(0);
    insert(positions_.size());
  }
}

}  // namespace
}  // namespace quorate::redis
