// CatchUp: brings this node up to other replicas (docs/internals/cluster.md, "Catching up"): to
// each of them once when a life begins, and to any that says that this node has missed changes.
//
// Such a replica asks until this node answers that it is done (Replicator). So nothing need be
// remembered: after a start, or if a slot could not be pulled, the next question begins anew. As
// long as this node has not caught up with some healthy member it is behind(): a quorum that counts
// it proves nothing. Thread: the shard's. Units: microseconds.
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
  enum class Response : uint8_t { there = 0, working = 1, done = 2 };

  struct Parts {
    runtime::Loop& loop;
    cluster::PeerCalls& calls;
    repair::SlotPuller& puller;
  };
  // Of one shard of `shards`. Serves PeerService::catch_up from now on. REQUIRES: the parts outlive
  // it.
  CatchUp(Parts parts, unsigned shard, unsigned shards);
  CatchUp(const CatchUp&) = delete;
  CatchUp& operator=(const CatchUp&) = delete;

  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  // Whether all that the node had of shared slots when it was first met in this life is here.
  bool has_met(const object::NodeId& node) const;
  // Whether there is a member of the last view, healthy and not joining, of which that is not so.
  bool behind() const { return behind_; }
  // A slot counts once for each node that it is pulled from.
  runtime::ProgressStats progress() const { return progress_.stats(); }

  // "Are you there?", and "catch up with me": `round` names what the sender dropped, so that an
  // answer to an earlier question is not taken for one to this.
  static std::string probe();
  static std::string question(uint64_t round);
  // Nothing if it cannot be read.
  static std::optional<Response> response_of(std::string_view body);

 private:
  // All slots that are shared with another node, pulled once each.
  struct Round {
    object::NodeId from{};
    uint64_t number = 0;  // the sender's; 0: of the first meeting
    size_t slots = 0, missing = 0, failed = 0;
  };
  using RoundRef = std::shared_ptr<Round>;

  void serve(const object::NodeId& from, std::string_view body, cluster::PeerCalls::Reply reply);
  Response work_on(const object::NodeId& from, uint64_t round);
  void meet();
  void start(const RoundRef& round);
  void pulled(const RoundRef& round, const runtime::Status& status);
  bool waits_for(const cluster::ClusterView::Node& node) const;
  void look_whether_behind();

  runtime::Loop& loop_;
  repair::SlotPuller& puller_;
  const unsigned shard_, shards_;
  std::shared_ptr<const cluster::ClusterView> view_;
  std::map<object::NodeId, RoundRef> asked_;  // the last of each node that ever asked
  std::map<object::NodeId, RoundRef> first_;  // of each node that was met
  std::unique_ptr<runtime::Timer> retry_;
  runtime::Progress progress_{loop_.clock(), "Catching up", "slots"};
  bool behind_ = false;
};

}  // namespace quorate::coordinator
