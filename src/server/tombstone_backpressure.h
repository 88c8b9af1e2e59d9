// TombstoneBackpressure decides when the writers of a cache without a disk wait for memory.
//
// While a member is down, each eviction leaves a tombstone that can be neither purged nor demoted.
// The member is removed or superseded for that reason, but only after seconds (vacancies.h), in
// which the tombstones would grow as fast as clients write. So writers wait from the moment the
// shard's budget is exhausted until the sweep has made room. The wait has a timeout and happens
// once per outage, because the member may not be removable. Thread: the shard's.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>

#include "quorate/cluster/cluster_view.h"
#include "quorate/runtime/loop.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::server {

class TombstoneBackpressure {
 public:
  static constexpr uint64_t kTimeoutUs = 4'000'000;

  TombstoneBackpressure(runtime::Loop& loop, const storage::ShardStore& store)
      : loop_(loop), store_(store) {}

  void follow(const cluster::ClusterView& view);
  // Whether writers must wait now. It is called in every turn.
  bool pauses_writers() {
    if (has_failed_member_) waiting_bytes_ = store_.table().tally().tombstone_bytes;
    return state_ != State::idle && advance();
  }
  // The size of the tombstones while a member is down, and otherwise 0. Thread: any.
  uint64_t waiting_bytes() const { return waiting_bytes_; }

 private:
  enum class State : uint8_t { idle, watching, pausing };

  bool advance();
  bool is_exhausted() const;

  runtime::Loop& loop_;
  const storage::ShardStore& store_;
  State state_ = State::idle;
  bool has_failed_member_ = false;
  std::atomic<uint64_t> waiting_bytes_ = 0;
  std::unique_ptr<runtime::Timer> timeout_;
};

}  // namespace quorate::server
