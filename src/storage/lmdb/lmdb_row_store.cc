// This file implements RowStore on LMDB.
//
// A row's checksum detects a flipped bit in its key or value. LmdbTree verifies the pages before
// LMDB uses them, so that a flipped bit elsewhere cannot make a row appear absent.
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <map>
#include <mutex>
#include <string>
#include <sys/mman.h>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/runtime/disk_space.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/log.h"
#include "quorate/storage/lmdb/row_store.h"

#include "storage/lmdb/lmdb_environment.h"
#include "storage/lmdb/lmdb_keys.h"
#include "storage/lmdb/lmdb_tree.h"
#include "storage/lmdb/lmdb_values.h"
#include "storage/lmdb/lmdb_write_transaction.h"

namespace quorate::storage {
namespace {

using runtime::Error;
using runtime::Result;
using runtime::Status;

constexpr size_t kReadAheadBytes = 16u << 10;

class LmdbReadTransaction final : public RowStore::ReadTransaction {
 public:
  explicit LmdbReadTransaction(EnvironmentRef use)
      : use_(std::move(use)), environment_(*use_), commits_at_begin_(environment_.readers.add()) {}
  ~LmdbReadTransaction() override {
    if (transaction_ != nullptr) mdb_txn_abort(transaction_);
    environment_.readers.remove(commits_at_begin_);
  }

  // REQUIRES: it is the first call, and the only one if it fails.
  Status begin() {
    const int result = mdb_txn_begin(environment_.handle.get(), nullptr, MDB_RDONLY, &transaction_);
    if (result != 0) return environment_.failure(result, "begin a read transaction");
    return {};
  }

  Result<std::optional<RowStore::Row>> get(const RowKey& key) override {
    if (auto opened = open_tree(); !opened) return failed_get(key, opened.error());
    const LmdbTree::Place place = tree_.find(key);
    if (place.state != LmdbTree::State::whole) return damaged(key);
    const KeyBytes bytes = encode_key(key);
    MDB_val name = value_of(bytes);
    MDB_val value{};
    int result = 0;
    uint64_t changes = 0;
    do {
      changes = environment_.lost_pages.changes();
      result = mdb_get(transaction_, environment_.rows, &name, &value);
    } while (result == MDB_NOTFOUND && environment_.lost_pages.changes() != changes);
    if (result == MDB_NOTFOUND) {
      if (!hides_nothing(place, key)) return damaged(key);
      if (!environment_.lost_rows.contains(key)) return std::nullopt;
      return RowStore::Row{key, {}, true};
    }
    if (result == 0) return row_of(key, name, value);
    return failed_get(key, environment_.failure(result, "get a row").error());
  }

  Status scan(const RowKey& from, const std::function<bool(const RowStore::Row&)>& visit) override {
    if (auto opened = open_tree(); !opened) return opened;
    auto cursor = environment_.open_cursor(transaction_, environment_.rows);
    if (!cursor) return std::unexpected(cursor.error());
    for (RowKey at = from;;) {
      const LmdbTree::Place place = tree_.find(at);
      if (place.state != LmdbTree::State::whole || !hides_nothing(place, at)) {
        return visit(damaged(at)) ? environment_.damage("a page is lost or damaged") : Status();
      }
      const Result<bool> goes_on = scan_leaf(cursor->get(), place, at, visit);
      if (!goes_on) {
        environment_.lost_rows.suspect(at);
        cursor->reset();
        // LMDB rejects further reads in a transaction that has hit damage.
        if (auto renewed = refresh(); !renewed) return renewed;
        return std::unexpected(goes_on.error());
      }
      if (!*goes_on || place.leaf.rows.end == LmdbTree::kLastKey) return {};
      at = place.leaf.rows.end;
    }
  }

