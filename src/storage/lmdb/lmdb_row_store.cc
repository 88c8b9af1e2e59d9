// This file implements RowStore on LMDB.
//
// A row's checksum detects a flipped bit in its key or value. LmdbTree verifies the pages before
// LMDB uses them, so that a flipped bit elsewhere cannot make a row appear absent.
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <cstring>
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

namespace quorate::storage {
namespace {

using runtime::Error;
using runtime::Result;
using runtime::Status;

constexpr size_t kReadAheadBytes = 16u << 10;
constexpr unsigned kStepsMax = 4;  // this many cursor steps cost about as much as a search
constexpr size_t kNodeBytes = 10;  // LMDB's overhead per row: node header and page index entry

// Keeps the environment from being reopened while a transaction uses it.
using EnvironmentRef = std::shared_ptr<LmdbEnvironment>;

class LmdbWriteTransaction final : public RowStore::WriteTransaction {
 public:
  // REQUIRES: environment.writing was set by the caller; it is cleared here.
  LmdbWriteTransaction(EnvironmentRef use, MDB_txn* transaction, LmdbCursor cursor,
                       const LmdbTree& tree)
      : use_(std::move(use)),
        environment_(*use_),
        transaction_(transaction),
        cursor_(std::move(cursor)),
        tree_(tree),
        changes_(environment_.lost_pages.changes()) {}

  ~LmdbWriteTransaction() override {
    if (transaction_ != nullptr) abort();
  }

  Status put(const RowKey& key, std::string_view value) override {
    const KeyBytes bytes = encode_key(key);
    const size_t sealed_bytes = kChecksumBytes + value.size();
    const bool on_leaf = sealed_bytes <= environment_.page_bytes / 2;
    const auto before = seek(bytes);
    if (!before) return std::unexpected(before.error());
    if (*before != sealed_bytes || !on_leaf) new_bytes_ += kNodeBytes + kKeyBytes + sealed_bytes;
    return before->has_value() && on_leaf ? replace_current(bytes, value) : insert(bytes, value);
  }

  Status erase(const RowKey& key) override {
    const auto before = seek(encode_key(key));
    if (!before) return std::unexpected(before.error());
    if (!before->has_value()) return {};
    return erase_current();
  }

  Result<uint64_t> erase_slot(uint16_t slot, uint16_t db, uint64_t rows_max) override {
    const KeyBytes from = encode_key({slot, db, 0});
    auto before = seek(from);
    if (!before) return std::unexpected(before.error());
    uint64_t erased = 0;
    int result = 0;
    if (auto forgotten = forget_lost(slot, db); !forgotten) {
      return std::unexpected(forgotten.error());
    }
    MDB_val key{};
    MDB_val value{};
    for (auto step = MDB_GET_CURRENT; erased < rows_max && !at_end_; step = MDB_NEXT, ++erased) {
      result = outcome(mdb_cursor_get(cursor_.get(), &key, &value, step));
      if (result == MDB_NOTFOUND) break;
      if (result != 0) return fail_permanently(result, "scan rows");
      if (key.mv_size != kKeyBytes) return fail_permanently(MDB_CORRUPTED, "scan rows");
      if (std::memcmp(key.mv_data, from.data(), kPrefixBytes) != 0) break;
      at_ = decode_key(key.mv_data);
      if (auto touched = count_touched(value); !touched) return std::unexpected(touched.error());
      if (auto done = erase_current(); !done) return std::unexpected(done.error());
    }
    return erased;
  }

  Status put_meta(std::string_view name, std::string_view value) override {
    if (failed_) return std::unexpected(*failed_);
    MDB_val key = value_of(name);
    MDB_val data{kChecksumBytes + value.size(), nullptr};
    const int result = outcome(mdb_put(transaction_, environment_.meta, &key, &data, MDB_RESERVE));
    if (result != 0) return fail_permanently(result, "put a meta record");
    seal_into(data.mv_data, key, value);
    new_bytes_ += kNodeBytes + name.size() + data.mv_size;
    return {};
  }

  Status erase_meta(std::string_view name) override {
    if (failed_) return std::unexpected(*failed_);
    MDB_val key = value_of(name);
    const int result = outcome(mdb_del(transaction_, environment_.meta, &key, nullptr));
    if (result != 0 && result != MDB_NOTFOUND) {
      return fail_permanently(result, "erase a meta record");
    }
    return {};
  }

  uint64_t dirty_bytes() const override {
    return touched_pages_ * environment_.page_bytes + new_bytes_;
  }

