// A row store whose disk does not give back some blocks: no signal, no wrong value.
#include "storage/lmdb/lost_pages.h"

#include <filesystem>
#include <fstream>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <iterator>
#include <random>
#include <set>
#include <string>
#include <sys/mman.h>
#include <unistd.h>
#include <vector>

#include "storage/row_store_rig.h"

namespace quorate::storage {
namespace {

constexpr size_t kPageBytes = 4096;

class LostPagesTest : public RowStoreRig {
 protected:
  runtime::Status try_put_all(const Rows& rows) {
    auto write = store_->begin_write();
    if (!write) return std::unexpected(write.error());
    for (const auto& [key, value] : rows) {
      if (auto put = (*write)->put(key, value); !put) return put;
    }
    return (*write)->commit();
  }

  // Rows of many slots, some of them larger than a page.
  static Rows some_rows(uint64_t count) {
    Rows rows;
    for (uint64_t i = 0; i < count; ++i) {
      const std::string name = "row " + std::to_string(i) + " ";
      rows[{static_cast<uint16_t>(i / 50), 0, i}] =
          name + std::string(i % 10 == 0 ? 9000 : 90, static_cast<char>('a' + i % 26));
    }
    return rows;
  }

  // How many of the rows are damaged. None may be absent or have another value.
  size_t count_damaged(const Rows& rows) {
    size_t damaged = 0;
    auto read = store_->begin_read();
    EXPECT_TRUE(read);
    for (const auto& [key, value] : rows) {
      const auto row = (*read)->get(key);
      EXPECT_TRUE(row) << row.error().message;
      EXPECT_TRUE(row->has_value()) << "row " << key.hash << " is gone";
      if (!row || !*row) continue;
      damaged += (*row)->damaged ? 1 : 0;
      if (!(*row)->damaged) EXPECT_EQ((*row)->value, value);
    }
    return damaged;
  }

  // Opens the store anew without the pages where the texts are.
  void lose_pages_of(const std::vector<std::string>& texts) {
    store_.reset();
    std::ifstream in(data_file(), std::ios::binary);
    std::string bytes{std::istreambuf_iterator<char>(in), std::istreambuf_iterator<char>()};
    for (const std::string& text : texts) {
      for (size_t at = bytes.find(text); at != std::string::npos; at = bytes.find(text, at + 1)) {
        bytes.replace(at - at % kPageBytes, kPageBytes, LostPages::image(kPageBytes));
      }
    }
    std::ofstream(data_file(), std::ios::binary) << bytes;
    reopen();
  }

  // The place in the map where `text` is.
  char* find_in_map(const std::string& text) const {
    std::ifstream maps("/proc/self/maps");
    for (std::string line; std::getline(maps, line);) {
      if (!line.ends_with(data_file())) continue;
      // NOLINTNEXTLINE(performance-no-int-to-ptr): the kernel says it so.
      auto* const begin = reinterpret_cast<char*>(std::stoull(line, nullptr, 16));
      const std::string_view bytes(begin, std::filesystem::file_size(data_file()));
      const size_t at = bytes.find(text);
      return at == std::string_view::npos ? nullptr : begin + at;
    }
    return nullptr;
  }

