#include "quorate/runtime/stream_relay.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/prefetch.h"
#include "quorate/runtime/relay_worker.h"

#include "runtime/relay_port.h"
#include "runtime/relayed_stream.h"

namespace quorate::runtime {

StreamRelay::StreamRelay(Loop& loop, size_t handler_bytes)
    : loop_(loop), handler_lines_(static_cast<int>(handler_bytes / 64 + 1)) {}

StreamRelay::~StreamRelay() {
  for (const auto& [id, stream] : streams_) stream->forget_relay();
}

std::unique_ptr<Stream> StreamRelay::wrap(std::unique_ptr<Stream> stream) {
  auto wrapped = std::make_unique<RelayedStream>(*this, ++last_id_, std::move(stream));
  streams_.emplace(last_id_, wrapped.get());
  return wrapped;
}

RelayedStream* StreamRelay::find(uint64_t id) const {
  const auto at = streams_.find(id);
  return at == streams_.end() ? nullptr : at->second;
}

// ---- workers

void StreamRelay::apply(RelaySettings settings) {
  if (settings == settings_) return;
  if (settings.workers != settings_.workers) placement_ = 0;
  settings_ = std::move(settings);
  active_links_.clear();
  for (RelayWorker* const worker : settings_.workers) active_links_.push_back(&link_to(*worker));
  update_placement();
  list_misplaced_streams();
}

RelayLink& StreamRelay::link_to(RelayWorker& worker) {
  for (const auto& link : links_) {
    if (&link->worker == &worker) return *link;
  }
  RelayLink& link = *links_.emplace_back(std::make_unique<RelayLink>(worker));
  auto port = std::make_unique<RelayPort>(
      worker.loop(), loop_, [this, &link](RelayBatch batch) { receive(link, std::move(batch)); });
  link.outbox = std::make_unique<RelayOutbox>(
      worker.loop(), [&to = *port](RelayBatch batch) { to.receive(std::move(batch)); });
  worker.add_port(std::move(port));
  return link;
}

// Nearly every record is for another connection, whose objects are in no cache. They are prefetched
// a few records ahead. No stream is destroyed meanwhile, because on_closed() has a task of its own.
void StreamRelay::receive(RelayLink& link, RelayBatch batch) {
  constexpr size_t kHandlersAhead = 3;
  constexpr int kStreamLines = 3;
  receivers_.clear();
  batch.for_each([this](const RelayRecord& record, std::string_view) {
    prefetch_lines(receivers_.emplace_back(find(record.id)), kStreamLines);
  });
  receivers_.resize(receivers_.size() + kHandlersAhead);
  auto next = receivers_.begin();
  batch.consume([&](const RelayRecord& record, std::string_view bytes, auto socket) {
    if (const RelayedStream* const ahead = next[kHandlersAhead]) {
      prefetch_lines(ahead->handler(), handler_lines_);
    }
    if (RelayedStream* const stream = *next++) stream->receive(record, bytes, std::move(socket));
  });
  link.outbox->reuse(std::move(batch));
}

// ---- turns

void StreamRelay::end_turn() {
  const uint64_t began_us = loop_.clock().monotonic_us();
  if (began_us - window_began_us_ >= RelayPolicy::kWindowUsMin) end_window(began_us);
  if (!to_move_.empty()) move_listed_streams();
  for (const auto& link : links_) link->outbox->flush();
  if (!closed_.empty()) {
    loop_.post([this, closed = std::exchange(closed_, {})] {
      for (const uint64_t id : closed) {
        if (RelayedStream* const stream = find(id)) stream->report_closed();
      }
    });
  }
  busy_us_ += loop_.clock().latest_us() - began_us;
}

// A window ends with the first turn after its time, so an idle shard is not woken for it.
void StreamRelay::end_window(uint64_t now_us) {
  const uint64_t began_us = std::exchange(window_began_us_, now_us);
  if (began_us == 0) return;
  RelayPolicy::Window window{.duration_us = now_us - began_us};
  window.shard_busy_us = load_.sample(busy_us_, window.duration_us);
  for (const auto& link : links_) {
    window.workers_busy_us += link->load.sample(link->worker.busy_us(), window.duration_us);
  }
  window.workers_busy_us /= settings_.shards;
  window.active_streams = std::exchange(active_streams_, 0);
  ++window_;
  policy_.observe(window);
  update_placement();
  const auto must_be_vacated = [this](const auto& link) {
    const bool is_retired = !std::ranges::contains(active_links_, link.get());
    return link->streams != 0 && (placement_ == 0 || is_retired);
  };
  if (std::ranges::any_of(links_, must_be_vacated)) list_misplaced_streams();
}

// ---- placement

void StreamRelay::update_placement() {
  if (active_links_.empty() || !(settings_.is_always_active || policy_.relays())) {
    placement_ = 0;
  } else if (placement_ == 0) {
    placement_ = ++placements_;
  }
}

// Idle streams return in portions, because each costs the shard several system calls.
void StreamRelay::list_misplaced_streams() {
  constexpr size_t kIdleMovesMax = 256;
  for (const auto& [id, stream] : streams_) {
    if (to_move_.size() >= kIdleMovesMax) break;
    const bool may_stay = stream->is_on_shard() && !settings_.is_always_active;
    if (stream->is_misplaced() && !may_stay) to_move_.push_back(id);
  }
}

void StreamRelay::move_listed_streams() {
  for (const uint64_t id : to_move_) {
    RelayedStream* const stream = find(id);
    if (stream == nullptr || !stream->is_misplaced()) continue;
    if (stream->is_on_shard()) {
      stream->move_to(**std::ranges::min_element(active_links_, {}, &RelayLink::streams));
    } else {
      stream->recall();
    }
  }
  to_move_.clear();
}

RelayStats StreamRelay::stats() const {
  RelayStats stats{{busy_us_, load_.load(), streams_.size()}, {}, reads_, writes_, moves_};
  for (const auto& link : links_) stats.shard.streams -= link->streams;
  for (const RelayLink* const link : active_links_) {
    stats.workers.push_back({link->worker.busy_us(), link->load.load(), link->streams});
  }
  return stats;
}

}  // namespace quorate::runtime
