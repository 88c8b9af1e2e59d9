#include "quorate/session/connection/connection_limits.h"

#include <algorithm>
#include <utility>

#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/engine/shard_env.h"
#include "quorate/runtime/log.h"

namespace quorate::redis {
namespace {

// A shard's share of maxmemory-clients is never lower than this. As in Redis, a limit that is set
// too low must not lock out the client that would correct it.
constexpr uint64_t kClientMemoryBytesMin = uint64_t{128} * 1024;

const OutputLimit& output_limit_of(const ClientState& client, const EngineSettings& settings) {
  return is_subscriber(client) ? settings.subscriber_output : settings.output;
}

}  // namespace

void ConnectionLimits::update() {
  const EngineSettings& settings = env_.settings();
  if (client_.is_internal) return;
  // The checks stay on once a reply budget exists, even if the limits were removed, because a
  // request in flight may still exceed that budget.
  enabled_ = settings.output.hard_bytes != 0 || settings.client_memory_bytes_max != 0 ||
             budget_ != nullptr;
}

size_t ConnectionLimits::output_bytes_max() const {
  const uint64_t bytes = output_limit_of(client_, env_.settings()).hard_bytes;
  if (bytes == 0 || client_.is_internal || client_.replicates) return kUnlimitedBytes;
  return std::min<uint64_t>(bytes, kUnlimitedBytes);
}

size_t ConnectionLimits::memory_bytes_max() const {
  if (client_.no_evict || client_.is_internal || client_.replicates) return kUnlimitedBytes;
  return shard_bytes_max();
}

size_t ConnectionLimits::shard_bytes_max() const {
  const uint64_t all = env_.settings().client_memory_bytes_max;
  if (all == 0) return kUnlimitedBytes;
  return std::clamp<uint64_t>(all / env_.shards(), kClientMemoryBytesMin, kUnlimitedBytes);
}

std::shared_ptr<ReplyBudget> ConnectionLimits::reply_budget() {
  if (!enabled_) return nullptr;
  if (budget_ == nullptr) budget_ = std::make_shared<ReplyBudget>(memory_.budgeted_bytes);
  budget_->set_limits(output_bytes_max(), memory_bytes_max());
  return budget_;
}

std::optional<ConnectionLimits::Limit> ConnectionLimits::exceeded_hard_limit(
    size_t output_bytes) const {
  if (budget_ != nullptr && budget_->is_exceeded()) {
    return budget_->exceeds_shard_limit() ? Limit::client_memory : Limit::output_buffer;
  }
  if (output_bytes > output_bytes_max()) return Limit::output_buffer;
  return std::nullopt;
}

bool ConnectionLimits::has_outlasted_soft_limit(size_t output_bytes) {
  const OutputLimit& limit = output_limit_of(client_, env_.settings());
  if (limit.soft_bytes == 0 || output_bytes <= limit.soft_bytes) {
    over_soft_limit_since_us_ = 0;
    return false;
  }
  const uint64_t now = env_.loop().clock().monotonic_us();
  if (over_soft_limit_since_us_ == 0) over_soft_limit_since_us_ = now;
  return now - over_soft_limit_since_us_ > limit.soft_s * 1'000'000;
}

void ConnectionLimits::count_memory(size_t bytes) {
  memory_.bytes += bytes - std::exchange(counted_bytes_, bytes);
}

void ConnectionLimits::note_exceeded(Limit limit) {
  exceeded_ = true;
  const char* directive = "client-output-buffer-limit";
  if (limit == Limit::query_buffer) {
    directive = "client-query-buffer-limit";
    ++env_.statistics().query_buffer_disconnections;
  } else if (limit == Limit::client_memory) {
    directive = "maxmemory-clients";
    ++env_.statistics().evicted_clients;
  } else {
    ++env_.statistics().output_buffer_disconnections;
  }
  spdlog::warn("Client {} at {} is disconnected because it exceeds {}", client_.id,
               client_.peer_address, directive);
}

}  // namespace quorate::redis
