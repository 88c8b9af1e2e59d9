// Collection: what is counted, which type wins, and that objects and bytes give the same back.
#include "quorate/storage/value/collection.h"

#include <gtest/gtest.h>
#include <set>
#include <string>

#include "quorate/storage/value/stored_object.h"

namespace quorate::storage {
namespace {

class CollectionTest : public testing::Test {
 protected:
  CollectionTest() {
    for (uint8_t i = 0; i < 3; ++i) actors_.intern({.node = {i}, .epoch = i});
  }
  EntryState state(std::string_view payload, uint64_t hlc, uint64_t expiry_ms = 0) {
    EntryState state;
    state.dot = {object::ActorId{1}, ++n_};
    state.hlc = hlc;
    state.expiry_ms = expiry_ms;
    state.payload = payload;
    return state;
  }

  object::ActorTable actors_;
  const CollectionContext context_{actors_};
  Collection collection_{context_};
  uint64_t n_ = 0;
};

TEST_F(CollectionTest, CountsWhatIsSeen) {
  collection_.set("ha", state("1", 1));
  collection_.set("hb", state("2", 2, 5000));
  collection_.set("x", state("", 3, 9000));
  EXPECT_EQ(collection_.size(), 2);
  EXPECT_EQ(collection_.expiry_ms(), 9000);
  EXPECT_EQ(collection_.next_expiry_ms(), 5000);
  const uint64_t digest = collection_.digest();
  collection_.set("ha", state("3", 4));
  EXPECT_NE(collection_.digest(), digest);
  EXPECT_EQ(collection_.size(), 2);
  EXPECT_EQ(collection_.find("ha")->payload, "3");
  EntryState gone;
  gone.form = Form::tombstone;
  collection_.set("ha", gone);
  EXPECT_EQ(collection_.size(), 1);
  EXPECT_FALSE(collection_.find("ha"));
}

TEST_F(CollectionTest, WhatWasSavedTwiceIsThereOnce) {
  const auto blocks_of = [](const Collection& of) {
    std::string bytes(of.encoded_bytes(), '\0');
    of.encode(bytes.data());
    return std::string(Collection::blocks_in(bytes));
  };
  collection_.set("ha", state("old", 1));
  collection_.set("hb", state("b", 2));
  Collection later(context_);
  later.set("ha", state("new", 3));
  const std::string head = collection_.encoded_head();
  for (const std::string& bytes : {head + blocks_of(collection_) + blocks_of(later),
                                   head + blocks_of(later) + blocks_of(collection_)}) {
    const auto read = Collection::decode(bytes, context_);
    ASSERT_NE(read, nullptr);
    EXPECT_EQ(read->find("ha")->payload, "new");
    EXPECT_EQ(read->size(), 2);
  }
}

TEST_F(CollectionTest, TheNewestTypeWinsUntilItIsGone) {
  collection_.set("ha", state("1", 10));
  collection_.set("", state("text", 20));
  EXPECT_EQ(collection_.type(), ElementType::string);
  EXPECT_EQ(collection_.size(), 1);
  collection_.set("hb", state("2", 30));
  EXPECT_EQ(collection_.type(), ElementType::hash);
  EXPECT_EQ(collection_.size(), 2);
  EntryState gone;
  gone.form = Form::tombstone;
  std::string bytes(collection_.encoded_bytes(), '\0');
  collection_.encode(bytes.data());
  EXPECT_EQ(Collection::decode(bytes, context_)->type(), collection_.type());
  EXPECT_EQ(Collection::decode(bytes, context_)->size(), collection_.size());
  collection_.set("hb", gone);
  EXPECT_EQ(collection_.type(), ElementType::string);
}

TEST_F(CollectionTest, TheNewestTypeWinsAfterItWasSavedToo) {
  collection_.set("Lx", state("old", 10));
  collection_.set("sy", state("", 20));
  EXPECT_EQ(collection_.type(), ElementType::set);
  std::string bytes(collection_.encoded_bytes(), '\0');
  collection_.encode(bytes.data());
  EXPECT_EQ(Collection::decode(bytes, context_)->type(), ElementType::set);
}

TEST_F(CollectionTest, ObjectsAndBytesGiveTheSameBack) {
  for (int i = 0; i < 3000; ++i) {
    collection_.set("hfield" + std::to_string(i), state(std::to_string(i * i), 100 + i, i % 7));
  }
  collection_.set_seen({{object::ActorId{2}, 17}});
  const object::Object object = collection_.object();
  const Collection from_object(context_, object);
  std::string bytes(collection_.encoded_bytes(), '\0');
  EXPECT_EQ(collection_.encode(bytes.data()), bytes.data() + bytes.size());
  const auto from_bytes = Collection::decode(bytes, context_);
  ASSERT_NE(from_bytes, nullptr);
  for (const Collection* const copy :
       {&from_object, static_cast<const Collection*>(from_bytes.get())}) {
    EXPECT_EQ(copy->object(), object);
    EXPECT_EQ(copy->digest(), collection_.digest());
    EXPECT_EQ(copy->size(), collection_.size());
    EXPECT_EQ(copy->type(), ElementType::hash);
  }
  EXPECT_LE(from_bytes->memory_bytes(), collection_.memory_bytes()) << "full blocks stay full";
  EXPECT_EQ(Collection::seen_in(bytes), collection_.seen());
  EXPECT_EQ(Collection::type_in(bytes), ElementType::hash);
}

TEST_F(CollectionTest, RanksFollowTheScores) {
  const auto ranked = [&](const Collection& of) {
    const auto ranks = of.make_ranks();
    std::string all;
    for (size_t i = 0; i < ranks->size(); ++i) {
      all += ranks->at(i).id.substr(Collection::kRankHeadBytes);
    }
    return all;
  };
  collection_.set("za", state("3", 1));
  collection_.set("zb", state("-inf", 2));
  collection_.set("zc", state("3", 3));
  collection_.set("zd", state("-1.5", 4));
  EXPECT_EQ(ranked(collection_), "bdac");
  collection_.set("zb", state("1e+300", 5));
  EntryState gone;
  gone.form = Form::tombstone;
  collection_.set("za", gone);
  EXPECT_EQ(ranked(collection_), "dcb");
  EXPECT_EQ(ranked(Collection(context_, collection_.object())), "dcb");
  std::string bytes(collection_.encoded_bytes(), '\0');
  collection_.encode(bytes.data());
  EXPECT_EQ(ranked(*Collection::decode(bytes, context_)), "dcb");
}

TEST_F(CollectionTest, MalformedBytesAreRefused) {
  for (int i = 0; i < 40; ++i) collection_.set("h" + std::to_string(i), state("value", 5));
  std::string bytes(collection_.encoded_bytes(), '\0');
  collection_.encode(bytes.data());
  for (size_t size = 0; size < bytes.size(); ++size) {
    const auto cut = Collection::decode(bytes.substr(0, size), context_);
    if (cut == nullptr) continue;
    EXPECT_EQ(cut->size(), 0) << "only the head, at " << size;
  }
  for (size_t i = 0; i < bytes.size(); ++i) {
    std::string changed = bytes;
    changed[i] = static_cast<char>(changed[i] ^ 0x55);
    (void)Collection::decode(changed, context_);
  }
}

TEST_F(CollectionTest, SmallOnesAreReadPacked) {
  collection_.set("za", state("1", 1));
  collection_.set("x", state("", 2, 9000));
  collection_.set("zb", state("2.5", 3));
  std::string bytes(collection_.encoded_bytes(), '\0');
  collection_.encode(bytes.data());
  ASSERT_TRUE(PackedCollection::holds(bytes));
  const PackedCollection packed(bytes);
  EXPECT_EQ(packed.size(), 2);
  EXPECT_EQ(packed.find("zb")->payload, "2.5");
  EXPECT_EQ(packed.find("zb")->dot, collection_.find("zb")->dot);
  EXPECT_FALSE(packed.find("zc"));
  EXPECT_EQ(packed.object(), collection_.object());
  const EntryState as_state{.form = Form::collection, .payload = bytes};
  EXPECT_EQ(digest_of(as_state, actors_), collection_.digest());
  EXPECT_FALSE(PackedCollection::holds(std::string_view(bytes).substr(0, bytes.size() - 1)));
}

TEST_F(CollectionTest, WhatIsNotSimpleIsNotPacked) {
  const auto packs = [this] {
    std::string bytes(collection_.encoded_bytes(), '\0');
    collection_.encode(bytes.data());
    return PackedCollection::holds(bytes);
  };
  collection_.set("ha", state("1", 1));
  EXPECT_TRUE(packs());
  collection_.set("hb", state("2", 2, 5000));
  EXPECT_FALSE(packs()) << "a field that expires";
  collection_.set("hb", state("2", 3));
  EXPECT_TRUE(packs());
  collection_.set("sm", state("", 1));
  EXPECT_FALSE(packs()) << "another type beside it";
  EntryState gone;
  gone.form = Form::tombstone;
  collection_.set("sm", gone);
  collection_.set("hc", state(std::string(PackedCollection::kBytesMax, 'v'), 4));
  EXPECT_FALSE(packs()) << "too large";
  collection_.set("hc", gone);
  object::CausalContext seen;
  seen.add({object::ActorId{2}, 7});
  collection_.set_seen(seen);
  EXPECT_FALSE(packs()) << "it saw what its slot's clock does not say";
}

}  // namespace
}  // namespace quorate::storage