  Status commit() override {
    if (failed_) {
      if (transaction_ != nullptr) abort();
      return std::unexpected(*failed_);
    }
    cursor_.reset();
    int result = mdb_txn_commit(std::exchange(transaction_, nullptr));
    if (result == EIO) result = environment_.reason_of_failed_write();
    environment_.lost_pages.restore();  // the commit may have overwritten lost pages
    environment_.writing.store(false, std::memory_order_release);
    failed_ = Error{EINVAL, "the transaction in " + environment_.directory + " has ended"};
    if (result != 0) {
      environment_.note_failed_commit();
      return environment_.failure(result, "commit");
    }
    environment_.readers.note_commit();
    if (lost_after_) environment_.lost_rows.set(*std::move(lost_after_));
    return {};
  }

 private:
  // Erasing a slot's rows also clears its lost ranges.
  Status forget_lost(uint16_t slot, uint16_t db) {
    if (!environment_.lost_rows.any()) return {};
    const LostRows::Ranges before = lost_after_ ? *lost_after_ : environment_.lost_rows.ranges();
    LostRows::Ranges after = LostRows::without(before, slot, db);
    if (after == before) return {};
    lost_after_ = std::move(after);
    return put_meta(LostRows::kRecord, LostRows::encode(*lost_after_));
  }

  // MDB_CURRENT saves LMDB a second search of the page. It cannot be combined with MDB_RESERVE
  // here, so the value is assembled in scratch_.
  Status replace_current(const KeyBytes& key, std::string_view value) {
    MDB_val name = value_of(key);
    scratch_.resize(kChecksumBytes + value.size());
    seal_into(scratch_.data(), name, value);
    MDB_val data = value_of(scratch_);
    const int result = outcome(mdb_cursor_put(cursor_.get(), &name, &data, MDB_CURRENT));
    if (result != 0) return fail_permanently(result, "put a row");
    return {};
  }

  Status insert(const KeyBytes& key, std::string_view value) {
    MDB_val name = value_of(key);
    MDB_val data{kChecksumBytes + value.size(), nullptr};
    const int result = outcome(mdb_cursor_put(cursor_.get(), &name, &data, MDB_RESERVE));
    if (result != 0) return fail_permanently(result, "put a row");
    seal_into(data.mv_data, name, value);
    return {};
  }

  // Moves the cursor to the first row at or after the key, and counts its page as dirty. Returns
  // the size of the row's value if the key matches exactly.
  Result<std::optional<size_t>> seek(const KeyBytes& bytes) {
    if (failed_) return std::unexpected(*failed_);
    at_ = decode_key(bytes.data());
    if (!verify_leaf()) return fail_permanently(MDB_CORRUPTED, "find a row");
    MDB_val key{};
    MDB_val value{};
    const int result = outcome(step_to(bytes, key, value));
    at_end_ = result == MDB_NOTFOUND;
    placed_ = result == 0;
    if (at_end_) return std::nullopt;
    if (result != 0) return fail_permanently(result, "find a row");
    if (auto touched = count_touched(value); !touched) return std::unexpected(touched.error());
    if (key.mv_size != kKeyBytes || std::memcmp(key.mv_data, bytes.data(), kKeyBytes) != 0) {
      return std::nullopt;
    }
    return value.mv_size;
  }

  // LMDB would copy a damaged leaf, and a split or a merge would then hide the damage.
  bool verify_leaf() {
    const LostRows::Range& rows = place_.leaf.rows;
    if (place_.state != LmdbTree::State::whole || at_ < rows.begin || at_ >= rows.end) {
      place_ = tree_.find(at_);
      erasures_in_leaf_ = 0;
      has_whole_neighbours_ = false;
    }
    return place_.state == LmdbTree::State::whole && tree_.is_right_leaf(place_, at_);
  }

  // LMDB merges a leaf that is nearly empty with a neighbour, which is not worth reading otherwise.
  bool verify_neighbours() {
    const bool stays_full =
        erasures_in_leaf_++ == 0 && place_.last != at_ && tree_.is_half_full(place_);
    if (stays_full || has_whole_neighbours_) return true;
    has_whole_neighbours_ = tree_.has_whole_neighbours(place_);
    return has_whole_neighbours_;
  }

  // A checkpoint writes rows in order and usually rewrites most of them, so the wanted row is often
  // only a few steps ahead of the cursor.
  int step_to(const KeyBytes& bytes, MDB_val& key, MDB_val& value) {
    for (unsigned steps = 0; placed_ && steps < kStepsMax; ++steps) {
      const int result = mdb_cursor_get(cursor_.get(), &key, &value, MDB_NEXT);
      if (result != 0 || key.mv_size != kKeyBytes) break;
      const int order = std::memcmp(key.mv_data, bytes.data(), kKeyBytes);
      if (order == 0) return 0;
      if (order > 0) break;
    }
    key = value_of(bytes);
    return mdb_cursor_get(cursor_.get(), &key, &value, MDB_SET_RANGE);
  }

