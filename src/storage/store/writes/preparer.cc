#include "quorate/storage/store/writes/preparer.h"

#include <deque>
#include <string>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/value/stored_object.h"

#include "storage/store/writes/undo_log.h"

namespace quorate::storage {

// The undo log of a speculation, and the changes that it has not published yet.
class Preparer::Speculation final : public PrepareObserver {
 public:
  explicit Speculation(ShardStore& store)
      : log_(store.log()), undo_(store.core(), *this, UndoLog::Kind::speculation) {}

  UndoLog& undo_log() { return undo_; }
  void begin() { mark_ = log_.mark(); }
  void keep() {
    undo_.forget();
    for (const object::OwnedChange& of : changes_) log_.feed().changed(of.change);
    changes_.clear();
  }
  void undo() {
    log_.take_back(mark_);
    undo_.roll_back();
    changes_.clear();
  }

 private:
  void changed(const object::Change& change) override { changes_.emplace_back(change); }
  void used(const object::Key& /*key*/) override {}
  void rolled_back(const object::Key& /*key*/, OwnedEntry /*entry*/) override {}
  void restored(const object::Key& key) override { log_.feed().undone(key); }

  ChangeLog& log_;
  UndoLog undo_;
  std::deque<object::OwnedChange> changes_;
  uint64_t mark_ = 0;
};

Preparer::Preparer(ShardStore& store) : store_(store), core_(store.core()) {}

Preparer::~Preparer() = default;

void Preparer::begin(PrepareObserver& observer) {
  QUORATE_ASSERT(!is_tentative());
  undo_ = std::make_unique<UndoLog>(core_, observer, UndoLog::Kind::prepare);
  core_.set_undo_log(undo_.get());
  store_.log().suspend(true);
  store_.log().feed().divert_changes(&observer);
}

void Preparer::use(const object::Key& key) {
  QUORATE_ASSERT(is_tentative());
  UndoLog& undo = is_preparing() ? *undo_ : speculation_->undo_log();
  undo.use(key);
}

void Preparer::lend(const object::Key& key, OwnedEntry entry, const object::CausalContext& dots) {
  QUORATE_ASSERT(is_preparing());
  Entry* before = core_.find(key);
  if (entry == nullptr) {
    QUORATE_ASSERT(before != nullptr && before->collection() != nullptr);
    const Collection& elements = *before->collection();
    std::string bytes(elements.encoded_bytes(), '\0');
    elements.encode(bytes.data());
    entry.reset(Entry::make(key.name, before->state(), core_.unpack(bytes)));
  } else if (before == nullptr) {
    before = core_.exchange(key, nullptr, Entry::make(key.name, EntryState{Form::tombstone}));
  }
  const bool visible = is_visible(entry.get());
  core_.count_change(key, before, visible, visible ? entry->expiry_ms() : 0);
  Entry* const lent = core_.exchange(key, before, entry.release());
  core_.clocks().join(key.slot, dots);
  core_.counters().mark_dirty(core_.counts(key), lent);
}

void Preparer::end() {
  QUORATE_ASSERT(is_preparing());
  const std::unique_ptr<UndoLog> undo = std::move(undo_);
  core_.set_undo_log(nullptr);
  store_.log().suspend(false);
  undo->roll_back();
  store_.log().feed().divert_changes(nullptr);
}

// A change that is here already is still published, and gets a record that responses wait for,
// because the node that applied it first may have failed before the other replicas had it.
runtime::Status Preparer::commit(const object::Change& change) {
  if (core_.clocks().covers(change.slot, change.dot)) {
    object::CausalContext dots;
    dots.add(change.dot);
    store_.log().append_clock(change.slot, dots);
  } else if (auto applied = store_.merger().apply(change); !applied) {
    return applied;
  }
  core_.clocks().close_gap(change.slot);
  store_.log().feed().changed(change);
  return {};
}

void Preparer::begin_speculation() {
  QUORATE_ASSERT(!is_tentative());
  // Emptying a log takes time in proportion to its capacity, so a large one is not reused.
  constexpr size_t kReusedCapacityMax = 512;
  if (speculation_ == nullptr || speculation_->undo_log().capacity() > kReusedCapacityMax) {
    speculation_ = std::make_unique<Speculation>(store_);
  }
  speculation_->begin();
  core_.set_undo_log(&speculation_->undo_log());
  StoreFeed& feed = store_.log().feed();
  if (feed.wants_changes()) feed.divert_changes(speculation_.get());
}

void Preparer::keep_speculation() {
  stop_speculating();
  speculation_->keep();
}

void Preparer::undo_speculation() {
  stop_speculating();
  speculation_->undo();
}

void Preparer::stop_speculating() {
  QUORATE_ASSERT(is_tentative() && !is_preparing());
  core_.set_undo_log(nullptr);
  store_.log().feed().divert_changes(nullptr);
}

}  // namespace quorate::storage
