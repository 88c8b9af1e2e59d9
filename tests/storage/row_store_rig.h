// RowStoreRig: a row store in a temporary directory.
#pragma once

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <gtest/gtest.h>
#include <iterator>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "quorate/storage/lmdb/row_store.h"

namespace quorate::storage {

using Rows = std::map<RowKey, std::string>;

class RowStoreRig : public testing::Test {
 protected:
  void SetUp() override {
    std::string pattern = testing::TempDir() + "quorate_rows_XXXXXX";
    ASSERT_NE(::mkdtemp(pattern.data()), nullptr);
    options_.directory = pattern + "/rows";
    options_.map_bytes = 1ull << 30;
    root_ = pattern;
    open();
  }
  void TearDown() override {
    store_.reset();
    std::filesystem::remove_all(root_);
  }

  void open() {
    auto opened = RowStore::open(options_);
    ASSERT_TRUE(opened.has_value()) << opened.error().message;
    store_ = std::move(*opened);
  }
  void reopen() {
    store_.reset();
    open();
  }
  std::string data_file() const { return options_.directory + "/data.mdb"; }

  std::unique_ptr<RowStore::WriteTransaction> begin_write() {
    auto begun = store_->begin_write();
    EXPECT_TRUE(begun.has_value()) << begun.error().message;
    return std::move(*begun);
  }
  std::unique_ptr<RowStore::ReadTransaction> begin_read() {
    auto begun = store_->begin_read();
    EXPECT_TRUE(begun.has_value()) << begun.error().message;
    return std::move(*begun);
  }

  void put_all(const Rows& rows) {
    auto write = begin_write();
    for (const auto& [key, value] : rows) ASSERT_TRUE(write->put(key, value));
    ASSERT_TRUE(write->commit());
  }

  // What a reader finds, or "absent" / "damaged".
  std::string get(const RowKey& key) {
    auto read = begin_read();
    const auto row = read->get(key);
    if (!row) return "error: " + row.error().message;
    if (!row->has_value()) return "absent";
    EXPECT_EQ((*row)->key, key);
    return (*row)->damaged ? "damaged" : std::string((*row)->value);
  }

  static Rows collect(RowStore::ReadTransaction& read, const RowKey& from = {}) {
    Rows found;
    RowKey last;
    const auto status = read.scan(from, [&](const RowStore::Row& row) {
      EXPECT_TRUE(found.empty() || last < row.key) << "out of order";
      last = row.key;
      found.emplace(row.key, row.value);
      return true;
    });
    EXPECT_TRUE(status.has_value());
    return found;
  }
  Rows collect_all() { return collect(*begin_read()); }

  // Flips one bit of the place in the file where `text` stands. REQUIRES: the store is closed.
  void flip_bit_of(const std::string& text) const {
    std::fstream file(data_file(), std::ios::in | std::ios::out | std::ios::binary);
    std::string contents((std::istreambuf_iterator<char>(file)), std::istreambuf_iterator<char>());
    const size_t place = contents.find(text);
    ASSERT_NE(place, std::string::npos);
    ASSERT_EQ(contents.find(text, place + 1), std::string::npos);
    file.clear();
    file.seekp(static_cast<std::streamoff>(place));
    file.put(static_cast<char>(text[0] ^ 0x10));
  }

  RowStore::Options options_;
  std::string root_;
  std::unique_ptr<RowStore> store_;
};

}  // namespace quorate::storage
