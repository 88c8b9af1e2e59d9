// LeftOutCounter adds the master's commands that could not be applied to the cluster's count
// (cluster/left_out.h).
//
// Each update rewrites the member list of every node, so the first command is saved at once and
// later ones once a second. A failed update is retried. Thread: the shard's, which outlives
// the counter.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

#include "quorate/engine/shard_env.h"
#include "quorate/runtime/loop.h"

namespace quorate::redis {

class LeftOutCounter {
 public:
  // `saved` is called after each update.
  LeftOutCounter(ShardEnv& env, std::function<void()> saved)
      : env_(env), saved_(std::move(saved)) {}

  void count();
  // Starts to save the count now, without waiting for the next second.
  void save();
  // Whether commands were left out while the cluster's count is still 0.
  bool is_unreported() const;

 private:
  void save_later();

  ShardEnv& env_;
  const std::function<void()> saved_;
  uint64_t unsaved_ = 0, saving_ = 0;
  std::unique_ptr<runtime::Timer> timer_;  // runs for a second after each update
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>();
};

}  // namespace quorate::redis