  Result<std::optional<std::string>> get_meta(std::string_view name) override {
    MDB_val key = value_of(name);
    MDB_val value{};
    const int result = mdb_get(transaction_, environment_.meta, &key, &value);
    if (result == MDB_NOTFOUND) return std::nullopt;
    if (result != 0) return environment_.failure(result, "get a meta record");
    const auto bytes = unseal(key, value);
    if (!bytes) return environment_.damage("a meta record has a wrong checksum");
    return std::string(*bytes);
  }

  Status scan_meta(std::string_view prefix,
                   const std::function<void(std::string_view, std::string_view)>& visit) override {
    auto cursor = environment_.open_cursor(transaction_, environment_.meta);
    if (!cursor) return std::unexpected(cursor.error());
    MDB_val key = value_of(prefix);
    MDB_val value{};
    auto step = prefix.empty() ? MDB_FIRST : MDB_SET_RANGE;
    for (;; step = MDB_NEXT) {
      const int result = mdb_cursor_get(cursor->get(), &key, &value, step);
      if (result == MDB_NOTFOUND) return {};
      if (result != 0) return environment_.failure(result, "scan meta records");
      if (!view_of(key).starts_with(prefix)) return {};
      const auto bytes = unseal(key, value);
      if (!bytes) return environment_.damage("a meta record has a wrong checksum");
      visit(view_of(key), *bytes);
    }
  }

  // Fails unless a scan and a lookup both find every meta record.
  Status verify_meta() {
    MDB_stat tree{};
    if (const int result = mdb_stat(transaction_, environment_.meta, &tree); result != 0) {
      return environment_.failure(result, "count the meta records");
    }
    size_t found = 0;
    Status scanned = scan_meta({}, [&](std::string_view name, std::string_view) {
      MDB_val key = value_of(name);
      MDB_val value{};
      if (mdb_get(transaction_, environment_.meta, &key, &value) == 0) ++found;
    });
    if (!scanned || found == tree.ms_entries) return scanned;
    return environment_.damage("a meta record is missing");
  }

  Status refresh() override {
    has_tree_ = false;
    mdb_txn_reset(transaction_);
    environment_.readers.remove(std::exchange(commits_at_begin_, environment_.readers.add()));
    const int result = mdb_txn_renew(transaction_);
    if (result != 0) return environment_.failure(result, "renew a read transaction");
    return {};
  }

 private:
  using Visit = std::function<bool(const RowStore::Row&)>;

  // LMDB rejects further reads in a transaction that has hit damage.
  Result<std::optional<RowStore::Row>> failed_get(const RowKey& key, const Error& error) {
    if (auto renewed = refresh(); !renewed) return std::unexpected(renewed.error());
    if (error.errno_value != kDamaged) return std::unexpected(error);
    return damaged(key);
  }

  Status open_tree() {
    if (has_tree_) return {};
    Status opened = tree_.open(transaction_);
    has_tree_ = opened.has_value();
    return opened;
  }

  // Whether the leaf has all rows at and next to the key, under their right keys.
  bool hides_nothing(const LmdbTree::Place& place, const RowKey& key) const {
    return tree_.is_right_leaf(place, key) && !tree_.has_flipped_key(place, key);
  }

  RowStore::Row damaged(const RowKey& key) const {
    environment_.lost_rows.suspect(key);
    return {key, {}, true};
  }

  // The cursor never steps beyond the leaf, because the next one is not verified. Returns false if
  // the visitor stops the scan.
  Result<bool> scan_leaf(MDB_cursor* cursor, const LmdbTree::Place& place, RowKey at,
                         const Visit& visit) {
    const uint64_t changes = environment_.lost_pages.changes();
    const KeyBytes bytes = encode_key(at);
    MDB_val key = value_of(bytes);
    MDB_val value{};
    bool has_more = at <= place.last;
    for (auto step = MDB_SET_RANGE; has_more; step = MDB_NEXT) {
      const int result = mdb_cursor_get(cursor, &key, &value, step);
      if (result == MDB_NOTFOUND && environment_.lost_pages.changes() == changes) break;
      if (result == MDB_NOTFOUND) return environment_.damage("a page is lost");
      if (result != 0) return environment_.failure(result, "scan rows");
      if (key.mv_size != kKeyBytes) return environment_.damage("a row key has a wrong size");
      const RowKey found = decode_key(key.mv_data);
      if (!visit_lost(at, found, visit) || !visit(row_of(found, key, value))) return false;
      has_more = found < place.last;
      at = has_more || found != LmdbTree::kLastKey ? key_after(found) : found;
    }
    return at >= place.leaf.rows.end || visit_lost(at, place.leaf.rows.end, visit);
  }

