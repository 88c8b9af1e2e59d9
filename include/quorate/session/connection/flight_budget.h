// FlightBudget limits the requests of a shard's connections that have started and whose replies
// wait for another node, another shard, the disk or a commit (docs/internals/cluster.md, "Flow
// control").
//
// While the budget is exceeded, a connection with more than an equal share starts no request until
// it has its replies. A connection without a request in flight can always start one. Unread replies
// do not count against the budget, because a client may write a whole pipeline before it reads.
// Thread: the shard's.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "quorate/storage/store/store_settings.h"

namespace quorate::redis {

class FlightBudget {
 public:
  // The memory that a request in flight needs besides its arguments.
  static constexpr size_t kBytesPerRequest = 256;

  // The requests that one connection has in flight.
  class Share {
   public:
    // REQUIRES: the budget outlives all calls.
    explicit Share(FlightBudget& budget) : budget_(budget) {}

    // Counts a request that has started. REQUIRES: `bytes` is not 0.
    void add(size_t bytes) {
      if (bytes_ == 0) ++budget_.connections_;
      bytes_ += bytes;
      budget_.bytes_ += bytes;
    }
    // Bytes that clear() has already removed are not subtracted again.
    void remove(size_t bytes) {
      bytes = std::min(bytes, bytes_);
      bytes_ -= bytes;
      budget_.bytes_ -= bytes;
      if (bytes_ == 0 && bytes != 0) --budget_.connections_;
    }
    void clear() { remove(bytes_); }
    bool is_exceeded() const {
      return budget_.exceeds(budget_.bytes_) && budget_.exceeds(bytes_ * budget_.connections_);
    }

   private:
    FlightBudget& budget_;
    size_t bytes_ = 0;
  };

  // REQUIRES: the settings outlive it.
  explicit FlightBudget(const storage::StoreSettings& settings) : settings_(settings) {}

  size_t bytes() const { return bytes_; }
  // Whether more than half of the budget is in use, or many connections have requests in flight.
  bool is_tight() const {
    return connections_ != 0 && (connections_ > kFewConnections || exceeds(2 * bytes_));
  }

 private:
  static constexpr uint64_t kBytesMin = 1 << 20, kBytesMax = 8 << 20, kMemoryDivisor = 32;
  static constexpr size_t kFewConnections = 64;

  bool exceeds(size_t bytes) const {
    if (bytes <= kBytesMin) return false;
    const uint64_t memory = settings_.resident_bytes_max();
    return bytes > kBytesMax || (memory != 0 && bytes > memory / kMemoryDivisor);
  }

  const storage::StoreSettings& settings_;
  size_t bytes_ = 0;
  size_t connections_ = 0;  // those with a request in flight
};

}  // namespace quorate::redis
