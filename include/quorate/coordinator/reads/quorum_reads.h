// QuorumReads: before a command uses a key, makes sure that this node has what a read quorum has
// (docs/internals/cluster.md, "A request").
//
// check() compares the key with R - 1 other replicas, the slot's coordinator first. What differs is
// merged, here and there, before the check ends: so later readers, anywhere, find at least what
// this command saw. A replica that is late or silent is replaced by the next one
// (response_times.h). If there are too few the check fails, and the command must not run.
//
// An answer of a replica that is behind (catch_up.h) does not count: another one is asked, too, if
// one seems well. If this node is behind it asks all healthy replicas. Thread: the shard's. Units:
// microseconds.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/locks/shard_coordinator.h"
#include "quorate/coordinator/replication/catch_up.h"
#include "quorate/coordinator/replication/latency_histogram.h"
#include "quorate/coordinator/replication/replicator.h"
#include "quorate/coordinator/replication/response_times.h"
#include "quorate/object/key.h"
#include "quorate/repair/range_puller.h"
#include "quorate/repair/range_source.h"
#include "quorate/runtime/loop.h"

namespace quorate::coordinator {

struct QuorumReadSettings {
  // Then nothing is expected of a replica any more, nor once it is not healthy.
  uint64_t response_timeout_us = 5'000'000;
  // Of an answer, beyond which it brings no further key: those are asked about once more.
  size_t states_bytes_max = size_t{64} << 20;
};

class QuorumReads {
 public:
  struct Parts {
    cluster::PeerCalls& calls;
    ShardCoordinator& coordinator;
    Replicator& replicator;
    const object::ActorTable& actors;
    const CatchUp& catch_up;
    const repair::RangeSource& range_source;
    repair::RangePuller& range_puller;
  };
  struct Statistics {
    uint64_t checks = 0;
    uint64_t repaired_here = 0, repaired_there = 0;  // keys, by what a check found
    uint64_t hedged = 0;                             // keys that one replica more was asked about
    uint64_t asked_besides = 0;                      // keys, because a replica was behind
    uint64_t failed = 0;
  };

  // Serves PeerService::quorum_read from now on. REQUIRES: the parts outlive it.
  QuorumReads(Parts parts, QuorumReadSettings settings);
  QuorumReads(const QuorumReads&) = delete;
  QuorumReads& operator=(const QuorumReads&) = delete;

  void set_view(std::shared_ptr<const cluster::ClusterView> view);

  // Calls `done` when a quorum agrees with what is here, at once if it takes no other replica. The
  // error begins with NOQUORUM. REQUIRES: this node is a replica of the key, which is resident or
  // absent; `key.name` stays until then.
  void check(const object::Key& key, unsigned read_quorum, ShardCoordinator::Run done);
  // Sends what the turn has asked.
  void end_turn();
  // Whether a node with all that two replicas have has what a write quorum has.
  bool two_are_enough(uint16_t slot) const;

  const Statistics& statistics() const { return statistics_; }
  // From a question to its answer, of each key.
  const LatencyHistogram& latency() const { return latency_; }

 private:
  struct Check;
  using CheckRef = std::shared_ptr<Check>;
  struct Batch {
    object::NodeId to{};
    std::vector<CheckRef> checks;  // until it is answered
    uint64_t asked_us = 0;
  };
  using BatchRef = std::shared_ptr<Batch>;
  class Serving;

  // Whether this node may lack what was acknowledged: its copy proves nothing.
  bool is_behind(uint16_t slot) const {
    return parts_.catch_up.behind() || parts_.coordinator.store().is_lost(slot);
  }
  // What the key shows here, as a number. Equal ones mean equal versions: a dot names one change of
  // one key, and is the same dot everywhere, whatever handle its actor has here. A tombstone has a
  // dot as well; only a node that never heard of a key, has flushed or has reaped it, has 0.
  uint64_t digest_of(const object::Key& key) const;
  void begin(const CheckRef& check);
  bool ask_next(const CheckRef& check);
  void ask_besides(const CheckRef& check);
  bool next_is_healthy(const Check& check) const;
  void send(const BatchRef& batch);
  void watch();
  void hedge_late_ones();
  void hedge(const Batch& batch);
  void answered(Batch& batch, cluster::PeerCalls::Response answer);
  void merge_states(const object::NodeId& from, std::string_view states,
                    std::vector<std::pair<CheckRef, uint64_t>> differing);
  void compare_again(const object::NodeId& from, const CheckRef& check, uint64_t theirs);
  std::optional<object::Change> state_of(const object::Key& key, const object::NodeId& to,
                                         std::string& scratch) const;
  void write_back(const object::NodeId& to, const CheckRef& check, const object::Change& state,
                  std::move_only_function<void(bool applied)> done);
  void even_out(const CheckRef& check, uint64_t digest);
  bool holder_may_lack(const object::Key& key) const;
  void restart(const CheckRef& check);
  void restart_later(const CheckRef& check);
  void no_response(const CheckRef& check);
  void one_agrees(const CheckRef& check);
  void agreed(const CheckRef& check);
  void agreed_and_ready(const CheckRef& check);
  unsigned any_of_both(uint16_t slot, unsigned quorum) const;
  void fail(const CheckRef& check);
  static void finish(const CheckRef& check, const runtime::Status& status);
  void serve(const object::NodeId& from, std::string_view body, cluster::PeerCalls::Reply reply);

  const Parts parts_;
  const QuorumReadSettings settings_;
  std::shared_ptr<const cluster::ClusterView> view_;
  std::vector<BatchRef> batches_;          // of this turn
  std::deque<BatchRef> under_way_;         // in the order of asking, perhaps answered
  std::unique_ptr<runtime::Timer> hedge_;  // while something is under way
  std::vector<CheckRef> later_;
  std::unique_ptr<runtime::Timer> ask_again_;  // while there are such
  uint64_t hedged_us_ = 0;                     // last; 0: never
  ResponseTimes response_times_;
  Statistics statistics_;
  LatencyHistogram latency_;
};

}  // namespace quorate::coordinator
