// SlotPromises: what this replica has promised and leased to the coordinators of its slots
// (docs/internals/cluster.md, "Settled slots" and "Leases"; Lamport, "Paxos Made Simple", 2001,
// section 3).
//
// Invariants:
// - A promise ends when this replica gives the next one, changes the slot itself, or takes a change
//   from another node. Repairs end it only if their sender may take itself for the coordinator.
// - Only promised slots are leased. A lease lasts for its time, also if the promise ends before.
// - Numbers of promises grow. Each life of a replica draws their upper half at random, so that a
//   number of an earlier life never counts.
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
#include "quorate/runtime/loop.h"
#include "quorate/runtime/random.h"

namespace quorate::coordinator {

class SlotPromises {
 public:
  // Not longer than it takes others to find a coordinator dead: they wait for it, too.
  static constexpr uint64_t kLeaseUs = 400'000;

  using Withheld = std::function<std::vector<uint16_t>()>;
  struct Parts {
    runtime::Loop& loop;
    runtime::Random& random;
    // Tells a node that promises to it have ended.
    std::function<void(const object::NodeId& node)> tell;
    // Whether what this node changed while it coordinated more slots has reached others.
    std::function<bool()> at_rest;
    Withheld withheld = nullptr;  // slots that are not to be promised now
  };
  enum class Ask : uint8_t { ready = 0, promise = 1 };
  struct Response {
    uint64_t number = 0;
    std::vector<bool> promised;  // or ready to be; of the slots asked for, in their order
  };

  // REQUIRES: the parts outlive it.
  explicit SlotPromises(Parts parts);

  void set_view(std::shared_ptr<const cluster::ClusterView> view) { view_ = std::move(view); }

  // Promises what it can of the slots. `question` is question()'s, the answer is for response_of();
  // nothing if it cannot be read.
  std::optional<std::string> serve(const object::NodeId& from, std::string_view question);
  static std::string question(Ask ask, std::span<const uint16_t> slots);
  static std::optional<Response> response_of(std::string_view body, size_t slots);

  // Records that CoordinatorLeaseGrantor has leased the slot until kLeaseUs after `now_us`, to the
  // node that it is promised to. REQUIRES: the slot is promised.
  void record_lease(uint16_t slot, uint64_t now_us);
  // Ends the holder's lease, unless the slot was promised again after the promise of that number.
  void release_lease(uint16_t slot, const object::NodeId& holder, uint64_t promise);
  // Whether another node is waiting for the slot's lease to end, so that it must not be renewed.
  bool is_claimed(uint16_t slot, uint64_t now_us) const {
    return claimed_[slot] && now_us < until_us_[slot] + kLeaseUs;
  }
  // Whether this node may coordinate the slot: no other one relies on its lease. If one does it
  // gets no other lease until this node has had time to ask again.
  bool claim(uint16_t slot) {
    if (!leased(slot)) return true;
    claimed_.set(slot);
    return false;
  }
  // Whether another node may still rely on the slot's lease.
  bool leased(uint16_t slot) const {
    return to_[slot] != kNobody && until_us_[slot] > parts_.loop.clock().monotonic_us();
  }
  // Whether a change that has come from a node may not be applied yet, since another one may still
  // answer reads of the slot by itself. The node has made it now, or `repairs` what is here.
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
  // Whether all of the slots are promised to the node since the promise of that number or before.
  bool kept(const object::NodeId& to, uint64_t number, std::span<const uint16_t> slots) const;
  // This node has changed something of the slot: it alone coordinates it now.
  void changed_here(uint16_t slot) {
    if (to_[slot] != kNobody) end(slot);
  }
  // A change that has come from a node was applied. `repairs`: as above.
  void applied(const object::Change& change, const object::NodeId& from, bool repairs);

 private:
  static constexpr uint16_t kNobody = UINT16_MAX;
  static constexpr uint32_t kVoid = 0;  // no promise has this number

  struct Party {
    object::NodeId id{};
    uint32_t told = 0;  // it knows that promises up to this one may have ended
  };

  uint16_t party(const object::NodeId& node);
  bool is_promised(uint16_t slot, uint16_t to) const {
    return to_[slot] == to && numbers_[slot] != kVoid;
  }
  bool is_of_rival(const object::Change& change, const object::NodeId& from, bool repairs) const;
  void end(uint16_t slot);

  const Parts parts_;
  const uint64_t incarnation_;  // the upper half of all numbers
  uint32_t last_ = 0;
  std::shared_ptr<const cluster::ClusterView> view_;
  std::vector<Party> parties_;  // all there ever were
  // By slot. Each change that comes reads the node that its slot is promised to, and nothing else
  // here.
  std::vector<uint16_t> to_;             // in parties_; that it is promised or leased to
  std::vector<uint32_t> numbers_;        // the lower halves
  std::vector<uint64_t> until_us_;       // it is leased
  std::bitset<object::kSlots> claimed_;  // by another node than the one to which it is leased
};

}  // namespace quorate::coordinator
