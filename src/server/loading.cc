#include "server/loading.h"

#include <algorithm>

#include "quorate/runtime/log.h"
#include "quorate/runtime/progress.h"

namespace quorate::server {
namespace {

constexpr uint64_t kLogUs = 2'000'000;
constexpr uint64_t kServeUs = 10'000;

}  // namespace

void Loading::begin() {
  began_ms_ = clock_->wall_ms();
  logged_us_ = clock_->monotonic_us();
}

void Loading::reach(uint64_t loaded_bytes, uint64_t all_bytes) {
  loaded_bytes_ = loaded_bytes;
  all_bytes_ = all_bytes;
  const uint64_t now_us = clock_->monotonic_us();
  if (now_us - logged_us_ < kLogUs) return;
  logged_us_ = now_us;
  const runtime::ProgressStats progress{
      true, loaded_bytes >> 20, all_bytes >> 20,
      clock_->wall_ms() - std::min(clock_->wall_ms(), began_ms_.load())};
  spdlog::info("Loading: {}", progress.text("MiB"));
}

void Loading::serve_clients() {
  const uint64_t now_us = clock_->monotonic_us();
  if (now_us - served_us_ < kServeUs) return;
  control_.run_ready();
  for (const auto& shard : shards_) shard->loop().run_ready();
  served_us_ = clock_->monotonic_us();
}

void Loading::run_shards() {
  constexpr uint64_t kRunUs = 2'000;
  for (const auto& shard : shards_) {
    auto& loop = shard->loop();
    loop.run_ready();
    if (!shard->store().checkpoint_state().is_running) continue;
    const auto timer = loop.start_timer(kRunUs, 0, [&loop] { loop.stop(); });
    loop.run();
  }
  serve_clients();
}

void Loading::end() {
  for (const auto& shard : shards_) {
    shard->loop().post([&engine = shard->engine()] { engine.availability().set_loader(0); });
  }
  began_ms_ = 0;
}

redis::LoadingStats Loading::stats() const {
  return {began_ms_.load(), loaded_bytes_.load(), all_bytes_.load(), rdb_keys_.load()};
}

}  // namespace quorate::server