  // Makes each access to the page where `text` is end in a SIGBUS, as a block that cannot be read.
  void break_page_of(const std::string& text) { break_page_at(find_in_map(text)); }
  static void break_page_at(const char* place) {
    ASSERT_NE(place, nullptr);
    const int empty = ::memfd_create("empty", 0);
    char* const page = const_cast<char*>(place) - reinterpret_cast<uintptr_t>(place) % kPageBytes;
    ASSERT_EQ(::mmap(page, kPageBytes, PROT_READ, MAP_SHARED | MAP_FIXED, empty, 0), page);
    ::close(empty);
  }
};

TEST_F(LostPagesTest, ABlockThatCannotBeReadDamagesItsRowsAlone) {
  const Rows rows = some_rows(2000);
  ASSERT_TRUE(try_put_all(rows));
  break_page_of("row 1001 ");
  const size_t damaged = count_damaged(rows);
  EXPECT_GT(damaged, 0U);
  EXPECT_LT(damaged, 60U);
  // Of a large value each page counts.
  break_page_of("row 70 ");
  EXPECT_EQ(count_damaged(rows), damaged + 1);
  const auto scanned = (*store_->begin_read())->scan({}, [](const auto&) { return true; });
  ASSERT_FALSE(scanned);
  EXPECT_EQ(scanned.error().errno_value, kDamaged);
  // The disk is well again: the next writer finds out.
  ASSERT_TRUE(try_put_all({{{1, 1, 1}, "new"}}));
  EXPECT_EQ(count_damaged(rows), 0U);
}

// Whatever LMDB makes of a page that is lost under its hands never gets on disk.
TEST_F(LostPagesTest, AWriteThatMeetsALostBlockIsNotCommitted) {
  Rows rows = some_rows(2000);
  ASSERT_TRUE(try_put_all(rows));
  std::mt19937_64 random(7);
  size_t refused = 0;
  for (int round = 0; round < 200; ++round) {
    Rows changed = rows;
    auto write = store_->begin_write();
    ASSERT_TRUE(write) << write.error().message;
    const auto broken = std::next(rows.begin(), static_cast<int>(random() % rows.size()));
    // A search of the file could find a free page, which no read would show to be broken.
    break_page_at((*store_->begin_read())->get(broken->first).value().value().value.data());
    // Rows around the broken one, so that LMDB merges pages with it.
    auto near = changed.lower_bound({broken->first.slot, 0, broken->first.hash - 40});
    runtime::Status status;
    for (int i = 0; i < 60 && near != changed.end() && status; ++i) {
      if (random() % 8 == 0) {
        near->second += "changed";
        status = (*write)->put(near->first, near->second);
        ++near;
      } else {
        status = (*write)->erase(near->first);
        near = changed.erase(near);
      }
    }
    const auto committed = (*write)->commit();
    EXPECT_TRUE(status || !committed);
    refused += committed ? 0 : 1;
    write->reset();
    if (committed) rows = changed;
    count_damaged(rows);
    ASSERT_TRUE(try_put_all({{{0, 1, 1}, "new"}}));
    ASSERT_EQ(count_damaged(rows), 0U);
    if (rows.size() < 1000) {
      rows = some_rows(2000);
      ASSERT_TRUE(try_put_all(rows));
    }
  }
  EXPECT_GT(refused, 50U);
}

// Each page of the file in turn: rows, what leads to them, lists of free pages, meta records.
TEST_F(LostPagesTest, NoLostPageEndsTheProcessOrHidesARow) {
  const Rows rows = some_rows(1500);
  ASSERT_TRUE(try_put_all(rows));
  auto write = store_->begin_write();
  for (uint64_t i = 0; i < 2000; ++i) {
    ASSERT_TRUE((*write)->put_meta("record-" + std::to_string(i), std::string(50, 'm')));
  }
  for (uint64_t i = 100; i < 200; ++i) ASSERT_TRUE((*write)->erase({uint16_t(i / 50), 0, i}));
  ASSERT_TRUE((*write)->commit());
  write->reset();
  store_.reset();
  std::ifstream in(data_file(), std::ios::binary);
  const std::string whole{std::istreambuf_iterator<char>(in), std::istreambuf_iterator<char>()};
  size_t unwritable = 0;
  const size_t pages = whole.size() / kPageBytes;
  for (size_t page = 2; page < pages; ++page) {
    if (whole[page * kPageBytes + 10] == 4 && page % 16 != 0)
      continue;  // the most are large values
    SCOPED_TRACE(page);
    std::string bytes = whole;
    bytes.replace(page * kPageBytes, kPageBytes, LostPages::image(kPageBytes));
    std::ofstream(data_file(), std::ios::binary) << bytes;
    auto opened = RowStore::open(options_);
    if (!opened) {
      EXPECT_EQ(opened.error().errno_value, kDamaged) << opened.error().message;
      continue;
    }
    store_ = std::move(*opened);
    const auto check = [&] {
      const auto read = store_->begin_read();
      for (auto row = rows.lower_bound({4, 0, 0}); row != rows.end(); std::advance(row, 1)) {
        const auto found = (*read)->get(row->first);
        if (!found) continue;
        ASSERT_TRUE(found->has_value()) << row->first.hash;
        if (!(*found)->damaged) ASSERT_EQ((*found)->value, row->second);
      }
    };
    ASSERT_NO_FATAL_FAILURE(check());
    bool written = false;
    for (int attempt = 0; attempt < 2 && !written; ++attempt) {
      written = try_put_all({{{1, 0, 50}, "a"}, {{15, 0, 750}, rows.at({15, 0, 750})}}).has_value();
    }
    unwritable += written ? 0 : 1;
    ASSERT_NO_FATAL_FAILURE(check());
    store_.reset();
  }
  EXPECT_LT(unwritable, pages / 10);
}

// The rows around lost ones can be written, and what is lost never becomes absent, until its slot
// is emptied to be brought from another node.
TEST_F(LostPagesTest, LostRowsStayDamagedUntilTheirSlotsAreEmptied) {
  const Rows rows = some_rows(2000);
  ASSERT_TRUE(try_put_all(rows));
  lose_pages_of({"row 1001 ", "row 70 ", "row 1903 "});
  ASSERT_GT(count_damaged(rows), 2U);
  Rows whole;
  std::set<uint16_t> lost_slots;
  for (const auto& [key, value] : rows) {
    if (count_damaged({{key, value}}) == 0) {
      whole[key] = value + "changed";
    } else {
      lost_slots.insert(key.slot);
    }
  }
  ASSERT_TRUE(try_put_all(whole));
  EXPECT_EQ(count_damaged(whole), 0U);
  reopen();
  EXPECT_EQ(count_damaged(whole), 0U);
  for (const auto& [key, value] : rows) {
    if (!whole.contains(key)) EXPECT_EQ(count_damaged({{key, value}}), 1U);
  }
  std::set<uint16_t> told;
  const auto scanned = (*store_->begin_read())->scan({}, [&](const RowStore::Row& row) {
    if (row.damaged) told.insert(row.key.slot);
    return true;
  });
  EXPECT_TRUE(scanned) << scanned.error().message;
  EXPECT_FALSE(told.empty());

  auto write = store_->begin_write();
  ASSERT_TRUE(write);
  for (const uint16_t slot : lost_slots) {
    for (;;) {
      const auto erased = (*write)->erase_slot(slot, 0, 1000);
      ASSERT_TRUE(erased) << erased.error().message;
      if (*erased == 0) break;
    }
  }
  ASSERT_TRUE((*write)->commit());
  write->reset();  // before its store
  const RowKey gone{*lost_slots.begin(), 0, 7};
  EXPECT_FALSE((*store_->begin_read())->get(gone)->has_value());
  ASSERT_TRUE(try_put_all(rows));
  reopen();
  EXPECT_EQ(count_damaged(rows), 0U);
}

TEST_F(LostPagesTest, AFileThatIsCutWhileItIsInUseDamagesRows) {
  const Rows rows = some_rows(2000);
  // The pages that lead to all others get old places, in the middle of the file.
  const auto move_roots = [this] {
    for (uint64_t i = 0; i < 8; ++i) ASSERT_TRUE(try_put_all({{{0, 1, i}, "new"}}));
  };
  move_roots();
  ASSERT_TRUE(try_put_all(rows));
  move_roots();
  std::filesystem::resize_file(data_file(),
                               std::filesystem::file_size(data_file()) - 40 * kPageBytes);
  const size_t damaged = count_damaged(rows);
  EXPECT_GT(damaged, 0U);
  EXPECT_LT(damaged, rows.size());
  ASSERT_NO_FATAL_FAILURE(reopen());
  EXPECT_EQ(count_damaged(rows), damaged);
}

}  // namespace
}  // namespace quorate::storage
