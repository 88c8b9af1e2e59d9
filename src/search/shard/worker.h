// Worker runs all search work of one shard in one fiber: queries, indexing and the merging of
// results. The fiber is suspended after about a millisecond, and while it waits for the disk, so
// the shard goes on serving other commands.
//
// Jobs run one after the other, and only the fiber changes an index. So an index stays as it is for
// a whole query, without locks or versions. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <span>
#include <vector>

#include "quorate/engine/shard_env.h"
#include "quorate/runtime/fiber.h"

#include "search/base/pace.h"

namespace quorate::redis::search {

class Worker {
 public:
  // Returns false to be called again after more background work.
  using Job = std::move_only_function<bool()>;

  // `background` does a bounded amount of work, and returns whether there is more. The worker keeps
  // `is_runnable` true while run_slice() has something to do.
  Worker(ShardEnv& env, bool& is_runnable, std::function<bool()> background);

  ShardEnv& env() { return env_; }
  uint64_t now_us() const { return env_.loop().clock().monotonic_us(); }

  void submit(Job job);
  // Says that there is background work.
  void wake() {
    is_woken_ = true;
    is_runnable_ = !is_waiting_;
  }
  void run_slice();

  // ---- only from within the fiber

  // Returns a pace that throws a Refusal after the deadline.
  Pace pace(uint64_t deadline_us = UINT64_MAX);
  // Calls `attempt` until it returns true, for work that fails if clients write while the fiber is
  // suspended. Each further attempt runs in longer slices. `pace` ends it at the deadline.
  void repeat_in_longer_slices(Pace& pace, const std::function<bool()>& attempt);
  // Runs the task in this turn, outside of the fiber.
  void run_outside(runtime::Task task) { outside_.push_back(std::move(task)); }
  // Calls `start`, and returns when the function that it is given has been called.
  void wait(const std::function<void(const std::function<void()>& done)>& start);
  // Calls visit(i) for each key while it is in memory, in any order. That may happen outside of
  // the fiber, so `visit` must not use a pace. Its first Refusal, or that of a failed read, is
  // thrown once no read is in flight.
  void visit_keys(std::span<const object::Key> keys, Pace& pace,
                  const std::function<void(size_t)>& visit);

 private:
  static constexpr uint64_t kSliceUs = 1000, kSliceUsMax = 64'000;

  void run();
  bool is_slice_over() const { return env_.loop().turn_us() >= slice_end_us_; }

  ShardEnv& env_;
  bool& is_runnable_;
  const std::function<bool()> background_;
  std::deque<Job> jobs_;
  std::vector<runtime::Task> outside_;
  bool is_woken_ = false, is_waiting_ = false;
  uint64_t slice_us_ = kSliceUs, slice_end_us_ = 0;
  runtime::Fiber fiber_;
};

}  // namespace quorate::redis::search
