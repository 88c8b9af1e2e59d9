// ClusterSetupFixture is the base of tests that run with real gossip or with two shards per node.
//
// ClusterControl logs every change of liveness, so the fixture hides everything below errors.
// SPDLOG_LEVEL=info in the environment shows the log again. Thread: the simulator's one.
#pragma once

#include <cstdint>
#include <gtest/gtest.h>
#include <spdlog/cfg/env.h>

#include "quorate/runtime/log.h"

#include "simulator/sim_cluster.h"

namespace quorate::sim {

// Seed 1 has both gossip and two shards. The next two seeds have one of them each, and so on.
inline ClusterSetup setup_of(uint64_t seed) {
  return {.membership = seed % 3 == 0 ? MembershipKind::oracle : MembershipKind::gossip,
          .shards = seed % 3 == 2 ? 1U : 2U};
}

class ClusterSetupFixture : public testing::Test {
 protected:
  void SetUp() override {
    spdlog::set_level(spdlog::level::err);
    spdlog::cfg::load_env_levels();
  }
  void TearDown() override { spdlog::set_level(level_before_); }

 private:
  const spdlog::level::level_enum level_before_ = spdlog::get_level();
};

}  // namespace quorate::sim
