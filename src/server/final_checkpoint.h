// FinalCheckpoint checkpoints the shards that have a long journal before a clean stop, so that the
// next start replays little. The node serves meanwhile, so this adds nothing to its downtime.
//
// Thread: the control thread.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "quorate/runtime/loop.h"

#include "server/shard_thread.h"

namespace quorate::server {

class FinalCheckpoint {
 public:
  explicit FinalCheckpoint(runtime::Loop& loop) : loop_(loop) {}

  bool has_started() const { return timeout_ != nullptr; }
  // Calls `ended` once, when the checkpoints have committed or their time is up.
  // REQUIRES: !has_started(), and the shards run.
  void start(const std::vector<std::unique_ptr<ShardThread>>& shards, std::function<void()> ended);

 private:
  void end();

  runtime::Loop& loop_;
  std::function<void()> ended_;
  std::unique_ptr<runtime::Timer> timeout_;
};

}  // namespace quorate::server
