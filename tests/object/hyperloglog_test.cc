#include "quorate/object/hyperloglog.h"

#include <gtest/gtest.h>
#include <vector>

namespace quorate::object::hyperloglog {
namespace {

// Of the elements "0", "1", … in steps.
std::string value_of(size_t elements, size_t at_once = 1000) {
  std::string value(kEmpty);
  for (size_t begin = 0; begin < elements; begin += at_once) {
    std::vector<std::string> texts;
    for (size_t i = begin; i < std::min(begin + at_once, elements); ++i) {
      texts.push_back(std::to_string(i));
    }
    const std::vector<std::string_view> views(texts.begin(), texts.end());
    if (auto after = with(value, views)) value = *std::move(after);
  }
  return value;
}

Registers registers_of(std::string_view value) {
  Registers registers{};
  merge(registers, value);
  return registers;
}

// What redis-server 7.0.15 answers for the same elements.
TEST(HyperLogLog, EstimatesAsRedis) {
  const std::vector<std::pair<size_t, uint64_t>> known = {
      {0, 0}, {1, 1}, {10, 10}, {100, 100}, {1000, 1001}, {10'000, 9987}, {100'000, 99'565}};
  for (const auto& [elements, estimated] : known) {
    const std::string value = value_of(elements);
    EXPECT_EQ(estimate(value), estimated);
    EXPECT_EQ(estimate(registers_of(value)), estimated);
    EXPECT_EQ(is_dense(value), elements >= 10'000);
  }
}

TEST(HyperLogLog, StoresSmallSetsAsRedis) {
  const std::vector<std::string_view> elements = {"a", "b", "c"};
  EXPECT_EQ(with(kEmpty, elements),
            std::string("HYLL\1\0\0\0\0\0\0\0\0\0\0\x80`\xf3\x80P\xb1\x84K\xfb\x80"
                        "BZ",
                        27));
  EXPECT_EQ(value_of(10).size(), 48);
}

TEST(HyperLogLog, HowElementsCameMakesNoDifference) {
  EXPECT_EQ(value_of(1000, 1), value_of(1000));
  const std::string value = value_of(20'000);
  EXPECT_EQ(value_of(20'000, 777), value);
  EXPECT_EQ(with(value, std::vector<std::string_view>{"0", "19999"}), std::nullopt);
  EXPECT_EQ(with(value_of(9), std::vector<std::string_view>{"8", "8"}), std::nullopt);
}

TEST(HyperLogLog, EncodingsHoldTheSame) {
  for (const size_t elements : {0, 3, 1000, 50'000}) {
    const std::string value = value_of(elements);
    const Registers registers = registers_of(value);
    const std::string dense = encode(registers, Encoding::dense);
    EXPECT_EQ(dense.size(), 12'304);
    EXPECT_TRUE(is_dense(dense) && has_header(dense) && is_intact(dense));
    EXPECT_EQ(registers_of(dense), registers);
    EXPECT_EQ(encode(registers, Encoding::smaller), value);
  }
  Registers high{};
  high[5] = 33;  // more than a sparse value can say
  EXPECT_TRUE(is_dense(encode(high, Encoding::smaller)));
}

TEST(HyperLogLog, KnowsWhatIsNoValue) {
  const std::string value = value_of(100);
  EXPECT_TRUE(has_header(value) && is_intact(value));
  EXPECT_FALSE(has_header(""));
  EXPECT_FALSE(has_header("HYLL"));
  EXPECT_FALSE(has_header("hyll" + value.substr(4)));
  for (const char encoding : {'\0', '\2', 'x'}) {
    std::string other = value;
    other[4] = encoding;
    EXPECT_FALSE(has_header(other));
  }
  EXPECT_FALSE(is_intact(value + "hello"));
  EXPECT_FALSE(is_intact(value.substr(0, value.size() - 1)));
  EXPECT_FALSE(is_intact(value.substr(0, 16)));
}

TEST(HyperLogLog, AnEstimateThatIsUpToDateCounts) {
  std::string value = value_of(100);
  value[8] = 7;
  EXPECT_EQ(estimate(value), 100);
  value[15] = 0;
  EXPECT_EQ(estimate(value), 7);
}

}  // namespace
}  // namespace quorate::object::hyperloglog
