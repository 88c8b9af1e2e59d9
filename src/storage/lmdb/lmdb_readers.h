// LmdbReaders counts the read transactions that began before the last commit.
//
// LMDB reuses no page that was freed after such a reader began. So while one waits for the
// processor or the disk, each commit extends the file, which never shrinks. Thread: any.
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <utility>

namespace quorate::storage {

class LmdbReaders {
 public:
  // Returns the argument for remove().
  uint64_t add() {
    const std::lock_guard lock(mutex_);
    ++current_;
    return commits_;
  }
  void remove(uint64_t commits_at_begin) {
    const std::lock_guard lock(mutex_);
    if (commits_at_begin == commits_) {
      --current_;
    } else if (--old_ == 0) {
      old_ended_.notify_all();
    }
  }
  void note_commit() {
    const std::lock_guard lock(mutex_);
    ++commits_;
    old_ += std::exchange(current_, 0);
  }
  void await_old_readers(std::chrono::seconds timeout) {
    std::unique_lock lock(mutex_);
    old_ended_.wait_for(lock, timeout, [this] { return old_ == 0; });
  }

 private:
  std::mutex mutex_;
  std::condition_variable old_ended_;
  uint64_t commits_ = 0;
  unsigned current_ = 0, old_ = 0;
};

}  // namespace quorate::storage
