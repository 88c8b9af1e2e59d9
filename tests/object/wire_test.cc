#include "quorate/object/wire.h"

#include <gtest/gtest.h>
#include <map>
#include <string>
#include <vector>

namespace quorate::wire {
namespace {

using namespace std::string_literals;

struct Sample {
  enum class Kind : uint8_t { plain, tagged };

  Kind kind = Kind::plain;
  bool is_urgent = false;
  uint16_t slot = 0;
  uint64_t digest = 0;
  std::optional<std::string> note = {};
  std::vector<uint16_t> tags = {};
  uint32_t added_later = 0;

  friend bool operator==(const Sample&, const Sample&) = default;
  void fields(this auto& self, auto& io) {
    io(tag(uint8_t{7}), with_flags(self.kind, Flag{self.is_urgent, 128}), wire::slot(self.slot),
       fixed(self.digest), self.note);
    io.require(self.kind <= Kind::tagged);
    if (self.kind == Kind::tagged) io(differences(self.tags));
    if (io.has_more(self.added_later != 0)) io(self.added_later);
  }
};

TEST(Wire, WritesTheFieldsInTheirOrder) {
  const Sample sample{Sample::Kind::tagged, true, 300, 1, "hi", {5, 7}};
  const std::string bytes = "\7\x81\xac\2\1\0\0\0\0\0\0\0\1\2hi\2\5\2"s;
  EXPECT_EQ(encode(sample), bytes);
  EXPECT_EQ(decode<Sample>(bytes), sample);
  for (size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(decode<Sample>(bytes.substr(0, size))) << size;
  }
}

TEST(Wire, ReadsAFieldThatOnlySomeSendersAppend) {
  const std::string old = encode(Sample());
  EXPECT_EQ(encode(Sample{.added_later = 9}), old + "\x09");
  EXPECT_EQ(decode<Sample>(old + "\x09"), Sample{.added_later = 9});
  EXPECT_FALSE(decode<Sample>(old + "\x09\x09"));
}

TEST(Wire, RefusesValuesOutOfRange) {
  EXPECT_FALSE(decode<Sample>(encode(Sample{.slot = object::kSlots})));
  EXPECT_FALSE(decode<Sample>(encode(Sample{.kind = static_cast<Sample::Kind>(2)})));
  EXPECT_FALSE(decode<Sample>(encode(Sample{.kind = Sample::Kind::tagged, .tags = {5, 5}})));
  EXPECT_FALSE(decode<Sample>(encode(Sample{.kind = Sample::Kind::tagged, .tags = {5, 4}})));
  EXPECT_FALSE(decode<Sample>("\6" + encode(Sample()).substr(1)));
  EXPECT_FALSE(decode<bool>("\2"));
  EXPECT_FALSE(decode<uint16_t>(encode(uint64_t{1} << 16)));
  EXPECT_FALSE(decode<std::vector<uint8_t>>(encode(uint64_t{1} << 40)));
  EXPECT_FALSE(decode<KeyName>(encode(KeyName{object::kColocatedLocation + object::kSlots, "k"})));
}

TEST(Wire, KeepsNegativeNumbersAndMaps) {
  const std::map<std::string, int64_t> skews{{"east", -3}, {"west", 4}};
  EXPECT_EQ(decode<std::remove_const_t<decltype(skews)>>(encode(skews)), skews);
}

}  // namespace
}  // namespace quorate::wire