  // Reports the lost rows between two existing rows as one damaged row. Returns false if the
  // visitor stops the scan.
  bool visit_lost(const RowKey& from, const RowKey& until,
                  const std::function<bool(const RowStore::Row&)>& visit) const {
    const auto lost = environment_.lost_rows.first(from, until);
    return !lost || visit({*lost, {}, true});
  }

  // The mapping has no read-ahead, so each page of a large value would need its own disk read.
  void read_ahead(const MDB_val& value) const {
    const size_t offset = reinterpret_cast<uintptr_t>(value.mv_data) % environment_.page_bytes;
    ::madvise(static_cast<char*>(value.mv_data) - offset, offset + value.mv_size, MADV_WILLNEED);
  }

  RowStore::Row row_of(const RowKey& key, const MDB_val& name, const MDB_val& value) const {
    if (!tree_.contains(view_of(value))) return damaged(key);
    if (value.mv_size > kReadAheadBytes) read_ahead(value);
    const auto bytes = unseal(name, value);
    if (!bytes) environment_.lost_rows.suspect(key);
    return {key, bytes.value_or(std::string_view()), !bytes.has_value()};
  }

  const EnvironmentRef use_;
  LmdbEnvironment& environment_;
  uint64_t commits_at_begin_;
  MDB_txn* transaction_ = nullptr;
  LmdbTree tree_{environment_};
  bool has_tree_ = false;  // of the present snapshot
};

Result<std::unique_ptr<LmdbReadTransaction>> begin_reading(EnvironmentRef use) {
  auto reading = std::make_unique<LmdbReadTransaction>(std::move(use));
  if (auto begun = reading->begin(); !begun) return std::unexpected(begun.error());
  return reading;
}

Status record_lost_ranges(const EnvironmentRef& use, const LostRows::Ranges& ranges) {
  use->lost_rows.set(ranges);
  auto writing = begin_change(use);
  if (!writing) return std::unexpected(writing.error());
  if (auto put = (*writing)->put_meta(LostRows::kRecord, wire::encode(LostRows::Record{ranges}));
      !put) {
    return put;
  }
  return (*writing)->commit();
}

// Replaces the lost pages that were found. Otherwise no row near them could be written.
Status repair_lost_pages(const EnvironmentRef& use) {
  LmdbEnvironment& environment = *use;
  const std::set<RowKey> suspects = environment.lost_rows.take_suspects();
  if (suspects.empty() || environment.writing) return {};
  environment.lost_pages.restore();  // they may be readable again
  LmdbTree tree(environment);
  if (auto extended = environment.extend_to_last_page(); !extended) return extended;
  if (auto opened = tree.open(); !opened) return opened;
  std::map<uint64_t, LmdbTree::Leaf> lost;
  LostRows::Ranges ranges = environment.lost_rows.ranges();
  for (const RowKey& key : suspects) {
    if (auto repaired = tree.repair_value(key); !repaired) return repaired;
    for (const LmdbTree::Leaf& leaf : tree.lost_leaves(key)) {
      if (lost.emplace(leaf.page, leaf).second) ranges = LostRows::with(ranges, leaf.rows);
    }
  }
  if (lost.empty()) return {};
  runtime::log_event(
      runtime::EventKind::damage, runtime::Severity::critical,
      fmt::format(
          "{} pages of the row store in {} are unreadable or damaged, and may have lost keys",
          lost.size(), environment.directory));
  // Record the lost ranges first. Otherwise their rows would appear absent after a crash.
  if (auto recorded = record_lost_ranges(use, ranges); !recorded) return recorded;
  for (const auto& [page, leaf] : lost) {
    if (auto replaced = tree.replace(leaf); !replaced) return replaced;
  }
  return {};
}

Status load_lost(const EnvironmentRef& use) {
  const auto reading = begin_reading(use);
  if (!reading) return std::unexpected(reading.error());
  if (auto verified = (*reading)->verify_meta(); !verified) return verified;
  const auto record = (*reading)->get_meta(LostRows::kRecord);
  if (!record) return std::unexpected(record.error());
  auto lost = wire::decode<LostRows::Record>(record->value_or(""));
  if (!lost) return use->damage("the list of lost rows is malformed");
  use->lost_rows.set(std::move(lost->elements));
  return {};
}

// After a failed write of its meta pages, LMDB rejects every call until it is reopened. Reopening
// must wait for running transactions: two environments on one file would consider each other's
// readers dead, and overwrite the pages that they are reading.
class LmdbRowStore final : public RowStore {
 public:
  explicit LmdbRowStore(Options options) : options_(std::move(options)) {}

