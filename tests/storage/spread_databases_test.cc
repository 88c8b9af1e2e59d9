// The rows of a release that spread all databases over all slots, as they are moved.
#include "quorate/storage/store/recovery/spread_databases.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <gtest/gtest.h>
#include <map>
#include <string>
#include <vector>

#include "quorate/object/baseline.h"
#include "quorate/storage/store/checkpoints/saved_slot.h"

namespace quorate::storage {
namespace {

constexpr object::ActorId kFirst{0}, kSecond{1};
constexpr uint16_t kDb = 3;
const uint16_t kHome = object::key_slot({}, kDb);
constexpr uint16_t kSlot = 100, kOther = 200;

struct Key {
  uint16_t slot;
  uint64_t hash;
  std::string name;
  EntryState state;
};

class SpreadDatabasesTest : public testing::Test {
 protected:
  void SetUp() override {
    root_ = testing::TempDir() + "quorate_spread_XXXXXX";
    ASSERT_NE(::mkdtemp(root_.data()), nullptr);
    auto opened = RowStore::open({.directory = root_, .map_bytes = 1ull << 30});
    ASSERT_TRUE(opened) << opened.error().message;
    store_ = *std::move(opened);
  }
  void TearDown() override {
    reading_.reset();
    store_.reset();
    std::filesystem::remove_all(root_);
  }

  // As a checkpoint would, one row for each key, with a clock that has the first changes.
  void save(const std::vector<Key>& keys) {
    auto writing = *store_->begin_write();
    std::map<uint16_t, SavedCounts> counts;
    for (const Key& key : keys) {
      RowBytes row;
      append_row_header(row);
      append_row_entry(row, key.name, key.state);
      ASSERT_TRUE(writing->put({key.slot, kDb, key.hash}, {row.data(), row.size()}));
      SavedCounts& of = counts[key.slot];
      of.db = kDb;
      of.rows_ahead = of.rows_shared = false;
      ++of.keys;
    }
    for (const auto& [slot, of] : counts) {
      std::string clock;
      encode_clock(clock_, 0, clock);
      ASSERT_TRUE(writing->put_meta(clock_record_name(slot), clock));
      SavedCounts of_first;
      of_first.keys = 7;
      ASSERT_TRUE(writing->put_meta(count_record_name(slot), encode_counts({of_first, of})));
    }
    ASSERT_TRUE(writing->commit());
  }

  std::map<std::string, EntryState> keys_of(const RowKey& key) {
    std::map<std::string, EntryState> found;
    reading_ = *store_->begin_read();
    const auto row = *reading_->get(key);
    if (!row) return found;
    EXPECT_TRUE(visit_row(row->value,
                          [&](const RowEntry& entry) { found.emplace(entry.key, entry.state); }));
    return found;
  }

  SavedSlot saved(uint16_t slot) {
    const auto reading = *store_->begin_read();
    const std::vector<SavedSlot> slots = *read_saved_slots(*reading);
    const auto at = std::ranges::find(slots, slot, &SavedSlot::slot);
    return at == slots.end() ? SavedSlot() : *at;
  }

