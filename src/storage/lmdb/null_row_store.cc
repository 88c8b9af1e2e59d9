// This file implements the row store of a node without persistence.
#include "quorate/storage/lmdb/row_store.h"

namespace quorate::storage {
namespace {

class NullWrite final : public RowStore::WriteTransaction {
 public:
  runtime::Status put(const RowKey&, std::string_view) override { return {}; }
  runtime::Status erase(const RowKey&) override { return {}; }
  runtime::Result<uint64_t> erase_slot(uint16_t, uint16_t, uint64_t) override { return 0; }
  runtime::Status put_meta(std::string_view, std::string_view) override { return {}; }
  runtime::Status erase_meta(std::string_view) override { return {}; }
  uint64_t dirty_bytes() const override { return 0; }
  runtime::Status commit() override { return {}; }
};

class NullRead final : public RowStore::ReadTransaction {
 public:
  runtime::Result<std::optional<RowStore::Row>> get(const RowKey&) override { return std::nullopt; }
  runtime::Status scan(const RowKey&, const std::function<bool(const RowStore::Row&)>&) override {
    return {};
  }
  runtime::Result<std::optional<std::string>> get_meta(std::string_view) override {
    return std::nullopt;
  }
  runtime::Status scan_meta(
      std::string_view, const std::function<void(std::string_view, std::string_view)>&) override {
    return {};
  }
  runtime::Status refresh() override { return {}; }
};

class NullRowStore final : public RowStore {
 public:
  runtime::Result<std::unique_ptr<WriteTransaction>> begin_write() override {
    return std::make_unique<NullWrite>();
  }
  runtime::Result<std::unique_ptr<ReadTransaction>> begin_read() override {
    return std::make_unique<NullRead>();
  }
  Statistics statistics() const override { return {}; }
};

}  // namespace

std::unique_ptr<RowStore> RowStore::make_null() { return std::make_unique<NullRowStore>(); }

}  // namespace quorate::storage
