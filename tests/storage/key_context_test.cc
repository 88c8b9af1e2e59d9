#include "quorate/storage/value/key_context.h"

#include <gtest/gtest.h>
#include <string>

#include "quorate/storage/compression/dictionaries.h"
#include "quorate/storage/value/compressed_value.h"
#include "quorate/storage/value/key_digest.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::storage {
namespace {

class KeyContext : public testing::Test {
 protected:
  KeyContext() {
    for (uint8_t i = 0; i < 3; ++i) actors_.intern({.node = {i}, .epoch = i});
    seen_.add_run({object::ActorId{1}, 1, 900});
    seen_.add_run({object::ActorId{2}, 5, 7});
  }

  // Checks the value with a context, both plain and compressed.
  void expect_round_trips(const EntryState& value) {
    object::Object expected = object_of(value);
    expected.seen = seen_;
    std::string payload;
    ValueEncoder().encode(value.form, value.payload, payload);
    EntryState compressed = value;
    compressed.payload = payload;
    compressed.compressed = true;
    for (const EntryState& bare : {value, compressed}) {
      std::string joined, scratch;
      EXPECT_FALSE(has_context(bare));
      const EntryState ahead = with_context(bare, seen_, joined);
      EXPECT_TRUE(has_context(ahead));
      EXPECT_EQ(context_of(ahead), seen_);
      EXPECT_EQ(type_of(ahead), type_of(value));
      EXPECT_EQ(object_of(DictionarySet().plain(ahead, scratch)), expected);
      const EntryState again = without_context(ahead, actors_, scratch).value();
      EXPECT_EQ(again.form, bare.form);
      EXPECT_EQ(again.compressed, bare.compressed);
      EXPECT_EQ(again.payload, bare.payload);
      if (value.form == Form::collection) continue;
      EXPECT_EQ(digest_of(ahead, actors_), digest_of(value, actors_));
      EXPECT_EQ(key_digest(0, "k", ahead, actors_), key_digest(0, "k", value, actors_));
    }
  }

  object::ActorTable actors_;
  object::CausalContext seen_;
  const std::string text_ = std::string(300, 'x');
  const EntryState string_{Form::raw, {object::ActorId{1}, 800}, 77, 5000, text_};
};

TEST_F(KeyContext, AStringKeepsItsContextWhileItIsCompressed) { expect_round_trips(string_); }

TEST_F(KeyContext, ACollectionKeepsItsContextWhileItIsPacked) {
  const ElementView field{"hname", {Form::raw, string_.dot, string_.hlc, 0, text_}};
  std::string packed;
  PackedCollection::encode(ElementType::hash, {&field, 1}, packed);
  expect_round_trips({Form::collection, string_.dot, string_.hlc, 0, packed});
}

TEST_F(KeyContext, IsNotRemovedIfTheKeyWouldLoseTheDotOfItsLastChange) {
  std::string joined, scratch;
  EntryState ahead = with_context(string_, seen_, joined);
  ++ahead.dot.n;
  EXPECT_FALSE(without_context(ahead, actors_, scratch));
}

TEST_F(KeyContext, ACollectionWithoutOneIsAsSmallAsBefore) {
  const CollectionContext context{actors_};
  Collection elements(context);
  const size_t bytes = elements.memory_bytes();
  elements.set_seen(seen_);
  elements.set_seen({});
  EXPECT_EQ(elements.memory_bytes(), bytes);
}

}  // namespace
}  // namespace quorate::storage
