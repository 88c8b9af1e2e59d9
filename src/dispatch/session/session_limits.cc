// The limits of a connection: client-query-buffer-limit, client-output-buffer-limit and
// maxmemory-clients. Internal clients have none; the output of replicas is limited by Readers.
#include <algorithm>
#include <cstdint>
#include <memory>
#include <spdlog/spdlog.h>
#include <string>
#include <utility>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/session/session.h"
#include "quorate/protocol/resp/reply_budget.h"

#include "dispatch/session/client_memory.h"
#include "dispatch/session/turn_input.h"

namespace quorate::redis {
namespace {

// What a client without a password may leave unread: errors.
constexpr size_t kStrangerBytesMax = 64 * 1024;
// An argument of 6 bytes on the wire can take 100 bytes of memory while its request runs.
constexpr int64_t kRequestArgumentsMax = int64_t{1} << 23;

// The unused end of a buffer that has just grown is not resident, so a buffer in use counts by its
// size. An empty one counts by the capacity that it keeps.
template <class Buffer>
size_t resident_bytes(const Buffer& buffer) {
  return buffer.empty() ? buffer.capacity() : buffer.size();
}

const OutputLimit& output_limit_of(const ClientState& client, const EngineSettings& settings) {
  return is_subscriber(client) ? settings.subscriber_output : settings.output;
}

}  // namespace

size_t Session::transaction_bytes() const {
  return client_.transaction == nullptr ? 0 : client_.transaction->commands.memory_bytes();
}

size_t Session::memory_bytes() const {
  return sizeof(Session) + resident_bytes(input_) + argument_bytes() + transaction_bytes() +
         resident_bytes(out_) + resident_bytes(in_flight_) + pending_bytes_ +
         client_.written.memory_bytes();
}

void Session::update_limits() {
  const EngineSettings& settings = engine_.settings();
  parser_.limits().authenticated = client_.authenticated;
  parser_.limits().bulk_bytes_max = client_.is_internal ? INT64_MAX : settings.bulk_bytes_max;
  if (client_.is_internal) return;
  parser_.limits().args_max = kRequestArgumentsMax;
  // A budget that exists may still be exceeded by a request that is under way.
  limited_ = settings.output.hard_bytes != 0 || settings.client_memory_bytes_max != 0 ||
             budget_ != nullptr;
}

size_t Session::output_bytes_max() const {
  const uint64_t bytes = output_limit_of(client_, engine_.settings()).hard_bytes;
  if (bytes == 0 || client_.is_internal || client_.replicates) return kUnlimitedBytes;
  return std::min<uint64_t>(bytes, kUnlimitedBytes);
}

size_t Session::memory_bytes_max() const {
  if (client_.no_evict || client_.is_internal || client_.replicates) return kUnlimitedBytes;
  return ClientMemory::bytes_max(engine_);
}

std::shared_ptr<ReplyBudget> Session::reply_budget() {
  if (!limited_) return nullptr;
  if (budget_ == nullptr) budget_ = engine_.turn_input().client_memory().make_budget();
  budget_->set_limits(output_bytes_max(), memory_bytes_max());
  return budget_;
}

void Session::run_within_limits(const Request& request, OutputBuffer& out,
                                std::function<Finish()> deferred) {
  const size_t output_max = output_bytes_max(), memory_max = memory_bytes_max();
  const size_t limit = std::min(output_max, memory_max);
  const size_t remaining = limit - std::min(limit, output_bytes());
  const bool fits = out.write_within(
      out.size() + remaining, [&] { engine_.run(request, out, &client_, std::move(deferred)); });
  if (fits || muted_) return enforce_hard_limits();
  disconnect(output_max <= memory_max ? Limit::output_buffer : Limit::client_memory);
}

void Session::enforce_input_limit() {
  if (client_.is_internal) return;
  if (input_end_ + transaction_bytes() > engine_.settings().query_buffer_bytes_max) {
    return disconnect(Limit::query_buffer);
  }
  if (limited_) enforce_hard_limits();
}

void Session::enforce_hard_limits() {
  if (closed_ || over_limit_) return;
  if (budget_ != nullptr && budget_->is_exceeded()) {
    return disconnect(budget_->exceeds_shard_limit() ? Limit::client_memory : Limit::output_buffer);
  }
  if (!pending_.empty() && pending_.back().done) count_pending(pending_.back());
  if (output_bytes() > output_bytes_max()) return disconnect(Limit::output_buffer);
  count_memory();
  engine_.turn_input().client_memory().evict_if_needed(engine_);
}

void Session::enforce_output_limit() {
  enforce_hard_limits();
  if (client_.replicates || client_.is_internal) return;
  const OutputLimit& limit = output_limit_of(client_, engine_.settings());
  const size_t bytes = output_bytes();
  if (!client_.was_known && bytes > kStrangerBytesMax) return close();
  if (limit.soft_bytes == 0 || bytes <= limit.soft_bytes) {
    over_soft_limit_since_us_ = 0;
    return;
  }
  const uint64_t now = engine_.loop().clock().monotonic_us();
  if (over_soft_limit_since_us_ == 0) over_soft_limit_since_us_ = now;
  if (now - over_soft_limit_since_us_ > limit.soft_s * 1'000'000) disconnect(Limit::output_buffer);
}

void Session::count_pending(PendingReply& reply) {
  if (reply.muted) {
    std::string().swap(reply.text);
    reply.bytes = OutputBuffer();
  }
  const size_t bytes = reply.text.size() + reply.bytes.size();
  pending_bytes_ += bytes - std::exchange(reply.counted_bytes, bytes);
}

void Session::count_memory() {
  const bool evictable = !closed_ && !over_limit_ && memory_bytes_max() != kUnlimitedBytes;
  const size_t bytes = evictable ? memory_bytes() : 0;
  engine_.turn_input().client_memory().replace(std::exchange(counted_bytes_, bytes), bytes);
}

void Session::release_idle_memory() {
  out_.release_idle();
  if (input_.empty()) input_.shrink_to_fit();
}

void Session::disconnect(Limit exceeded) {
  if (closed_ || std::exchange(over_limit_, true)) return;
  const char* directive = "client-output-buffer-limit";
  if (exceeded == Limit::query_buffer) {
    directive = "client-query-buffer-limit";
    ++engine_.statistics().query_buffer_disconnections;
  } else if (exceeded == Limit::client_memory) {
    directive = "maxmemory-clients";
    ++engine_.statistics().evicted_clients;
  } else {
    ++engine_.statistics().output_buffer_disconnections;
  }
  spdlog::warn("Client {} at {} is disconnected because it exceeds {}", client_.id,
               client_.peer_address, directive);
  client_.close_after_reply = true;  // no further request runs
  count_memory();
  // A running command may still write its reply, so run_requests() discards the output instead.
  if (!processing_) discard_output();
  close();
}

// Frees the replies now, because many clients may exceed a limit before the turn ends.
void Session::discard_output() {
  out_ = OutputBuffer();
  for (PendingReply& reply : pending_) {
    reply.muted = true;
    count_pending(reply);
  }
}

}  // namespace quorate::redis