  // A value inside the mapping is on a page that this transaction has not yet modified, so LMDB is
  // about to copy that page. Each row may thus dirty a whole page, which dirty_bytes() must count.
  Status count_touched(const MDB_val& value) {
    if (!environment_.maps(value.mv_data)) return {};
    const auto page = reinterpret_cast<uintptr_t>(value.mv_data) / environment_.page_bytes;
    if (page == last_touched_) return {};
    last_touched_ = page;
    ++touched_pages_;
    // A large value has overflow pages, and LMDB frees as many as the first one states. Touch that
    // page now to find out whether it is readable.
    static_cast<void>(*static_cast<const volatile char*>(value.mv_data));
    if (outcome(0) != 0) return fail_permanently(EIO, "read a row");
    return {};
  }

  Status erase_current() {
    placed_ = false;
    if (!verify_leaf() || !verify_neighbours())
      return fail_permanently(MDB_CORRUPTED, "erase a row");
    const int result = outcome(mdb_cursor_del(cursor_.get(), 0));
    if (result != 0) return fail_permanently(result, "erase a row");
    return {};
  }

  // Returns EIO if a page was lost during this transaction, because LMDB's state is then unknown.
  int outcome(int result) const {
    return environment_.lost_pages.changes() == changes_ ? result : EIO;
  }

  // A transaction that failed once cannot be committed; every later call repeats the first reason.
  std::unexpected<Error> fail_permanently(int result, const char* what) {
    auto failure = environment_.failure(result, what);
    failed_ = failure.error();
    if (failed_->errno_value == EIO || failed_->errno_value == kDamaged)
      environment_.lost_rows.suspect(at_);
    return failure;
  }

  void abort() {
    cursor_.reset();
    mdb_txn_abort(std::exchange(transaction_, nullptr));
    environment_.writing.store(false, std::memory_order_release);
  }

  const EnvironmentRef use_;
  LmdbEnvironment& environment_;
  MDB_txn* transaction_;
  LmdbCursor cursor_;
  const LmdbTree tree_;    // as the transaction began
  LmdbTree::Place place_;  // the leaf that was verified last
  unsigned erasures_in_leaf_ = 0;
  bool has_whole_neighbours_ = false;
  const uint64_t changes_;                      // LostPages::changes() at the start
  std::string scratch_;                         // the value being written
  RowKey at_;                                   // the key of the last call
  std::optional<LostRows::Ranges> lost_after_;  // the lost ranges after the commit, if changed
  bool placed_ = false;  // the cursor is on a row, and nothing was erased since the seek
  bool at_end_ = false;
  uintptr_t last_touched_ = 0;
  uint64_t touched_pages_ = 0;
  uint64_t new_bytes_ = 0;
  std::optional<Error> failed_;
};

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

Result<std::unique_ptr<LmdbWriteTransaction>> begin_change(EnvironmentRef use) {
  LmdbEnvironment& environment = *use;
  // LMDB would wait for the other writer, and deadlock if that is the same thread.
  if (environment.writing.exchange(true, std::memory_order_acquire)) {
    return environment.failure(EBUSY, "begin a second write transaction");
  }
  environment.lost_pages.restore();
  MDB_txn* transaction = nullptr;
  const int result = mdb_txn_begin(environment.handle.get(), nullptr, 0, &transaction);
  if (result != 0) {
    environment.writing.store(false, std::memory_order_release);
    return environment.failure(result, "begin a write transaction");
  }
  LmdbTree tree(environment);
  const Status opened = tree.open(transaction);
  auto cursor = opened ? environment.open_cursor(transaction, environment.rows)
                       : std::unexpected(opened.error());
  if (!cursor) {
    mdb_txn_abort(transaction);
    environment.writing.store(false, std::memory_order_release);
    return std::unexpected(cursor.error());
  }
  return std::make_unique<LmdbWriteTransaction>(std::move(use), transaction, std::move(*cursor),
                                                tree);
}

Result<std::unique_ptr<LmdbReadTransaction>> begin_reading(EnvironmentRef use) {
  auto reading = std::make_unique<LmdbReadTransaction>(std::move(use));
  if (auto begun = reading->begin(); !begun) return std::unexpected(begun.error());
  return reading;
}

Status record_lost_ranges(const EnvironmentRef& use, const LostRows::Ranges& ranges) {
  use->lost_rows.set(ranges);
  auto writing = begin_change(use);
  if (!writing) return std::unexpected(writing.error());
  if (auto put = (*writing)->put_meta(LostRows::kRecord, LostRows::encode(ranges)); !put) {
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
  auto lost = LostRows::decode(record->value_or(""));
  if (!lost) return use->damage("the list of lost rows is malformed");
  use->lost_rows.set(*std::move(lost));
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
