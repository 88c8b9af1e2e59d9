// LinkOutbox sends a shard's own changes and Pub/Sub messages to one other region, once the changes
// have committed locally. It collects them for up to 2 ms, in one batch for each leading shard of
// that region.
//
// It never delays a client, and never sends a batch twice. If a batch fails, or does not fit into
// the queue, its slots are paused until LinkAudits makes the other region catch up. Thread: the
// shard's.
#pragma once

#include <deque>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "regions/link_slots.h"
#include "regions/region_context.h"

namespace quorate::redis {

// Sends a request to a shard of the other region.
using LinkCall =
    std::function<void(const LinkEndpoint&, LinkService, std::string_view body, LinkDone)>;

class LinkOutbox {
 public:
  // REQUIRES: the references outlive this object.
  LinkOutbox(RegionContext& context, LinkSlots& slots, LinkCall call)
      : context_(context), slots_(slots), call_(std::move(call)) {}

  // Sets the other region's routes, or null while nothing can be sent.
  void set_routes(std::shared_ptr<const RegionRoutes> routes);
  const std::shared_ptr<const RegionRoutes>& routes() const { return routes_; }

  void add(const object::Change& change) {
    if (routes_ == nullptr || !slots_.sends_changes(change.slot)) return slots_.pause(change.slot);
    Batch& batch = *batches_[batches_.size() == 1 ? 0 : routes_->endpoint_of(change.slot)];
    batch.changes.add(change);
    batch.slots.push_back(change.slot);
    collected_bytes_ += kChangeHeadBytes + change.key.size() + change.payload.size();
  }
  void add_message(bool is_shard_channel, std::string_view channel, std::string_view message);
  // Sends what was collected. Later tasks of RegionContext::after_commit() run behind it.
  void flush();
  void end_turn();

  // Calls `done` when the other region has committed all changes of the slots so far, or with an
  // error after the timeout. REQUIRES: the slots are settled here.
  void wait(const object::SlotSet& slots, uint64_t timeout_us, LinkDone done);
  // Call it regularly, and when slots are no longer behind.
  void check_waiters();
  void fail_waiters();

  size_t queued_bytes() const { return queued_bytes_; }
  bool is_congested() const { return queued_bytes_ > queued_bytes_max() / 2; }
  uint64_t queue_age_us() const {
    return sent_.empty() ? 0 : context_.now_us() - sent_.front().since_us;
  }
  // The age of the oldest change that the other region may lack.
  uint64_t lag_us() const;

 private:
  static constexpr size_t kChangeHeadBytes = 24;  // an estimate

  struct Batch {
    explicit Batch(const object::ActorTable& actors) : changes(actors) {}
    object::ChangeWriter changes;
    std::vector<uint16_t> slots;  // the slot of each change
  };
  struct Sent {
    uint64_t since_us = 0;
    size_t bytes = 0;
    std::vector<uint16_t> slots;
    bool has_ended = false;
  };
  struct Waiter {
    uint64_t batches = 0;  // the number of batches that must have ended
    object::SlotSet slots;
    uint64_t deadline_us = 0;
    LinkDone done;
  };

  size_t queued_bytes_max() const;
  void send(size_t endpoint, LinkService service, std::string body,
            const std::vector<uint16_t>& slots);
  void ended(uint64_t number, bool committed);

  RegionContext& context_;
  LinkSlots& slots_;
  const LinkCall call_;
  std::shared_ptr<const RegionRoutes> routes_;
  std::vector<std::unique_ptr<Batch>> batches_;  // by endpoint
  std::string messages_;
  size_t collected_bytes_ = 0;
  uint64_t flushed_us_ = 0;
  uint64_t flushed_position_ = 0;  // The changes that are being collected follow it in the journal.
  std::unique_ptr<runtime::Timer> flush_timer_;
  std::deque<Sent> sent_;  // The first one has no response yet.
  uint64_t ended_ = 0;     // the number of batches before these
  size_t queued_bytes_ = 0;
  std::list<Waiter> waiters_;
};

}  // namespace quorate::redis
