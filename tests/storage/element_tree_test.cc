// ElementTree: against a std::map, through splits, merges and elements larger than a block.
#include "quorate/storage/value/element_tree.h"

#include <algorithm>
#include <gtest/gtest.h>
#include <map>
#include <ranges>
#include <set>
#include <string>
#include <vector>

#include "quorate/runtime/random.h"

namespace quorate::storage {
namespace {

const object::ActorTable kActors;
const CollectionContext kContext{kActors};

class ElementTreeTest : public testing::Test {
 protected:
  void set(const std::string& id, const std::string& value, uint64_t expiry_ms = 0) {
    EntryState state;
    state.dot = {object::ActorId{static_cast<uint32_t>(value.size() % 3)}, ++n_};
    state.hlc = object::hlc_at(1'700'000'000'000 + n_ * 37);
    state.expiry_ms = expiry_ms;
    state.payload = value;
    tree_.put(tree_.place_of(id), {id, state});
    model_[id] = {value, state.dot, state.hlc, expiry_ms};
  }
  void erase(const std::string& id) {
    const ElementPlace place = tree_.place_of(id);
    ASSERT_EQ(place.found, model_.erase(id) != 0);
    if (place.found) tree_.erase(place);
  }
  void expect_same() {
    ASSERT_EQ(tree_.size(), model_.size());
    for (const auto& [id, of] : model_) {
      const ElementPlace place = tree_.place_of(id);
      ASSERT_TRUE(place.found) << id;
      const EntryState state = place.element().state;
      EXPECT_EQ(state.payload, of.value);
      EXPECT_EQ(state.dot, of.dot);
      EXPECT_EQ(state.hlc, of.hlc);
      EXPECT_EQ(state.expiry_ms, of.expiry_ms);
    }
    std::set<std::string> met;
    uint64_t last = 0;
    tree_.scan(0, [&](uint64_t hash, const ElementView& element) {
      EXPECT_GE(hash, last);
      last = hash;
      EXPECT_TRUE(met.insert(std::string(element.id)).second);
      return true;
    });
    EXPECT_EQ(met.size(), model_.size());
    std::set<std::string> by_rank;
    for (size_t i = 0; i < tree_.size(); ++i) by_rank.insert(std::string(tree_.at(i).id));
    EXPECT_EQ(by_rank, met);
  }

  // As from disk.
  void load() {
    std::vector<std::pair<ElementBlock::Packed, std::string>> saved;
    tree_.visit_blocks([&](const ElementBlock& block) {
      saved.emplace_back(block.packed(), block.packed().data);
    });
    while (tree_.size() != 0) tree_.erase(tree_.place_at(0));
    uint64_t highest = 0;
    for (auto& [block, data] : saved) {
      block.data = data;
      EXPECT_TRUE(tree_.add_leaf(block, highest, [](const ElementView&) {}));
    }
  }

