// StorageThreads owns the worker threads that the stores of all shards share: for journal syncs,
// checkpoints, reads of cold keys and compression.
//
// Thread: the control thread. Any thread may post to the workers.
#pragma once

#include <atomic>
#include <memory>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/runtime/loop.h"
#include "quorate/storage/compression/compressor.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::server {

class StorageThreads {
 public:
  // REQUIRES: `rows` outlives this.
  runtime::Status start(storage::RowStore& rows, unsigned cold_read_threads);
  // From now on, checkpoints are written with normal priority.
  void hurry_checkpoints() { are_checkpoints_urgent_ = true; }
  // Joins all threads. The cold reader and the compressor still exist afterwards.
  void stop();

  // REQUIRES, of these: start() has succeeded.
  runtime::Executor& sync_thread() { return *sync_thread_; }
  runtime::Executor& checkpoint_thread() { return *checkpoint_thread_; }
  storage::ColdReader& cold_reader() { return *cold_reader_; }
  storage::Compressor& compressor() { return *compressor_; }

 private:
  std::atomic<bool> are_checkpoints_urgent_{false};
  std::unique_ptr<storage::ColdReader> cold_reader_;
  std::unique_ptr<runtime::Executor> sync_thread_, checkpoint_thread_, compress_thread_;
  std::unique_ptr<storage::Compressor> compressor_;
  std::vector<std::unique_ptr<runtime::Executor>> cold_pool_;
};

}  // namespace quorate::server