  Status open() {
    auto opened = std::make_shared<LmdbEnvironment>();
    if (auto status = opened->open(options_); !status) return status;
    if (auto loaded = load_lost(opened); !loaded) return loaded;
    environment_ = std::move(opened);
    return {};
  }

  Result<std::unique_ptr<WriteTransaction>> begin_write() override {
    const auto environment = use();
    if (!environment) return std::unexpected(environment.error());
    if (auto repaired = repair_lost_pages(*environment); !repaired)
      return std::unexpected(repaired.error());
    if (is_space_scarce()) (*environment)->readers.await_old_readers(kOldReadersTimeout);
    return begin_change(*environment);
  }

  Result<std::unique_ptr<ReadTransaction>> begin_read() override {
    auto environment = use();
    if (!environment) return std::unexpected(environment.error());
    return begin_reading(*std::move(environment));
  }

  Statistics statistics() const override {
    const std::lock_guard lock(mutex_);
    if (environment_ == nullptr) return {};
    Statistics statistics = environment_->statistics();
    if (const auto disk = runtime::disk_space(options_.directory))
      statistics.free_bytes = disk->free;
    return statistics;
  }

 private:
  static constexpr std::chrono::seconds kReopenTimeout{1}, kOldReadersTimeout{5};

  bool is_space_scarce() const {
    if (options_.scarce_bytes == 0) return false;
    const auto disk = runtime::disk_space(options_.directory);
    return disk && disk->free < options_.scarce_bytes;
  }

  Result<EnvironmentRef> use() {
    std::unique_lock lock(mutex_);
    if (environment_ != nullptr && environment_->broken) {
      const auto unused = [this] { return uses_ == 0; };
      if (!ended_.wait_for(lock, kReopenTimeout, unused)) {
        return environment_->failure(EAGAIN, "reopen the row store");
      }
      if (environment_ != nullptr && environment_->broken) environment_.reset();
    }
    if (environment_ == nullptr) {
      if (auto opened = open(); !opened) return std::unexpected(opened.error());
      spdlog::info("The row store in {} was reopened", options_.directory);
    }
    ++uses_;
    return EnvironmentRef(environment_.get(), [this](LmdbEnvironment*) {
      const std::lock_guard ending(mutex_);
      if (--uses_ == 0) ended_.notify_all();
    });
  }

  const Options options_;
  mutable std::mutex mutex_;
  std::condition_variable ended_;
  unsigned uses_ = 0;
  std::shared_ptr<LmdbEnvironment> environment_;  // null while reopening has not succeeded
};

}  // namespace

Result<std::unique_ptr<RowStore>> RowStore::open(const Options& options) {
  auto store = std::make_unique<LmdbRowStore>(options);
  if (auto opened = store->open(); !opened) return std::unexpected(opened.error());
  return store;
}

}  // namespace quorate::storage