  struct Said {
    std::string value;
    object::Dot dot;
    object::Hlc hlc = 0;
    uint64_t expiry_ms = 0;
  };
  ElementTree tree_{kContext};
  std::map<std::string, Said> model_;
  uint64_t n_ = 0;
};

TEST_F(ElementTreeTest, RandomChangesLeaveWhatAMapHas) {
  const auto random = runtime::make_seeded_random(3);
  for (const uint64_t ids : {20u, 700u, 20'000u}) {
    for (uint64_t i = 0; i < 3 * ids; ++i) {
      const std::string id = "field-" + std::to_string(random->below(ids));
      if (random->below(4) == 0) {
        erase(id);
      } else {
        const uint64_t large = random->below(5) == 0 ? 70'000 : 9000;
        const uint64_t bytes = random->below(200) == 0 ? large : random->below(60);
        const char value = static_cast<char>('a' + random->below(26));
        set(id, std::string(bytes, value), random->below(3) == 0 ? 1 + i : 0);
      }
    }
    expect_same();
  }
  while (!model_.empty()) erase(model_.begin()->first);
  expect_same();
  EXPECT_EQ(tree_.memory_bytes(), 0);
}

// A block that is full may need more room once it is loaded: its first element is newer by then.
TEST_F(ElementTreeTest, LoadedBlocksTakeFurtherElements) {
  const auto random = runtime::make_seeded_random(5);
  for (int round = 0; round < 100; ++round) {
    const uint64_t ids = 100 + random->below(300);
    for (uint64_t i = 0; i < ids; ++i) {
      set("field-" + std::to_string(random->below(ids)), std::string(24, 'v'));
    }
    n_ += random->below(1'000'000'000);
    std::vector<std::string> first;
    tree_.visit_blocks([&](const ElementBlock& block) { first.emplace_back(block.id(0)); });
    for (const std::string& id : first) set(id, std::string(24, 'w'));
    load();
    for (uint64_t i = 0; i < 50; ++i) set("new-" + std::to_string(random->below(ids)), "n");
    expect_same();
    ASSERT_FALSE(HasFailure()) << round;
    while (!model_.empty()) erase(model_.begin()->first);
  }
}

TEST_F(ElementTreeTest, LargeElementsStandBesideOthersInAnyOrder) {
  std::string order = "abcdef";
  do {
    for (const char id : order) set({id}, std::string(id < 'd' ? 100'000 : 10, id));
    expect_same();
    for (const char id : order) set({id}, std::string(id < 'd' ? 10 : 100'000, id));
    expect_same();
    for (const char id : order) erase({id});
    EXPECT_EQ(tree_.memory_bytes(), 0);
  } while (std::ranges::next_permutation(order).found);
}

TEST_F(ElementTreeTest, RoomForALargeValueIsGivenBack) {
  set("a", std::string(100'000, 'v'));
  set("a", "v");
  EXPECT_LT(tree_.memory_bytes(), 200);
  set("a", std::string(100'000, 'v'));
  set("b", "v");
  erase("a");
  set("b", "w");
  EXPECT_LT(tree_.memory_bytes(), 200);
}

TEST_F(ElementTreeTest, AScanGoesOnFromAHash) {
  for (int i = 0; i < 5000; ++i) set(std::to_string(i), "v");
  std::vector<uint64_t> hashes;
  tree_.scan(0, [&](uint64_t hash, const ElementView&) {
    hashes.push_back(hash);
    return true;
  });
  for (const size_t from : {0u, 1u, 2500u, 4999u}) {
    size_t met = 0;
    EXPECT_FALSE(tree_.scan(hashes[from], [&](uint64_t hash, const ElementView&) {
      EXPECT_EQ(hash, hashes[from]);
      ++met;
      return false;
    }));
    EXPECT_EQ(met, 1);
  }
}

// Ids that begin with a capital letter, beside others.
TEST_F(ElementTreeTest, OrderedElementsAreFoundByTheirRank) {
  const auto random = runtime::make_seeded_random(5);
  for (int i = 0; i < 6000; ++i) {
    // Many that share their first eight bytes.
    const std::string id =
        (random->below(9) == 0 ? "h" : "L-same--") + std::to_string(random->below(3000));
    if (random->below(3) == 0) {
      erase(id);
    } else {
      set(id, std::string(random->below(300) == 0 ? 9000 : random->below(60), 'v'));
    }
  }
  expect_same();
  const auto ordered =
      std::ranges::count_if(model_, [](const auto& of) { return is_ordered(of.first); });
  size_t rank = 0;
  ElementPlace place = tree_.place_at(0);
  for (const auto& [id, of] : model_) {
    if (!is_ordered(id)) continue;
    EXPECT_EQ(place.element().id, id);
    EXPECT_EQ(tree_.at(rank).id, id);
    EXPECT_EQ(tree_.rank_of(tree_.place_of(id)), rank);
    EXPECT_EQ(tree_.rank_of(tree_.place_of(id + "!")), rank + 1) << "where it would be";
    ++rank;
    EXPECT_EQ(tree_.move(place, ElementTree::Way::forward), rank < tree_.size());
  }
  ASSERT_EQ(rank, static_cast<size_t>(ordered));
  place = tree_.place_at(rank - 1);
  while (tree_.move(place, ElementTree::Way::backward)) --rank;
  EXPECT_EQ(rank, 1U);
}

TEST_F(ElementTreeTest, WhatComesInOrderLeavesFullBlocks) {
  for (const bool descending : {false, true}) {
    ElementTree tree(kContext);
    EntryState state;
    const std::string value(100, 'v');
    state.payload = value;
    for (int i = 0; i < 20'000; ++i) {
      state.dot.n = i + 1;
      const std::string id = "L" + std::to_string(descending ? 99'999 - i : 10'000 + i);
      tree.put(tree.place_of(id), {id, state});
    }
    EXPECT_LT(tree.memory_bytes() / tree.size(), 128U);
  }
}

// As when a block was saved by a server that sorted otherwise.
TEST_F(ElementTreeTest, BlocksMayComeInAnyOrder) {
  for (int i = 0; i < 2000; ++i) set("field-" + std::to_string(i), "v");
  std::vector<ElementBlock::Packed> blocks;
  tree_.visit_blocks([&](const ElementBlock& block) { blocks.push_back(block.packed()); });
  ASSERT_GT(blocks.size(), 3U);
  ElementTree again(kContext);
  size_t visited = 0;
  uint64_t highest = 0;
  for (const ElementBlock::Packed& block : blocks | std::views::reverse) {
    EXPECT_TRUE(again.add_leaf(block, highest, [&](const ElementView&) { ++visited; }));
  }
  EXPECT_EQ(visited, model_.size());
  EXPECT_EQ(again.size(), model_.size());
  for (const auto& [id, of] : model_) EXPECT_TRUE(again.place_of(id).found) << id;
}

TEST_F(ElementTreeTest, OrderedElementsThatBeginAlikeAreFound) {
  for (const char* const id : {"L-same--1", "L-same--3"}) set(id, "v");
  EntryState state;
  state.dot.n = 1;
  state.hlc = 1;
  ElementBlock* const between = ElementBlock::append(nullptr, {"L-same--2", state}, 0);
  uint64_t highest = 0;
  std::vector<std::pair<ElementBlock::Packed, std::string>> saved;
  tree_.visit_blocks([&](const ElementBlock& of) { saved.push_back({of.packed(), ""}); });
  ElementTree again(kContext);
  EXPECT_TRUE(again.add_leaf(saved[0].first, highest, [](const ElementView&) {}));
  EXPECT_TRUE(again.add_leaf(between->packed(), highest, [](const ElementView&) {}));
  ElementBlock::destroy(between);
  for (const char* const id : {"L-same--1", "L-same--2", "L-same--3"}) {
    EXPECT_TRUE(again.place_of(id).found) << id;
  }
}

TEST_F(ElementTreeTest, AMillionSmallElementsTakeLittleMemory) {
  constexpr uint64_t kElements = 200'000;
  for (uint64_t i = 0; i < kElements; ++i) {
    EntryState state;
    state.dot = {object::ActorId{0}, i + 1};
    state.hlc = object::hlc_at(1'700'000'000'000 + i / 100);
    const std::string id = "field:" + std::to_string(i), value = "value:" + std::to_string(i);
    state.payload = value;
    tree_.put(tree_.place_of(id), {id, state});
  }
  EXPECT_LT(tree_.memory_bytes() / kElements, 65) << "24 bytes of it are id and value";
}

}  // namespace
}  // namespace quorate::storage
