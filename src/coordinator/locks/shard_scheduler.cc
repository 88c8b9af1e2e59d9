#include "quorate/coordinator/locks/shard_scheduler.h"

#include <bit>
#include <utility>

namespace quorate::coordinator {

ShardScheduler::ShardScheduler(runtime::Loop& loop, storage::ShardStore& store,
                               const object::ActorTable& actors)
    : loop_(loop), store_(store), keys_(store, actors) {
  store.pins().set_run_locked([this](uint16_t slot, runtime::Task task) {
    lock_table_.arrive([this, slot, task = std::move(task)]() mutable {
      lock_table_.acquire(slot, {}, [this, slot, task = std::move(task)]() mutable {
        task();
        lock_table_.release(slot);
        lock_table_.depart();
      });
    });
  });
}

bool ShardScheduler::ready_slowly(std::span<const object::Key> keys) const {
  for (const object::Key& key : keys) {
    if (!store_.shape().owns(key.slot) || lock_table_.closed(key)) return false;
    if (store_.needs_load(key)) return false;
  }
  return true;
}

void ShardScheduler::when_ready(const object::Key& key, Run run) {
  if (!lock_table_.closed(key)) return admitted(key, std::move(run));
  lock_table_.wait(key,
                   [this, key, run = std::move(run)]() mutable { admitted(key, std::move(run)); });
}

void ShardScheduler::admitted(const object::Key& key, Run run) {
  if (!store_.needs_load(key)) return run({});
  lock_table_.enter(key.slot);
  store_.load(key, [this, slot = key.slot, run = std::move(run)](runtime::Status status) mutable {
    run(std::move(status));
    lock_table_.leave(slot);
  });
}

void ShardScheduler::after_turn(runtime::Executor& receiver, runtime::Task task) {
  deferred_replies_.push_back({store_.journal().end_position(), &receiver, std::move(task)});
}

void ShardScheduler::after_turn_in(ReplicaSets sets, runtime::Task task) {
  if (sets == kAllReplicaSets || runtime::mutant(runtime::Mutant::reply_before_quorum)) {
    return after_turn(loop_, std::move(task));
  }
  queue({store_.journal().end_position(), sets, std::move(task)});
}

void ShardScheduler::queue(SetWaiter waiter) {
  const auto bit = static_cast<unsigned>(std::countr_zero(waiter.sets));
  set_waiters_.at(bit).push_back(std::move(waiter));
  awaited_sets_ |= ReplicaSets{1} << bit;
}

void ShardScheduler::release_set_waiters(unsigned bit) {
  const ReplicaSets set = ReplicaSets{1} << bit;
  const uint64_t position = std::min(journaled(), barrier_->pending_in(set));
  std::list<SetWaiter>& waiters = set_waiters_[bit];
  for (; !waiters.empty() && waiters.front().position <= position; waiters.pop_front()) {
    SetWaiter& first = waiters.front();
    first.sets &= ~set;
    if (first.sets == 0) {
      loop_.post(std::move(first.task));
    } else {
      queue(std::move(first));
    }
  }
  if (waiters.empty()) awaited_sets_ &= ~set;
}

void ShardScheduler::after_journal(runtime::Task task) {
  journal_waiters_.emplace_back(store_.journal().end_position(), std::move(task));
}

void ShardScheduler::when_synced(runtime::Task task) {
  sync_waiters_.emplace_back(store_.journal().end_position(), std::move(task));
  after_journal([this] {
    store_.journal().request_sync();
    loop_.post([this] { release_waiters(); });  // in case nothing needs to be synced
  });
}

runtime::Status ShardScheduler::end_turn() {
  const storage::Journal& journal = store_.journal();
  disk_waits_.write.begin(++turns_, journal.end_position() - journal.written_position());
  runtime::Status status = store_.end_turn();
  disk_waits_.write.end();
  // Replicate the changes only if their journal write has succeeded. If not, a later call sends
  // them.
  if (barrier_ != nullptr && status) barrier_->end_turn(store_.journal().written_position());
  if (!deferred_replies_.empty() || !journal_waiters_.empty() || awaited_sets_ != 0)
    release_waiters();
  note_awaited_sync();
  return status;
}

// Records in `disk_waits_` which fsync the replies wait for, so that another thread can detect a
// hanging disk. One call per pass of the event loop is enough, because the end of an fsync wakes
// the loop.
void ShardScheduler::note_awaited_sync() {
  if (!syncs_always_ && sync_waiters_.empty()) return disk_waits_.sync.end();
  const storage::Journal& journal = store_.journal();
  const uint64_t synced = journal.synced_position();
  if (synced >= journal.written_position()) return disk_waits_.sync.end();
  if (disk_waits_.sync.call() != synced + 1) {
    disk_waits_.sync.begin(synced + 1, journal.written_position() - synced);
  }
}

void ShardScheduler::release(Waiters& waiters, uint64_t position) {
  while (!waiters.empty() && waiters.front().first <= position) {
    runtime::Task task = std::move(waiters.front().second);
    waiters.pop_front();
    task();
  }
}

void ShardScheduler::release_waiters() {
  release(journal_waiters_, journaled());
  if (!sync_waiters_.empty()) release(sync_waiters_, store_.journal().synced_position());
  for (unsigned bit = 0; bit < kReplicaSetBits && awaited_sets_ >> bit != 0; ++bit) {
    if (!set_waiters_[bit].empty() && barrier_ != nullptr) release_set_waiters(bit);
  }
  const uint64_t position = releasable_position();
  while (!deferred_replies_.empty() && deferred_replies_.front().position <= position) {
    deferred_replies_.front().receiver->post(std::move(deferred_replies_.front().task));
    deferred_replies_.pop_front();
  }
}

}  // namespace quorate::coordinator
