// Ranges of an ElementTree against a model: sums, divisions, cold leaves and hashes that collide.
#include "quorate/storage/value/element_ranges.h"

#include <algorithm>
#include <gtest/gtest.h>
#include <iterator>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "quorate/runtime/random.h"

#include "storage/store/checkpoints/segment_rows.h"

namespace quorate::storage {
namespace {

class ElementRangesTest : public testing::Test, private ColdLeafReader {
 protected:
  void set(const std::string& id) {
    const std::string value(random_->below(200) == 0 ? 9000 : random_->below(150), 'v');
    const object::Dot dot{object::ActorId{0}, ++dots_};
    tree_.put(tree_.place_of(id), {id, {Form::raw, dot, 1, 0, value}});
    model_[id] = actors_.digest(dot);
  }
  void erase(const std::string& id) {
    const ElementPlace place = tree_.place_of(id);
    ASSERT_EQ(place.found, model_.erase(id) != 0) << id;
    if (place.found) tree_.erase(place);
  }
  void change_at_random(const std::string& id) { random_->below(3) == 0 ? erase(id) : set(id); }
  void expect_sum(const ElementRange& range) {
    ElementSum expected;
    for (const auto& [id, digest] : model_) {
      if (contains(tree_, range, id)) expected = expected + ElementSum{1, digest};
    }
    ASSERT_EQ(sums_of(tree_, range).inside(), expected);
    size_t visited = 0;
    visit_range(tree_, range, [&visited](const ElementView&) { ++visited; });
    ASSERT_EQ(visited, expected.count);
  }
  // Returns the number of elements in the leaves that the range is divided into.
  size_t divide_fully(const ElementRange& range) {
    const RangeSums sums = sums_of(tree_, range);
    if (is_within_leaf(tree_, sums)) return sums.inside().count;
    size_t count = 0;
    for (const ElementRange& part : divide(tree_, range, 4)) count += divide_fully(part);
    return count;
  }
  // Ids of one length, of which many share their number.
  std::string ordered_id() { return "L00" + std::to_string(1'000'000 + random_->below(20'000)); }
  void make_cold(const ElementRange& range) {
    const RangeSums sums = sums_of(tree_, range);
    if (sums.inside().count == 0 || sums.begin.count == 0 || sums.end.count == tree_.size()) return;
    for (size_t rank = sums.begin.count - 1; rank <= sums.end.count; ++rank) {
      static_cast<void>(tree_.at(rank));
    }
    RowBytes row;
    append_segment_data(tree_, {&range, 1}, row);
    rows_[range.from].assign(row.begin(), row.end());
    tree_.make_cold({range.from, range.until, sums.inside()});
  }

  const std::unique_ptr<runtime::Random> random_ = runtime::make_seeded_random(1);
  const object::ActorTable actors_;
  CollectionContext context_{actors_, this};
  ElementTree tree_{context_};
  std::map<std::string, uint64_t> model_;    // digests
  std::map<std::string, std::string> rows_;  // of cold leaves
  uint64_t dots_ = 0, loads_ = 0;

 private:
  std::vector<OwnedBlock> read(const ColdLeaf& leaf) override {
    return decode_segment_data(rows_.at(std::string(leaf.from)), leaf.sum);
  }
  void load(const ColdLeaf& leaf) override {
    ++loads_;
    tree_.make_resident(std::string(leaf.from), read(leaf));
  }
};

TEST_F(ElementRangesTest, RangesHaveTheirElementsWhetherHashesCollideOrNot) {
  for (const uint64_t mask : {UINT64_MAX, uint64_t{3}}) {
    context_.hash_mask = mask;
    for (int i = 0; i < 8000; ++i) change_at_random("h" + std::to_string(random_->below(5000)));
    for (const auto& [id, digest] : model_) ASSERT_TRUE(tree_.place_of(id).found) << id;
    EXPECT_EQ(divide_fully({}), model_.size());
    size_t pieces = 0;
    for (ElementRange rest; pieces == 0 || !rest.from.empty(); ++pieces) {
      const std::string cut = measure(tree_, rest, 30'000).cut.value_or("");
      ASSERT_NO_FATAL_FAILURE(expect_sum({rest.from, cut}));
      rest.from = cut;
    }
    EXPECT_GT(pieces, 5U);
    while (!model_.empty()) ASSERT_NO_FATAL_FAILURE(erase(model_.begin()->first));
    EXPECT_EQ(tree_.memory_bytes(), 0U);
  }
}

TEST_F(ElementRangesTest, ColdLeavesComeBackWhenTheyAreNeeded) {
  for (int i = 0; i < 9000; ++i) set(ordered_id());
  set("x");
  for (int round = 0; round < 150; ++round) {
    const auto first = std::next(model_.begin(), static_cast<int>(random_->below(5000)));
    make_cold({first->first, std::next(first, static_cast<int>(1 + random_->below(400)))->first});
    for (int i = 0; i < 3; ++i) ASSERT_NO_FATAL_FAILURE(change_at_random(ordered_id()));
    if (round % 10 == 0) {
      ASSERT_NO_FATAL_FAILURE(expect_sum({ordered_id(), ordered_id()}));
    }
  }
  EXPECT_GT(loads_, 50U);
  // A place stays good for moving while other leaves are loaded.
  ElementPlace place = tree_.place_at(0);
  for (const auto& [id, digest] : model_) {
    ASSERT_EQ(place.element().id, id);
    if (random_->below(300) == 0) static_cast<void>(tree_.place_of(ordered_id()));
    tree_.move(place, ElementTree::Way::forward);
  }
  ASSERT_NO_FATAL_FAILURE(expect_sum({}));
}

TEST_F(ElementRangesTest, AColdLeafIsLoadedOnlyIfARangeHasNoOther) {
  for (int i = 0; i < 3000; ++i) set(ordered_id());
  const ElementRange cold{std::next(model_.begin(), 500)->first,
                          std::next(model_.begin(), 2000)->first};
  const size_t resident_bytes = tree_.memory_bytes();
  make_cold(cold);
  EXPECT_LT(tree_.memory_bytes(), resident_bytes * 2 / 3);
  EXPECT_GT(divide(tree_, {}, 16).size(), 2U);
  ASSERT_NO_FATAL_FAILURE(expect_sum({std::next(model_.begin(), 600)->first, {}}));
  EXPECT_EQ(loads_, 0U);
  EXPECT_EQ(divide_fully(cold), 1500U);
  EXPECT_EQ(loads_, 1U);
}

}  // namespace
}  // namespace quorate::storage
