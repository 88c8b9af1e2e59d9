// The shard that a fuzzer's inputs run on, one after the other: to make one takes longer than most
// runs.
#pragma once

#include <cstddef>
#include <memory>
#include <spdlog/spdlog.h>

#include "fuzz/leak_check.h"
#include "fuzz/require.h"
#include "redis/command_harness.h"

namespace quorate::redis {

// Without any keys. A new one now and then, since the simulated disk keeps everything.
inline CommandHarness& empty_shard() {
  constexpr size_t kRuns = 100;
  static std::unique_ptr<CommandHarness> harness;
  static size_t runs = 0;
  // What a shard keeps looks like a leak after each run, which takes long to find out.
  fuzz::turn_off_leak_check();
  spdlog::set_level(spdlog::level::off);
  if (runs++ % kRuns == 0) {
    harness = nullptr;
    harness = std::make_unique<CommandHarness>();
  }
  if (harness->run({"DBSIZE"}) != ":0\r\n") require(harness->run({"FLUSHALL"}) == "+OK\r\n");
  return *harness;
}

}  // namespace quorate::redis
