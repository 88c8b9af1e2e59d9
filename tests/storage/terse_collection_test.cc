// A terse collection gives back every element as it was, and is as small as its page says.
#include "storage/value/terse_collection.h"

#include <algorithm>
#include <deque>
#include <gtest/gtest.h>
#include <random>
#include <string>
#include <vector>

#include "quorate/object/codec.h"
#include "quorate/storage/value/compressed_value.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::storage {
namespace {

class TerseCollection : public testing::Test {
 protected:
  // As the next element of one command.
  EntryState& add(std::string id, std::string value = {}) {
    ++entry_.dot.n;
    ++entry_.hlc;
    const EntryState state{
        .dot = entry_.dot, .hlc = entry_.hlc, .payload = texts_.emplace_back(std::move(value))};
    return elements_.emplace_back(texts_.emplace_back(std::move(id)), state).state;
  }
  static std::string position(int64_t from_middle) {
    std::string bytes(8, '\0');
    object::put_big_endian(bytes.data(), (uint64_t{1} << 47) + static_cast<uint64_t>(from_middle));
    return "L" + bytes.substr(2);
  }
  // The bytes that it takes, once it is seen to come back; 0 if it is not made terse.
  size_t round_trip(ElementType type) {
    std::string packed, terse, expanded;
    PackedCollection::encode(type, elements_, packed);
    elements_.clear();
    EntryState state = entry_;
    state.payload = packed;
    EXPECT_TRUE(PackedCollection::holds(packed));
    if (!make_terse(state, terse)) return 0;
    state.payload = terse;
    state.compressed = true;
    EXPECT_TRUE(is_terse(state));
    EXPECT_EQ(type_of(state), type);
    EXPECT_FALSE(CompressedValue::parse(state.form, terse)) << "no row may have it";
    expand_terse(state, expanded);
    EXPECT_EQ(expanded, packed);
    return terse.size();
  }
  void add_any(ElementType type, std::mt19937_64& random) {
    const auto text = [&] { return std::string(random() % 4 == 0 ? random() % 20 : 1, 'x'); };
    const auto some = [&] { return random() >> (random() % 62 + 2); };
    std::string id = static_cast<char>(type) + text();
    if (type == ElementType::list) {
      id = position(static_cast<int64_t>(some() >> 16) * (random() % 2 == 0 ? 1 : -1));
      if (random() % 4 == 0) id += "a mark";
    }
    EntryState& state = add(id, text());
    if (random() % 4 == 0) state.dot.n = some() + 1;
    if (random() % 4 == 0) state.hlc = some();
    if (random() % 4 == 0) state.dot.actor = static_cast<object::ActorId>(random() % 300);
    if (random() % 8 == 0) state.form = Form::counter;
  }

  EntryState entry_{Form::collection, {object::ActorId{1}, 1000}, object::hlc_at(1ULL << 40)};
  std::vector<ElementView> elements_;
  std::deque<std::string> texts_;
};

TEST_F(TerseCollection, TakesOneByteForAnElementBesideNameAndValue) {
  for (const char* member : {"sa", "sb", "sc"}) add(member);
  EXPECT_EQ(round_trip(ElementType::set), 7U);
  for (const char* field : {"hf1", "hf2", "hf3"}) add(field, "vv");
  EXPECT_EQ(round_trip(ElementType::hash), 16U);
  for (const int at : {0, 1, 2}) add(position(at), "a");
  EXPECT_EQ(round_trip(ElementType::list), 7U);
  for (const int at : {0, -1, -2}) add(position(at), "a");
  std::ranges::reverse(elements_);  // as LPUSH leaves them
  EXPECT_EQ(round_trip(ElementType::list), 7U);
}

TEST_F(TerseCollection, TakesTheExpiryFromItsEntry) {
  for (const uint64_t of_entry : {5000U, 6000U}) {
    add("sa");
    add("x").expiry_ms = 5000;
    entry_.expiry_ms = of_entry;
    EXPECT_EQ(round_trip(ElementType::set) != 0, of_entry == 5000);
  }
}

TEST_F(TerseCollection, LeavesLongerOnesToTheCompressor) {
  add("sa", std::string(kTerseBytesMax - 4, 'v'));
  EXPECT_EQ(round_trip(ElementType::set), kTerseBytesMax);
  add("sa", std::string(kTerseBytesMax - 3, 'v'));
  EXPECT_EQ(round_trip(ElementType::set), 0U);
  for (size_t i = 0; i <= kTerseBytesMax; ++i) add("s");
  EXPECT_EQ(round_trip(ElementType::set), 0U);
}

TEST_F(TerseCollection, GivesAnyElementsBack) {
  std::mt19937_64 random(1);
  size_t terse = 0;
  for (int round = 0; round < 3000 && !HasFailure(); ++round) {
    const ElementType type = round % 2 == 0 ? ElementType::list : ElementType::hash;
    for (uint64_t left = 1 + random() % 5; left > 0; --left) add_any(type, random);
    std::ranges::shuffle(elements_, random);
    terse += round_trip(type) != 0 ? 1 : 0;
  }
  EXPECT_GT(terse, 1500U);
}

}  // namespace
}  // namespace quorate::storage
