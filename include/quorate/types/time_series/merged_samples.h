// MergedSamples computes the buckets of compaction rules again after a merge.
//
// Each of two regions, or of two sides of a partition, aggregates only the samples that it has. So
// the leader of a source notes the time range in which it has merged samples, and sends DYN.COMPACT
// for it. That changes only the buckets whose value is wrong, so both sides may do it. Thread: the
// shard's.
#pragma once

#include <memory>

#include "quorate/engine/shard_env.h"
#include "quorate/storage/store/store_feed.h"

namespace quorate::redis {

class SessionTable;

class MergedSamples final : private storage::StoreSubscriber {
 public:
  // REQUIRES: ShardEnv::shard_cluster() is not null.
  MergedSamples(ShardEnv& env, SessionTable& sessions);
  ~MergedSamples() override;
  MergedSamples(const MergedSamples&) = delete;
  MergedSamples& operator=(const MergedSamples&) = delete;

  // Starts on the ranges that have been noted, unless the previous call is still at work.
  void recompute();

 private:
  class Client;
  struct Work;

  void will_apply(const object::Change& change) override;

  ShardEnv& env_;
  SessionTable& sessions_;
  const std::shared_ptr<Work> work_;
};

}  // namespace quorate::redis
