#include "server/storage_threads.h"

#include <string>
#include <utility>

#include "quorate/runtime/process.h"
#include "quorate/runtime/uv_loop.h"

namespace quorate::server {
namespace {

// Runs tasks in order, in the background until they become urgent. A thread may not raise its
// priority again, so the first one then passes them on to a second.
class CheckpointThread final : public runtime::Executor {
 public:
  explicit CheckpointThread(const std::atomic<bool>& is_urgent) : is_urgent_(is_urgent) {}

  void post(runtime::Task task) override {
    background_->post([this, task = std::move(task)]() mutable {
      if (is_urgent_) return urgent_->post(std::move(task));
      task();
    });
  }

 private:
  const std::atomic<bool>& is_urgent_;
  std::unique_ptr<Executor> urgent_ = runtime::make_worker_thread("last-checkpoint");
  std::unique_ptr<Executor> background_ =
      runtime::make_worker_thread("checkpoint", runtime::Priority::background);
};

}  // namespace

runtime::Status StorageThreads::start(storage::RowStore& rows, unsigned cold_read_threads) {
  sync_thread_ = runtime::make_worker_thread("journal-sync");
  checkpoint_thread_ = std::make_unique<CheckpointThread>(are_checkpoints_urgent_);
  std::vector<runtime::Executor*> pool;
  // Clients and replication wait for these threads, so they must not starve on a busy machine.
  for (unsigned i = 0; i < cold_read_threads; ++i) {
    cold_pool_.push_back(runtime::make_worker_thread("cold-read-" + std::to_string(i)));
    pool.push_back(cold_pool_.back().get());
  }
  cold_reader_ = std::make_unique<storage::ColdReader>(rows, pool, &runtime::sleep_us);
  // The writers of a full cache and a catch-up wait for this one.
  compress_thread_ = runtime::make_worker_thread("compress");
  auto compressor = storage::Compressor::open(rows, *compress_thread_, *checkpoint_thread_);
  if (!compressor) return std::unexpected(compressor.error());
  compressor_ = std::move(*compressor);
  return {};
}

void StorageThreads::stop() {
  cold_pool_.clear();
  if (compressor_ != nullptr) compressor_->stop();
  compress_thread_.reset();
  checkpoint_thread_.reset();
  sync_thread_.reset();
}

}  // namespace quorate::server
