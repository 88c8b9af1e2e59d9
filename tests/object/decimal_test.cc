#include "quorate/object/decimal.h"

#include <array>
#include <cstdint>
#include <gtest/gtest.h>
#include <random>
#include <string>

#include "quorate/object/score.h"
#include "quorate/object/string_object.h"

namespace quorate::object {
namespace {

TEST(Decimal, ParsesWhatItCanRepresentExactly) {
  for (const std::string text :
       {"0", "-1", "0.1", "-0.25", "-999999999999999999.5", "1000.09999999999999998",
        "0.000000000000000000000000000000000001"}) {
    EXPECT_EQ(Decimal::parse(text).value().text(), text);
  }
  EXPECT_EQ(Decimal::parse("5.0e3").value().text(), "5000");
  EXPECT_EQ(Decimal::parse("-.25E-2").value().text(), "-0.0025");
  for (const char* const text :
       {"", "-", ".", "e1", "1e", "1e--1", "1.2.3", " 1", "inf", "-0", "1e18", "1e-37", "1e999"}) {
    EXPECT_FALSE(Decimal::parse(text)) << text;
  }
}

TEST(Decimal, KeepsAScoreExactly) {
  std::mt19937_64 random(1);
  for (int i = 0; i < 2000; ++i) {
    const double score = static_cast<double>(static_cast<int32_t>(random())) /
                         static_cast<double>(1 + (random() >> (4 + i % 60)));
    std::array<char, kDoubleBytesMax> text{};
    const auto decimal = Decimal::parse({text.data(), format_double(score, text.data())});
    EXPECT_EQ(score_of(decimal.value().text()), score);
  }
}

// Three replicas increment, rewrite the value with EXPIRE, and merge in a random order.
TEST(Decimal, ConcurrentIncrementsOfACounterAddUp) {
  ActorTable actors;
  std::array<Dot, 3> dots{};
  for (size_t i = 0; i < dots.size(); ++i)
    dots[i].actor = actors.intern({.node = {static_cast<uint8_t>(i)}});
  const auto value_in = [&](const Object& object) {
    return Decimal::parse(read_string(object, actors).value().value().bytes.view()).value();
  };
  for (uint64_t seed = 0; seed < 100; ++seed) {
    std::mt19937_64 random(seed);
    ++dots[0].n;
    std::array<Object, 3> replicas;
    replicas.fill(write_string({}, dots[0], 1, Blob::make("10"), 0).change);
    Decimal expected{10};
    for (Hlc now = 2; now < 40; ++now) {
      const size_t i = random() % replicas.size();
      Object& object = replicas[i];
      ++dots[i].n;
      Delta delta;
      if (random() % 4 == 0) {
        delta = set_expiry(object, actors, dots[i], now, 1000).value();
      } else if (auto whole = increment(object, actors, dots[i], now, 3);
                 whole && random() % 2 == 0) {
        delta = whole->delta;
        expected = expected + Decimal{3};
      } else {
        const Decimal amount{static_cast<int>(random() % 9) - 6,
                             Decimal::kOne / 5 * (random() % 5)};
        delta = increment_to(object, actors, dots[i], now, value_in(object) + amount).value();
        expected = expected + amount;
      }
      std::string bytes;
      delta.encode(bytes);
      object = merge(object, Delta::decode(bytes).value().change);
      if (random() % 3 == 0) object = merge(object, replicas[random() % replicas.size()]);
    }
    EXPECT_EQ(value_in(merge(merge(replicas[0], replicas[1]), replicas[2])).text(), expected.text())
        << seed;
  }
}

}  // namespace
}  // namespace quorate::object
