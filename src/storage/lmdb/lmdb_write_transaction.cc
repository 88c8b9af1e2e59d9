#include "storage/lmdb/lmdb_write_transaction.h"

#include <cerrno>
#include <cstring>
#include <optional>
#include <string>
#include <utility>

#include "storage/lmdb/lmdb_keys.h"
#include "storage/lmdb/lmdb_tree.h"
#include "storage/lmdb/lmdb_values.h"

namespace quorate::storage {
namespace {

using runtime::Error;
using runtime::Result;
using runtime::Status;

constexpr unsigned kStepsMax = 4;  // this many cursor steps cost about as much as a search
constexpr size_t kNodeBytes = 10;  // LMDB's overhead per row: node header and page index entry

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
    return put_meta(LostRows::kRecord, wire::encode(LostRows::Record{*lost_after_}));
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

}  // namespace

Result<std::unique_ptr<RowStore::WriteTransaction>> begin_change(EnvironmentRef use) {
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

}  // namespace quorate::storage
