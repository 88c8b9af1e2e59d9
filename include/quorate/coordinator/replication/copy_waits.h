// CopyWaits holds the requests that wait for a number of copies other than the cluster's W: writes
// with a W of their own, and WAIT (docs/internals/cluster.md, "Per-connection quorums and WAIT").
//
// A waiter names slots, a turn (Raft's log entry), and how many other replicas must have stored the
// slots' changes up to that turn. It is called exactly once: when they have, or when its timeout
// passes. Thread: the shard's. Units: microseconds.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/replication/replicator.h"
#include "quorate/object/slot_set.h"
#include "quorate/runtime/loop.h"

namespace quorate::coordinator {

class CopyWaits {
 public:
  using Need = WriteQuorumTracker::Need;
  using Needs = boost::container::small_vector<Need, 4>;
  using Done = std::move_only_function<void(bool reached)>;

  // The longest wait that a peer may request.
  static constexpr uint64_t kRequestTimeoutUs = 10'000'000;

  // A request to count the copies of some slots, for WAIT.
  struct CountRequest {
    static constexpr auto kService = cluster::PeerService::count_copies;
    using Response = uint8_t;

    object::SlotSet slots;
    unsigned wanted = 0;      // the response is delayed while there are fewer copies
    uint64_t timeout_us = 0;  // the limit of that delay
    bool in_term = false;     // Count only replicas that also have earlier leaders' writes.

    void fields(this auto& self, auto& io) {
      io(wire::with_flags(self.wanted, wire::Flag{self.in_term, 128}),
         wire::up_to(self.timeout_us, kRequestTimeoutUs), self.slots);
      io.require(!self.slots.empty());
    }
  };

  // Serves PeerService::count_copies from now on. REQUIRES: all arguments outlive it, and nothing
  // else uses Replicator::on_acknowledged().
  CopyWaits(runtime::Loop& loop, cluster::PeerCalls& calls, Replicator& replicator);
  ~CopyWaits();
  CopyWaits(const CopyWaits&) = delete;
  CopyWaits& operator=(const CopyWaits&) = delete;

  // Calls `done(true)`, possibly at once, when the log entries up to `turn` have the copies that
  // `needs` asks for, or `done(false)` after the timeout.
  void wait(Needs needs, uint64_t turn, uint64_t timeout_us, Done done);
  bool reached(const Needs& needs, uint64_t turn) const;
  // Counts the other healthy replicas that have all of this shard's changes so far, and reports the
  // minimum over the slots. `done` is called, perhaps at once, at `wanted` copies or the timeout.
  using Counted = std::move_only_function<void(unsigned copies)>;
  void count(const CountRequest& request, Counted done);
  // Runs count() on another node. `done` gets nothing if that node does not respond.
  using Responded = std::move_only_function<void(std::optional<unsigned> copies)>;
  void count_at(const object::NodeId& node, const CountRequest& request, Responded done);
  size_t size() const { return waiters_.size(); }

 private:
  struct Waiter {
    Needs needs;
    Done done;
    std::unique_ptr<runtime::Timer> timer;
  };
  using Waiters = std::multimap<uint64_t, Waiter>;  // by turn

  void wake_waiters(uint64_t first, uint64_t end);

  runtime::Loop& loop_;
  cluster::PeerCalls& calls_;
  Replicator& replicator_;
  Waiters waiters_;
};

}  // namespace quorate::coordinator