  const object::CausalContext clock_ = object::CausalContext::up_to({kFirst, 9});
  std::string root_;
  std::unique_ptr<RowStore> store_;
  std::unique_ptr<RowStore::ReadTransaction> reading_;
};

EntryState raw(uint64_t n, std::string_view value) {
  return {Form::raw, {kFirst, n}, 1000 + n, 0, value};
}

TEST_F(SpreadDatabasesTest, KeysOfAllSlotsComeToOneWithDotsOfTheirOwn) {
  save({{kSlot, 1, "a", raw(4, "1")},
        {kOther, 1, "b", raw(4, "2")},  // of one hash
        {kOther, 2, "c", raw(5, "3")},
        {kHome, 3, "d", raw(4, "4")}});
  const auto moved = gather_rows(*store_, false);
  ASSERT_TRUE(moved) << moved.error().message;
  EXPECT_EQ(*moved, 4U);

  EXPECT_TRUE(keys_of({kSlot, kDb, 1}).empty());
  EXPECT_TRUE(keys_of({kOther, kDb, 1}).empty());
  std::map<std::string, EntryState> found = keys_of({kHome, kDb, 1});
  ASSERT_EQ(found.size(), 2U);
  EXPECT_EQ(found["a"].payload, "1");
  EXPECT_EQ(found["a"].hlc, 1004U);
  EXPECT_EQ(found["b"].payload, "2");
  EXPECT_NE(found["a"].dot, found["b"].dot);
  const SavedSlot home = saved(kHome);
  EXPECT_TRUE(home.clock.covers(clock_));
  EXPECT_TRUE(home.clock.covers(found["a"].dot));
  EXPECT_TRUE(home.clock.covers(found["b"].dot));
  EXPECT_EQ(keys_of({kHome, kDb, 3})["d"].dot, (object::Dot{kFirst, 4}));

  ASSERT_EQ(home.databases.size(), 2U);
  EXPECT_EQ(home.databases[0].keys, 7U);
  EXPECT_EQ(home.databases[1].keys, 4U);
  EXPECT_TRUE(home.databases[1].rows_shared);
  ASSERT_EQ(saved(kSlot).databases.size(), 1U);
  EXPECT_EQ(saved(kSlot).databases[0].db, 0);
  EXPECT_EQ(saved(kSlot).clock, clock_);
}

// Else each key that goes to another node would carry a run for each slot.
TEST_F(SpreadDatabasesTest, TheClockOfALoneNodeStaysShort) {
  save({{kSlot, 1, "a", raw(4, "1")}, {kOther, 2, "b", raw(4, "2")}});
  ASSERT_TRUE(gather_rows(*store_, true));
  const SavedSlot home = saved(kHome);
  EXPECT_EQ(home.clock.runs().size(), 1U);
  EXPECT_TRUE(home.clock.covers(keys_of({kHome, kDb, 1})["a"].dot));
  EXPECT_TRUE(home.clock.covers(keys_of({kHome, kDb, 2})["b"].dot));
}

TEST_F(SpreadDatabasesTest, AgainItMovesNothing) {
  save({{kSlot, 1, "a", raw(4, "1")}, {kHome, 3, "d", raw(4, "4")}});
  ASSERT_TRUE(gather_rows(*store_, false));
  const SavedSlot home = saved(kHome);
  EXPECT_EQ(gather_rows(*store_, false), 0U);
  EXPECT_EQ(saved(kHome).clock, home.clock);
  EXPECT_EQ(keys_of({kHome, kDb, 1}).size(), 1U);
}

// Two nodes have counted, and one of them after a SET: as the release wrote it.
TEST_F(SpreadDatabasesTest, CountersOfSeveralNodesStillAddUp) {
  object::Object counter;
  const std::string baseline("\1\1\0\2\x0a\0\0", 7);  // erased: 5, of the first node's change 2
  counter.elements.push_back({"",
                              {{.dot = {kFirst, 3},
                                .hlc = 1,
                                .payload = object::Blob::make("10"),
                                .baseline = object::Blob::make(baseline)},
                               {.dot = {kSecond, 1},
                                .hlc = 2,
                                .payload = object::Blob::make(std::string("\x0e\0", 2)),  // 7
                                .kind = object::Kind::counter}}});
  std::string payload;
  counter.encode(payload);
  save({{kSlot, 1, "n", {Form::encoded, {kSecond, 1}, 2, 0, payload}}});
  ASSERT_TRUE(gather_rows(*store_, false));

  const auto found = object::Object::decode(keys_of({kHome, kDb, 1})["n"].payload);
  ASSERT_TRUE(found) << found.error().message;
  const auto& versions = found->elements.at(0).versions;
  const auto total = object::total_of(versions.at(1));
  ASSERT_TRUE(total);
  EXPECT_EQ(static_cast<int64_t>(total->total), 7);
  EXPECT_EQ(total->since, 0U);
  const auto erased = object::Baseline::decode(versions[0].baseline.view())->erased;
  ASSERT_EQ(erased.items().size(), 1U);
  EXPECT_EQ(static_cast<int64_t>(erased.items()[0].total), 5);
  EXPECT_LT(erased.items()[0].dot.n, versions[0].dot.n);
}

}  // namespace
}  // namespace quorate::storage
