// RemovalPolicy says in which slots this node may expire or evict keys.
//
// A lone node may do so everywhere. In a cluster only the slot's leader does, so that each
// removal is one change, and it expires keys only if it knows their current expiry. On the other
// replicas an expired key stays, invisible, until the leader's removal arrives. A replica
// that is full asks the leader to evict (eviction_request.h). Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>

#include "quorate/runtime/clock_check.h"
#include "quorate/storage/store/removal/eviction_request.h"
#include "quorate/storage/value/entry.h"

namespace quorate::storage {

enum class Removal : uint8_t {
  evicted,
  expired,
  // A collection has expired here, but a replica that is cut off may have prolonged it.
  expired_unless_prolonged,
};

class RemovalPolicy {
 public:
  // Null, the default, allows removals in all slots.
  void restrict_to(std::function<bool(uint16_t slot, Removal why)> may) { may_ = std::move(may); }
  bool may_evict(uint16_t slot) const {
    return !eviction_forbidden_ && (!may_ || may_(slot, Removal::evicted));
  }
  // The requester is null, as it is at first, if there is no other node to ask.
  void set_requester(EvictionRequester* requester) { requester_ = requester; }
  EvictionRequester* requester() const { return requester_; }
  bool may_request_eviction(uint16_t slot) const {
    return !eviction_forbidden_ && requester_ != nullptr && requester_->may_request(slot);
  }
  bool may_expire(uint16_t slot, Removal why = Removal::expired) const {
    return !suspended_ && (!may_ || may_(slot, why));
  }

  // A removal reaches other regions too, so it must wait until the key has expired there. The
  // horizon is the time, in Unix ms, up to which that is known for keys of this slot and form.
  // Null, the default, means that there is no other region.
  void set_horizon(std::function<uint64_t(uint16_t slot, Form form)> horizon) {
    horizon_ = std::move(horizon);
  }
  uint64_t horizon_ms(uint16_t slot, Form form) const {
    return horizon_ ? horizon_(slot, form) : UINT64_MAX;
  }
  bool is_within_horizon(uint16_t slot, Form form, uint64_t expiry_ms) const {
    return expiry_ms <= horizon_ms(slot, form);
  }
  // An eviction would remove the key from a linked region that is no cache.
  void forbid_eviction(bool on) { eviction_forbidden_ = on; }
  bool is_eviction_forbidden() const { return eviction_forbidden_; }

  // Suspends all expiry and eviction while the replication stream of a Redis master is replayed.
  // The master's own removals are in that stream, and the commands before them still need the key.
  void suspend(bool on) { suspended_ = on; }
  bool is_suspended() const { return suspended_; }
  // Clients may read during the suspension. For their commands, expired keys are hidden.
  void hide_expired(bool on) { hides_expired_ = on; }
  bool shows_expired() const { return suspended_ && !hides_expired_; }

  // No key counts as expired while the other members do not confirm this node's clock.
  void set_clock_check(const runtime::ClockCheck& check) { clock_check_ = check; }
  bool trusts(const runtime::Clock& clock) const { return clock_check_.holds_for(clock); }

  // Pauses active expiry for a moment. Commands still remove the expired keys that they use.
  void pause_active_expiry(bool on) { active_expiry_paused_ = on; }
  bool is_active_expiry_paused() const { return active_expiry_paused_; }

 private:
  bool suspended_ = false, hides_expired_ = false, active_expiry_paused_ = false;
  bool eviction_forbidden_ = false;
  EvictionRequester* requester_ = nullptr;
  runtime::ClockCheck clock_check_;
  std::function<bool(uint16_t, Removal)> may_;
  std::function<uint64_t(uint16_t, Form)> horizon_;
};

}  // namespace quorate::storage
