// KeySpace: keys as command functions see them, with and without replicas.
#include "quorate/coordinator/values/key_space.h"

#include <gtest/gtest.h>

#include "quorate/object/score.h"
#include "quorate/types/string/string_ref.h"
#include "quorate/types/zset/sorted_set_ref.h"

#include "coordinator/shard_rig.h"

namespace quorate::coordinator {
namespace {

using redis::SortedSetRef;
using redis::StringRef;

using Touch = KeySpace::Touch;

// Parameter: whether there are replicas.
class KeySpaceTest : public testing::TestWithParam<bool> {
 protected:
  KeySpace& keys() { return rig_.shards[0].scheduler->keys(); }
  KeyRef open() { return keys().open(key_); }
  std::string text() {
    std::string scratch;
    return std::string(keys().text(open(), scratch));
  }
  void put(std::string_view value, uint64_t expiry_ms = 0) {
    KeyRef ref = open();
    keys().put(ref, value, expiry_ms);
  }
  void pass_ms(uint64_t ms) { rig_.world.run_for(ms * 1000); }

  ShardRig rig_{{.replicated = GetParam()}};
  const object::Key key_ = rig_.key("k");
};

INSTANTIATE_TEST_SUITE_P(AloneAndReplicated, KeySpaceTest, testing::Bool(), [](const auto& info) {
  return std::string(info.param ? "Replicated" : "Alone");
});

TEST_P(KeySpaceTest, PutThenOpen) {
  EXPECT_FALSE(open().exists);
  KeyRef ref = open();
  keys().put(ref, "value", 0);
  EXPECT_TRUE(ref.exists);
  EXPECT_EQ(keys().state(ref).payload, "value");
  EXPECT_EQ(text(), "value");
  put(std::string(10'000, 'x'));
  EXPECT_EQ(text(), std::string(10'000, 'x'));
  put("");
  EXPECT_TRUE(open().exists);
  EXPECT_EQ(text(), "");
}

TEST_P(KeySpaceTest, Remove) {
  put("value");
  KeyRef ref = open();
  keys().remove(ref);
  EXPECT_FALSE(ref.exists);
  EXPECT_FALSE(open().exists);
  put("again");
  EXPECT_EQ(text(), "again");
}

TEST_P(KeySpaceTest, ExpiryIsReachedAtItsMillisecond) {
  put("value", keys().now_ms() + 10);
  pass_ms(9);
  EXPECT_TRUE(open().exists);
  pass_ms(1);
  EXPECT_FALSE(open().exists);
}

TEST_P(KeySpaceTest, SetExpiryKeepsTheValue) {
  put("value");
  KeyRef ref = open();
  keys().set_expiry(ref, keys().now_ms() + 1000);
  EXPECT_EQ(text(), "value");
  EXPECT_EQ(open().expiry_ms(), keys().now_ms() + 1000);
  ref = open();
  keys().set_expiry(ref, 0);
  EXPECT_EQ(open().expiry_ms(), 0);
}

TEST_P(KeySpaceTest, IncrementFromNothingFromTextAndOnItself) {
  KeyRef ref = open();
  EXPECT_EQ(keys().increment(ref, 5).value(), 5);
  ref = open();
  EXPECT_EQ(keys().increment(ref, -7).value(), -2);
  EXPECT_EQ(text(), "-2");
  put("40", 99'999'999'999'999);
  ref = open();
  EXPECT_EQ(keys().increment(ref, 2).value(), 42);
  EXPECT_EQ(text(), "42");
  EXPECT_EQ(open().expiry_ms(), 99'999'999'999'999);
}

TEST_P(KeySpaceTest, IncrementRefusesAndChangesNothing) {
  put("9223372036854775807");
  KeyRef ref = open();
  EXPECT_EQ(keys().increment(ref, 1).error(), object::CounterError::overflow);
  EXPECT_EQ(text(), "9223372036854775807");
  put("abc");
  ref = open();
  EXPECT_EQ(keys().increment(ref, 1).error(), object::CounterError::not_an_integer);
  EXPECT_EQ(text(), "abc");
}

class LocalKeySpaceTest : public testing::Test {
 protected:
  KeySpace& keys() { return rig_.shards[0].scheduler->keys(); }
  storage::ShardStore& store() { return *rig_.shards[0].store; }
  void put(std::string_view name, std::string_view value, uint64_t expiry_ms = 0) {
    KeyRef ref = keys().open(rig_.key(name));
    keys().put(ref, value, expiry_ms);
  }

  ShardRig rig_;
};

TEST_F(LocalKeySpaceTest, OpeningAnExpiredKeyRemovesIt) {
  put("k", "v", keys().now_ms() + 1);
  rig_.world.run_for(2'000);
  EXPECT_EQ(store().keys(0), 1);
  EXPECT_FALSE(keys().open(rig_.key("k")).exists);
  EXPECT_EQ(store().keys(0), 0);
  EXPECT_EQ(store().statistics().expired_keys, 1);
}

TEST_F(LocalKeySpaceTest, TouchIsAChoice) {
  put("k", "v");
  const uint32_t made = store().find(rig_.key("k"))->access();
  rig_.world.run_for(3'000'000);
  (void)keys().open(rig_.key("k"), Touch::no);
  EXPECT_EQ(store().find(rig_.key("k"))->access(), made);
  (void)keys().open(rig_.key("k"), Touch::yes);
  EXPECT_EQ(store().find(rig_.key("k"))->access(), made + 3);
}

TEST_F(LocalKeySpaceTest, ARemovedKeyWhoseRowIsOnDiskDoesNotReturn) {
  put("k", "v");
  rig_.checkpoint();
  KeyRef ref = keys().open(rig_.key("k"));
  keys().remove(ref);
  EXPECT_FALSE(keys().open(rig_.key("k")).exists);
  put("k", "new");
  EXPECT_EQ(keys().state(keys().open(rig_.key("k"))).payload, "new");
  EXPECT_EQ(store().keys(0), 1);
}

TEST_P(KeySpaceTest, StringsChangedInPartAreThoseOfOnePiece) {
  constexpr size_t kBytesMax = 20'000;
  const auto random = runtime::make_seeded_random(7);
  std::string expected;
  for (unsigned round = 0; round < 400; ++round) {
    StringRef string(keys(), open());
    ASSERT_EQ(string.size(), expected.size());
    const size_t from = random->below(round < 200 ? 3'000 : kBytesMax);
    const std::string part(1 + random->below(1'500), static_cast<char>('a' + round % 26));
    string.write(from, part);
    expected.resize(std::max(expected.size(), from + part.size()));
    expected.replace(from, part.size(), part);
    std::string scratch;
    const size_t begin = random->below(kBytesMax);
    ASSERT_EQ(StringRef(keys(), open()).read(begin, 700, scratch),
              begin < expected.size() ? expected.substr(begin, 700) : "");
    ASSERT_EQ(text(), expected);
  }
  put("whole again");
  EXPECT_EQ(text(), "whole again");
}

TEST_P(KeySpaceTest, ACopyOfACollectionIsOneOfItsOwn) {
  const object::Key other = rig_.key("another slot");
  const auto set_of = [&](const object::Key& key) {
    return SortedSetRef(keys(), keys().open(key));
  };
  SortedSetRef original = set_of(key_);
  for (int i = 0; i < 2'000; ++i) original.set("m" + std::to_string(i), i % 100);
  KeyRef from = open();
  keys().set_expiry(from, keys().now_ms() + 1'000'000);
  KeyRef to = keys().open(other);
  keys().copy(open(), to);
  set_of(other).set("m7", 200);
  set_of(other).remove("m8");
  set_of(key_).set("new", 1);
  const auto check = [&] {
    SortedSetRef copy = set_of(other);
    EXPECT_EQ(copy.size(), 1'999U);
    EXPECT_EQ(copy.score("m7"), 200);
    EXPECT_EQ(copy.score("m99"), 99);
    EXPECT_EQ(copy.rank(object::score_order(200), "m7"), 1'998U);
    EXPECT_FALSE(copy.score("m8"));
    EXPECT_EQ(set_of(key_).size(), 2'001U);
    EXPECT_EQ(set_of(key_).score("m7"), 7);
    EXPECT_NE(keys().open(other).expiry_ms(), 0);
  };
  check();
  rig_.checkpoint();
  rig_.stop();
  rig_.start();
  for (const object::Key& key : {key_, other})
    ASSERT_TRUE(rig_.shards[0].store->load_blocking(key));
  check();
}

TEST_P(KeySpaceTest, AByteOfALongStringCostsNoMoreThanItsPiece) {
  const uint64_t expiry_ms = keys().now_ms() + 100'000;
  put(std::string(1'000'000, 'x'), expiry_ms);
  StringRef(keys(), open()).write(0, "y");
  pass_ms(1);
  const storage::Journal& journal = rig_.shards[0].store->journal();
  const uint64_t before = journal.end_position();
  StringRef(keys(), open()).write(500'000, "y");
  pass_ms(1);
  EXPECT_LT(journal.end_position() - before, 2 * StringRef::kPieceBytes);
  EXPECT_EQ(open().expiry_ms(), expiry_ms);
}

}  // namespace
}  // namespace quorate::coordinator
