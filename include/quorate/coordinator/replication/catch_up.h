// CatchUp runs anti-entropy for a replica that may have missed changes: it pulls all slots that
// this node shares with another (docs/internals/anti-entropy.md, "Catch-up"). It does so once with
// each member after a start, and whenever a member reports that this node has missed changes.
//
// That member's Replicator repeats its request until this node responds `done`. So no state needs
// to be persisted: after a restart or a failed pull, the next request starts a new round. Until the
// first round with every healthy member is complete, this node is behind(), and its copy must not
// count in a read quorum. Thread: the shard's. Units: microseconds.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/repair/slot_puller.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/progress.h"

namespace quorate::coordinator {

class CatchUp {
 public:
  static constexpr uint64_t kRetryUs = 2'000'000;
  enum class State : uint8_t { reachable, working, done };
  // Tells the receiver to catch up with the sender. Without `has_round` it is a probe, which only
  // checks that the receiver is reachable.
  struct Request {
    static constexpr auto kService = cluster::PeerService::catch_up;
    using Response = State;

    bool has_round = false;
    // Identifies this catch-up, so that the success of an earlier one is not mistaken for it.
    uint64_t round = 0;

    void fields(this auto& self, auto& io) {
      io(self.has_round);
      if (self.has_round) io(wire::fixed(self.round));
    }
  };

  struct Parts {
    runtime::Loop& loop;
    cluster::PeerCalls& calls;
    repair::SlotPuller& puller;
  };
  // Works for shard number `shard` of `shards`, and serves PeerService::catch_up from now on.
  // REQUIRES: everything that `parts` refers to outlives this object.
  CatchUp(Parts parts, unsigned shard, unsigned shards);
  CatchUp(const CatchUp&) = delete;
  CatchUp& operator=(const CatchUp&) = delete;

  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // Whether this node has pulled all slots that it shares with `node` since this process started.
  bool has_met(const object::NodeId& node) const;
  // Whether this node has yet to catch up with some healthy member, not counting joining ones.
  bool behind() const { return behind_; }
  // Returns how many slots have been pulled. A slot counts once for each node that it comes from.
  runtime::ProgressStats progress() const { return progress_.stats(); }

 private:
  // One pull of every slot that is shared with another node.
  struct Round {
    object::NodeId from{};
    uint64_t number = 0;  // chosen by the sender; 0 for the first round after a start
    size_t slots = 0, missing = 0, failed = 0;
  };
  using RoundRef = std::shared_ptr<Round>;

  State handle_round(const object::NodeId& from, uint64_t round);
  void start_first_rounds();
  void start(const RoundRef& round);
  void pulled(const RoundRef& round, const runtime::Status& status);
  void update_behind();

  runtime::Loop& loop_;
  repair::SlotPuller& puller_;
  const unsigned shard_, shards_;
  std::shared_ptr<const cluster::ClusterView> view_;
  std::map<object::NodeId, RoundRef> requested_;  // the last round that each node requested
  std::map<object::NodeId, RoundRef> first_;      // the first round with each node
  std::unique_ptr<runtime::Timer> retry_;
  runtime::Progress progress_{loop_.clock(), "Catching up", "slots"};
  bool behind_ = false;
};

}  // namespace quorate::coordinator
