// SlotPromises records the promises and leases that this replica has given to the coordinators of
// its slots, and enforces them (docs/internals/leases.md, "Settled slots" and "Coordinator leases";
// Lamport, "Paxos Made Simple", 2001, section 3). As in Paxos, a promise names the one coordinator
// whose changes this replica counts towards a write quorum. settled_slots.h is the coordinator's
// side, and coordinator_lease_grantor.h decides on leases.
//
// Invariants:
// - A promise ends when this replica gives the next one, changes the slot itself, or applies a
//   change from another node. A repair ends it only if the sender may consider itself the
//   coordinator.
// - Only promised slots are leased. A lease lasts its full time, even if the promise ends earlier.
// - Promise numbers grow. Each incarnation of a replica picks their upper half at random, so that a
//   number from an earlier incarnation never counts.
//
// Thread: the shard's.
#pragma once

#include <bitset>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/object/change.h"
#include "quorate/object/key.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/random.h"

namespace quorate::coordinator {

class SlotPromises {
 public:
  // A new coordinator must wait for a lease to end, so a lease is no longer than the time that it
  // takes to detect a dead coordinator.
  static constexpr uint64_t kLeaseUs = 400'000;

  using Withheld = std::function<std::vector<uint16_t>()>;
  struct Parts {
    runtime::Loop& loop;
    runtime::Random& random;
    // Notifies a node that promises to it have ended.
    std::function<void(const object::NodeId& node)> notify;
    // Whether the changes that this node made in slots that it no longer coordinates have reached
    // the other replicas. No promise is given before that.
    std::function<bool()> changes_delivered;
    Withheld withheld = nullptr;  // returns the slots that must not be promised now
    // It is called before a promise is given.
    std::function<void(const object::NodeId& node, uint16_t slot)> on_promise = nullptr;
  };
  // A coordinator first checks that all replicas are ready to promise, which binds none of them.
  enum class RequestKind : uint8_t { ready = 0, promise = 1 };
  struct Response {
    uint64_t number = 0;
    // For each requested slot, in order: whether it is promised, or ready to be.
    std::vector<bool> promised;
  };

  // REQUIRES: the parts outlive it.
  explicit SlotPromises(Parts parts);

  void set_view(std::shared_ptr<const cluster::ClusterView> view) { view_ = std::move(view); }

  // Handles a request from encode_request(): promises as many of the slots as it can, and returns
  // the response for decode_response(). Returns nothing if the request is malformed or the sender
  // is not a member.
  std::optional<std::string> serve(const object::NodeId& from, std::string_view request);
  static std::string encode_request(RequestKind kind, std::span<const uint16_t> slots);
  static std::optional<Response> decode_response(std::string_view body, size_t slots);

  // Records that CoordinatorLeaseGrantor has leased the slot until kLeaseUs after `now_us`, to the
  // node that it is promised to. REQUIRES: the slot is promised.
  void record_lease(uint16_t slot, uint64_t now_us);
  // Ends the holder's lease, unless the slot was promised again after the promise of that number.
  void release_lease(uint16_t slot, const object::NodeId& holder, uint64_t promise);
  // Whether another node is waiting for the slot's lease to end, so that it must not be renewed.
  bool is_claimed(uint16_t slot, uint64_t now_us) const {
    return claimed_[slot] && now_us < until_us_[slot] + kLeaseUs;
  }
  // Returns true if the slot is not leased, so that a new coordinator may take it. Otherwise it
  // blocks renewals of the lease for long enough that the claimant can try again.
  bool claim(uint16_t slot) {
    if (!leased(slot)) return true;
    claimed_.set(slot);
    return false;
  }
  // The same for those of the slots that are not promised to the node.
  bool claim_all(const object::NodeId& node, const object::SlotSet& slots);
  // Ends the slots' promises to all other nodes. Their leases stay valid, but are not renewed.
  void end_all_except(const object::NodeId& node, const object::SlotSet& slots);
  // Whether another node may still rely on the slot's lease.
  bool leased(uint16_t slot) const {
    return to_[slot] != kNobody && until_us_[slot] > parts_.loop.clock().monotonic_us();
  }
  // Whether a change from a node must wait, because another node may still serve reads of the slot
  // under its lease. `repairs` is true for anti-entropy and read repair, and false for a new
  // change.
  bool must_wait(const object::Change& change, const object::NodeId& from, bool repairs) {
    const uint16_t to = to_[change.slot];
    const bool may = to == kNobody || parties_[to].id == from;
    return !may && is_of_rival(change, from, repairs) && !claim(change.slot);
  }

  // Whether this process, and not an earlier incarnation, gave the promise of that number.
  bool is_of_this_incarnation(uint64_t number) const { return number >> 32 == incarnation_ >> 32; }
  bool is_promised_to(uint16_t slot, const object::NodeId& node) const {
    return to_[slot] != kNobody && parties_[to_[slot]].id == node && numbers_[slot] != kVoid;
  }
  // Whether all the slots have been promised to the node without a break since the promise of that
  // number.
  bool kept(const object::NodeId& to, uint64_t number, std::span<const uint16_t> slots) const;
  // Ends the slot's promise, because this node has changed the slot as its coordinator.
  void changed_here(uint16_t slot) {
    if (to_[slot] != kNobody) end(slot);
  }
  // Ends the slot's promise if the applied change came from a rival coordinator. `repairs` is the
  // same as in must_wait().
  void applied(const object::Change& change, const object::NodeId& from, bool repairs);

 private:
  static constexpr uint16_t kNobody = UINT16_MAX;
  static constexpr uint32_t kVoid = 0;  // no promise has this number

  struct Party {
    object::NodeId id{};
    uint32_t notified = 0;  // it was notified that promises up to this number may have ended
  };

  uint16_t party(const object::NodeId& node);
  bool is_promised(uint16_t slot, uint16_t to) const {
    return to_[slot] == to && numbers_[slot] != kVoid;
  }
  bool is_of_rival(const object::Change& change, const object::NodeId& from, bool repairs) const;
  void end(uint16_t slot);

  const Parts parts_;
  const uint64_t incarnation_;  // the upper half of all promise numbers
  uint32_t last_ = 0;
  std::shared_ptr<const cluster::ClusterView> view_;
  std::vector<Party> parties_;  // every node that has requested a promise; never removed
  // These are indexed by slot. They are separate arrays because applying a change reads only to_.
  std::vector<uint16_t> to_;  // the index in parties_ of the node that has the promise or the lease
  std::vector<uint32_t> numbers_;        // the lower half of the promise's number, or kVoid
  std::vector<uint64_t> until_us_;       // when the lease ends
  std::bitset<object::kSlots> claimed_;  // a node other than the lease holder wants the slot
};

}  // namespace quorate::coordinator
