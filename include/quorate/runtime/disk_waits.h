// DiskWaits tells another thread which calls to the disk a shard's replies are waiting for. That
// thread can thus tell a disk that hangs from a shard that is busy, without a clock in the shard.
//
// Thread: the shard's changes it, and any may read it.
#pragma once

#include <atomic>
#include <cstdint>

namespace quorate::runtime {

struct DiskWaits {
  class Wait {
   public:
    // `call` differs from that of the previous call, and is not 0.
    void begin(uint64_t call, uint64_t bytes) {
      bytes_.store(bytes, std::memory_order_relaxed);
      call_.store(call, std::memory_order_relaxed);
    }
    void end() { call_.store(0, std::memory_order_relaxed); }
    // Returns 0 while nothing waits.
    uint64_t call() const { return call_.load(std::memory_order_relaxed); }
    uint64_t bytes() const { return bytes_.load(std::memory_order_relaxed); }

   private:
    std::atomic<uint64_t> call_{0}, bytes_{0};
  };

  Wait write, sync;
};

}  // namespace quorate::runtime
