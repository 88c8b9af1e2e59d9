#include "quorate/session/connection_limits.h"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/protocol/resp/reply_budget.h"
#include "quorate/runtime/log.h"
#include "quorate/session/session_table.h"

#include "session/client_memory.h"

namespace quorate::redis {
namespace {

// A client that has never authenticated may leave this many bytes of errors unread.
constexpr size_t kUnauthenticatedBytesMax = 64 * 1024;

const OutputLimit& output_limit_of(const ClientState& client, const EngineSettings& settings) {
  return is_subscriber(client) ? settings.subscriber_output : settings.output;
}

}  // namespace

void ConnectionLimits::update() {
  const EngineSettings& settings = engine_.settings();
  if (client_.is_internal) return;
  // A budget that exists may still be exceeded by a request that is under way.
  enabled_ = settings.output.hard_bytes != 0 || settings.client_memory_bytes_max != 0 ||
             budget_ != nullptr;
}

size_t ConnectionLimits::output_bytes_max() const {
  const uint64_t bytes = output_limit_of(client_, engine_.settings()).hard_bytes;
  if (bytes == 0 || client_.is_internal || client_.replicates) return kUnlimitedBytes;
  return std::min<uint64_t>(bytes, kUnlimitedBytes);
}

size_t ConnectionLimits::memory_bytes_max() const {
  if (client_.no_evict || client_.is_internal || client_.replicates) return kUnlimitedBytes;
  return ClientMemory::bytes_max(engine_);
}

std::shared_ptr<ReplyBudget> ConnectionLimits::reply_budget() {
  if (!enabled_) return nullptr;
  if (budget_ == nullptr) budget_ = engine_.sessions().client_memory().make_budget();
  budget_->set_limits(output_bytes_max(), memory_bytes_max());
  return budget_;
}

void ConnectionLimits::run_within_limits(const Request& request, OutputBuffer& out,
                                         std::function<Finish()> deferred) {
  const size_t output_max = output_bytes_max(), memory_max = memory_bytes_max();
  const size_t limit = std::min(output_max, memory_max);
  const size_t remaining = limit - std::min(limit, session_.output_bytes());
  const bool fits = out.write_within(out.size() + remaining, [&] {
    engine_.runner().run(request, out, &client_, std::move(deferred));
  });
  if (fits || session_.replies().muted()) return enforce_hard_limits();
  disconnect(output_max <= memory_max ? Limit::output_buffer : Limit::client_memory);
}

void ConnectionLimits::enforce_input_limit(size_t unparsed_bytes) {
  if (client_.is_internal) return;
  if (unparsed_bytes + session_.transaction_bytes() > engine_.settings().query_buffer_bytes_max) {
    return disconnect(Limit::query_buffer);
  }
  if (enabled_) enforce_hard_limits();
}

void ConnectionLimits::enforce_hard_limits() {
  if (session_.is_closed() || exceeded_) return;
  if (budget_ != nullptr && budget_->is_exceeded()) {
    return disconnect(budget_->exceeds_shard_limit() ? Limit::client_memory : Limit::output_buffer);
  }
  session_.replies().count_tail();
  if (session_.output_bytes() > output_bytes_max()) return disconnect(Limit::output_buffer);
  count_memory();
  engine_.sessions().client_memory().evict_if_needed(engine_);
}

void ConnectionLimits::enforce_output_limit() {
  enforce_hard_limits();
  if (client_.replicates || client_.is_internal) return;
  const OutputLimit& limit = output_limit_of(client_, engine_.settings());
  const size_t bytes = session_.output_bytes();
  if (!client_.was_known && bytes > kUnauthenticatedBytesMax) return session_.close();
  if (limit.soft_bytes == 0 || bytes <= limit.soft_bytes) {
    over_soft_limit_since_us_ = 0;
    return;
  }
  const uint64_t now = engine_.loop().clock().monotonic_us();
  if (over_soft_limit_since_us_ == 0) over_soft_limit_since_us_ = now;
  if (now - over_soft_limit_since_us_ > limit.soft_s * 1'000'000) disconnect(Limit::output_buffer);
}

void ConnectionLimits::count_memory() {
  const bool evictable =
      !session_.is_closed() && !exceeded_ && memory_bytes_max() != kUnlimitedBytes;
  const size_t bytes = evictable ? session_.memory_bytes() : 0;
  engine_.sessions().client_memory().replace(std::exchange(counted_bytes_, bytes), bytes);
}

void ConnectionLimits::disconnect(Limit limit) {
  if (session_.is_closed() || std::exchange(exceeded_, true)) return;
  const char* directive = "client-output-buffer-limit";
  if (limit == Limit::query_buffer) {
    directive = "client-query-buffer-limit";
    ++engine_.statistics().query_buffer_disconnections;
  } else if (limit == Limit::client_memory) {
    directive = "maxmemory-clients";
    ++engine_.statistics().evicted_clients;
  } else {
    ++engine_.statistics().output_buffer_disconnections;
  }
  spdlog::warn("Client {} at {} is disconnected because it exceeds {}", client_.id,
               client_.peer_address, directive);
  client_.close_after_reply = true;  // no further request runs
  count_memory();
  // The replies are freed now, because many clients may exceed a limit before the turn ends. A
  // running command may still write its reply; then Session::run_requests() frees them.
  if (!session_.is_running()) session_.replies().discard();
  session_.close();
}

}  // namespace quorate::redis
