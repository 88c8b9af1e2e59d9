// MessageMemory is a pool of string buffers for replication messages.
//
// The message of a turn takes tens or hundreds of KiB and lives for one round trip. The allocator
// soon returns freed blocks of that size to the kernel, so each new one costs a page fault per
// page: a seventh of a shard's time under a pipelined load. The pool is LIFO, because the buffer
// that was returned last is most likely to be in the cache. Thread: one.
#pragma once

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

namespace quorate::coordinator {

class MessageMemory {
 public:
  static constexpr std::size_t kBytesMax = std::size_t{4} << 20;

  // Buffers beyond a total capacity of `bytes_max` are freed.
  explicit MessageMemory(std::size_t bytes_max = kBytesMax) : bytes_max_(bytes_max) {}
  void set_bytes_max(std::size_t bytes_max) { bytes_max_ = bytes_max; }

  // Returns an empty string, with the capacity of a pooled buffer if there is one.
  [[nodiscard]] std::string take() {
    if (kept_.empty()) return {};
    std::string taken = std::move(kept_.back());
    kept_.pop_back();
    bytes_ -= taken.capacity();
    return taken;
  }
  void give_back(std::string&& used) {
    if (bytes_ + used.capacity() > bytes_max_) return;
    bytes_ += used.capacity();
    used.clear();
    kept_.push_back(std::move(used));
  }
  // Copies a short message out of a much larger buffer, and returns that buffer to the pool. The
  // message may stay queued for an unresponsive replica, and the queue's limit counts only the
  // sizes of messages, not their capacities.
  void fit(std::string& message) {
    if (message.capacity() <= 2 * message.size() + kSlackBytes) return;
    std::string exact(message);
    message.swap(exact);
    give_back(std::move(exact));
  }
  [[nodiscard]] std::size_t bytes() const { return bytes_; }

 private:
  static constexpr std::size_t kSlackBytes = 4096;

  std::size_t bytes_max_;
  std::size_t bytes_ = 0;  // the total capacity of kept_
  std::vector<std::string> kept_;
};

}  // namespace quorate::coordinator
