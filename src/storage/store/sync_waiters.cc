#include "quorate/storage/store/sync_waiters.h"

#include "quorate/runtime/log.h"
#include "quorate/storage/store/recovery/commit_records.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::storage {

SyncWaiters::SyncWaiters(ShardStore& store) : store_(store), journal_(store.journal()) {
  journal_.on_synced([this] { notify(); });
  journal_.on_failed([this] { handle_failed_sync(); });
}

void SyncWaiters::when_synced(uint64_t position, std::function<void()> done) {
  waiters_.emplace_back(position, std::move(done));
  if (sync_failed_ || journal_.synced_position() >= position) {
    store_.core().loop().post([this] { notify(); });
  } else {
    journal_.request_sync();
  }
}

void SyncWaiters::notify() {
  const uint64_t position = journal_.synced_position();
  store_.commit_records().on_synced();
  std::vector<std::function<void()>> due;
  std::erase_if(waiters_, [&](auto& waiter) {
    if (!sync_failed_ && waiter.first > position) return false;
    due.push_back(std::move(waiter.second));
    return true;
  });
  for (auto& done : due) done();
  if (!waiters_.empty()) journal_.request_sync();
  if (on_synced_) on_synced_();
}

// Linux discards the pages that a failed fdatasync could not write. No write is accepted until a
// checkpoint has saved all that is in memory, and that checkpoint cannot wait for the journal.
void SyncWaiters::handle_failed_sync() {
  if (sync_failed_) return;
  spdlog::error("Journal of shard {} could not be synced; taking a checkpoint instead",
                store_.shape().shard);
  sync_failed_ = true;
  notify();
  store_.checkpoint([this] {
    sync_failed_ = false;
    if (auto status = journal_.restart(journal_.written_position()); !status) {
      spdlog::error("Journal of shard {} cannot be restarted: {}", store_.shape().shard,
                    status.error().message);
    }
  });
}

}  // namespace quorate::storage
