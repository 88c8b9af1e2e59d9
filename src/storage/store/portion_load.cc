#include "quorate/storage/store/portion_load.h"

#include <memory>
#include <utility>

#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::storage {
namespace {

class PortionLoad : public std::enable_shared_from_this<PortionLoad> {
 public:
  PortionLoad(ShardStore& store, RowKey from, PortionLoaded done)
      : store_(store), from_(from), done_(std::move(done)) {}
  PortionLoad(const PortionLoad&) = delete;
  PortionLoad& operator=(const PortionLoad&) = delete;

  void start();

 private:
  void load_rows(const std::vector<ColdResult>& results, bool more);
  void note_unreadable(const RowKey& row);
  void load_if_cold(const ColdResult& row);
  void one_loaded(const runtime::Status& status);

  ShardStore& store_;
  const RowKey from_;
  PortionLoaded done_;
  Portion portion_;
  runtime::Status status_;
  size_t missing_ = 0;
};

void PortionLoad::start() {
  store_.pins().pin(from_.slot);
  store_.cold_reader().scan(
      from_, Portion::kRowsMax, Portion::kBytesMax, store_.core().loop(),
      [self = shared_from_this()](const std::vector<ColdResult>& results, bool more) {
        self->load_rows(results, more);
      });
}

void PortionLoad::load_rows(const std::vector<ColdResult>& results, bool more) {
  missing_ = 1;
  if (more) portion_.end = results.back().key.hash + 1;
  for (const ColdResult& row : results) {
    switch (row.kind) {
      case ColdResult::Kind::found:
        load_if_cold(row);
        break;
      case ColdResult::Kind::damaged:
        note_unreadable(row.key);
        break;
      case ColdResult::Kind::failed:
        status_ = std::unexpected(row.error);
        break;
      case ColdResult::Kind::absent:
        break;
    }
  }
  one_loaded({});
}

void PortionLoad::note_unreadable(const RowKey& row) {
  if (store_.damage().note_if_needed(row)) portion_.unreadable.push_back(row.hash);
}

void PortionLoad::load_if_cold(const ColdResult& row) {
  bool cold = false;
  const bool readable = visit_row(row.row, [&](const RowEntry& of) {
    const object::Key key{of.key, row.key.hash, row.key.slot, row.key.db};
    cold = cold || store_.needs_load(key);
  });
  if (!readable) {
    note_unreadable(row.key);
  } else if (cold) {
    ++missing_;
    store_.load(
        {{}, row.key.hash, row.key.slot, row.key.db},
        [self = shared_from_this()](const runtime::Status& status) { self->one_loaded(status); });
  }
}

void PortionLoad::one_loaded(const runtime::Status& status) {
  if (!status && status_) status_ = status;
  if (--missing_ != 0) return;
  if (status_) {
    done_(portion_);
  } else {
    done_(std::unexpected(status_.error()));
  }
  store_.pins().unpin(from_.slot);
}

}  // namespace

void load_portion(ShardStore& store, uint16_t slot, uint16_t db, uint64_t from,
                  PortionLoaded done) {
  if (!store.table().has_database(db) || store.table().counts(db, slot).cold == 0)
    return done(Portion{});
  std::make_shared<PortionLoad>(store, RowKey{slot, db, from}, std::move(done))->start();
}

}  // namespace quorate::storage
