#include "regions/link_outbox.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/mutants.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kCollectUs = 2'000;
constexpr size_t kCollectBytes = 128 << 10;

}  // namespace

void LinkOutbox::set_routes(std::shared_ptr<const RegionRoutes> routes) {
  if (routes == routes_) return;
  flush();
  routes_ = std::move(routes);
  batches_.clear();
  while (routes_ != nullptr && batches_.size() < routes_->endpoints().size()) {
    batches_.push_back(std::make_unique<Batch>(context_.actors()));
  }
}

void LinkOutbox::add_message(bool is_shard_channel, std::string_view channel,
                             std::string_view message) {
  if (routes_ == nullptr) return;
  wire::Writer{messages_}(is_shard_channel, channel, message);
  collected_bytes_ += 1 + channel.size() + message.size();
}

void LinkOutbox::end_turn() {
  if (collected_bytes_ == 0) return;
  const uint64_t waited_us = context_.now_us() - flushed_us_;
  if (waited_us >= kCollectUs || collected_bytes_ >= kCollectBytes) return flush();
  context_.env().loop().start_once(flush_timer_, kCollectUs - waited_us, [] {});
}

void LinkOutbox::flush() {
  if (std::exchange(collected_bytes_, 0) == 0) return;
  flushed_us_ = context_.now_us();
  for (size_t endpoint = 0; endpoint < batches_.size(); ++endpoint) {
    std::unique_ptr<Batch>& batch = batches_[endpoint];
    if (batch->slots.empty()) continue;
    const bool keeps_buffers = batch->changes.bytes() <= 4 * kCollectBytes;
    std::string body;
    batch->changes.finish(body);
    send(endpoint, LinkService::changes, std::move(body), batch->slots);
    batch->slots.clear();
    if (!keeps_buffers) batch = std::make_unique<Batch>(context_.actors());
  }
  if (!messages_.empty()) send(0, LinkService::messages, std::exchange(messages_, {}), {});
  flushed_position_ = context_.store().journal().end_position();
}

size_t LinkOutbox::queued_bytes_max() const {
  constexpr uint64_t kBytesMin = 4 << 20, kBytesMax = 32 << 20, kMemoryDivisor = 8;
  const uint64_t memory = context_.store().settings().resident_bytes_max();
  return memory == 0 ? kBytesMax : std::clamp(memory / kMemoryDivisor, kBytesMin, kBytesMax);
}

void LinkOutbox::send(size_t endpoint, LinkService service, std::string body,
                      const std::vector<uint16_t>& slots) {
  constexpr size_t kBookkeepingBytes = 256;
  const size_t bytes = body.size() + kBookkeepingBytes;
  if (queued_bytes_ + bytes > queued_bytes_max()) {
    for (const uint16_t slot : slots) slots_.pause(slot);
    return;
  }
  const uint64_t number = ended_ + sent_.size();
  sent_.push_back({flushed_us_, bytes, slots});
  queued_bytes_ += bytes;
  context_.after_commit([this, target = routes_->endpoints()[endpoint], service, number,
                         body = std::move(body), begin = flushed_position_,
                         end = context_.store().journal().end_position()] {
    // An election may discard what has timed out. If it does not, an audit delivers it.
    const coordinator::ShardCluster& cluster = context_.shard_cluster();
    if (service == LinkService::changes && cluster.view()->has_elections() &&
        cluster.replicator().write_quorum().timed_out(begin, end)) {
      return ended(number, false);
    }
    call_(target, service, body,
          [this, number](const LinkResponse& response) { ended(number, response.has_value()); });
  });
}

// A batch counts against the queue until all earlier ones have ended, so that one that gets no
// response cannot make the queue grow without bound.
void LinkOutbox::ended(uint64_t number, bool committed) {
  Sent& batch = sent_[number - ended_];
  batch.has_ended = true;
  if (!committed && !runtime::mutant(runtime::Mutant::lost_batch_counts_as_delivered)) {
    for (const uint16_t slot : batch.slots) slots_.pause(slot);
  }
  if (number != ended_) return;
  for (; !sent_.empty() && sent_.front().has_ended; ++ended_) {
    queued_bytes_ -= sent_.front().bytes;
    sent_.pop_front();
  }
  check_waiters();
}

uint64_t LinkOutbox::lag_us() const {
  if (slots_.behind_count() == 0) return queue_age_us();
  return std::max(queue_age_us(), context_.now_us() - slots_.behind_since_us());
}

// ---- DYN.WAIT

void LinkOutbox::wait(const object::SlotSet& slots, uint64_t timeout_us, LinkDone done) {
  flush();
  if (sent_.empty() && !slots_.any_behind(slots)) return done({});
  waiters_.push_back(
      {ended_ + sent_.size(), slots, context_.now_us() + timeout_us, std::move(done)});
}

void LinkOutbox::check_waiters() {
  for (auto at = waiters_.begin(); at != waiters_.end();) {
    const bool delivered = at->batches <= ended_ && !slots_.any_behind(at->slots);
    if (!delivered && context_.now_us() < at->deadline_us) {
      ++at;
      continue;
    }
    at->done(delivered ? LinkResponse() : runtime::fail("the region lacks changes"));
    at = waiters_.erase(at);
  }
}

void LinkOutbox::fail_waiters() {
  for (Waiter& waiter : std::exchange(waiters_, {})) {
    waiter.done(runtime::fail("the slots have another coordinator"));
  }
}

}  // namespace quorate::redis
