// QuorumReads implements Dynamo's quorum read with read repair. Before a command uses a key, it
// makes sure that the local copy is as new as that of a read quorum (docs/internals/cluster.md, "A
// request").
//
// check() sends the key's digest to R - 1 other replicas, the slot's leader first. If a replica
// differs, both sides merge the other's versions before the check ends (read repair). So any later
// read, at any node, finds at least what this command saw. If a replica is late or silent, a hedged
// request goes to the next one (response_times.h). If too few replicas respond, the check fails and
// the command must not run.
//
// A replica is *behind* while it catches up after a start (catch_up.h). Its response does not count
// if another healthy replica can be asked instead. If this node is behind, it reads from all
// healthy replicas. Thread: the shard's. Units: microseconds.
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
#include "quorate/coordinator/locks/shard_scheduler.h"
#include "quorate/coordinator/replication/catch_up.h"
#include "quorate/coordinator/replication/latency_histogram.h"
#include "quorate/coordinator/replication/replicator.h"
#include "quorate/coordinator/replication/response_times.h"
#include "quorate/object/key.h"
#include "quorate/repair/range_puller.h"
#include "quorate/runtime/loop.h"

namespace quorate::coordinator {

struct QuorumReadSettings {
  // A request fails after this long, or as soon as its replica is no longer healthy.
  uint64_t response_timeout_us = 5'000'000;
  // Once a response has this size, the states of further differing keys are left out. The reader
  // then requests those keys again.
  size_t states_bytes_max = size_t{64} << 20;
};

class QuorumReads {
 public:
  struct Parts {
    cluster::PeerCalls& calls;
    ShardScheduler& scheduler;
    Replicator& replicator;
    const object::ActorTable& actors;
    const CatchUp& catch_up;
    repair::RangePuller& range_puller;
  };
  struct Statistics {
    uint64_t checks = 0;
    uint64_t repaired_here = 0, repaired_there = 0;  // keys that read repair updated
    uint64_t hedged = 0;                             // keys for which a hedged request was sent
    uint64_t extra_requests = 0;  // keys that needed an extra replica, because one was behind
    uint64_t failed = 0;
  };

  // Serves PeerService::quorum_read from now on. REQUIRES: the objects in `parts` outlive this one.
  QuorumReads(Parts parts, QuorumReadSettings settings);
  QuorumReads(const QuorumReads&) = delete;
  QuorumReads& operator=(const QuorumReads&) = delete;

  void set_view(std::shared_ptr<const cluster::ClusterView> view);

  // Calls `done` when a quorum agrees with the local copy, at once if no other replica is needed.
  // The error begins with NOQUORUM or TRYAGAIN. REQUIRES: this node is a replica of the key, the
  // key is in memory or does not exist, and `key.name` stays valid until then.
  void check(const object::Key& key, unsigned read_quorum, ShardScheduler::Run done);
  // Sends the requests of this pass of the event loop, one batch per replica, and hedges late ones.
  void end_turn();
  // Whether W is at most 2, so that a value on this node and one other needs no more read repair.
  bool two_copies_are_quorum() const { return view_->quorum().write <= 2; }

  const Statistics& statistics() const { return statistics_; }
  // The time from a request to its response, recorded once per key.
  const LatencyHistogram& latency() const { return latency_; }

 private:
  struct Check;
  using CheckRef = std::shared_ptr<Check>;
  struct Batch {
    object::NodeId to{};
    std::vector<CheckRef> checks;  // empty once the response has arrived
    uint64_t sent_us = 0;
  };
  using BatchRef = std::shared_ptr<Batch>;
  class Serving;

  // Whether this node may lack acknowledged changes, so that its copy must not count.
  bool is_behind(uint16_t slot) const {
    return parts_.catch_up.behind() || parts_.scheduler.store().damage().is_lost(slot);
  }
  // Returns a digest of the key's local versions. Equal digests mean equal versions, because a dot
  // names one change of one key and hashes the same on every node. A tombstone has a dot, too. The
  // digest is 0 only if this node never had the key, has flushed it, or no longer needs its
  // tombstone.
  uint64_t digest_of(const object::Key& key) const;
  void begin(const CheckRef& check);
  bool request_next(const CheckRef& check);
  void require_extra_response(const CheckRef& check);
  bool next_is_healthy(const Check& check) const;
  void send(const BatchRef& batch);
  void arm_hedge_timer();
  void hedge_late_batches();
  void hedge(const Batch& batch);
  void on_response(Batch& batch, cluster::PeerCalls::Response response);
  void merge_states(const object::NodeId& from, std::string_view states,
                    std::vector<std::pair<CheckRef, uint64_t>> differing);
  void compare_again(const object::NodeId& from, const CheckRef& check, uint64_t theirs);
  std::optional<object::Change> state_of(const object::Key& key, std::string& scratch) const;
  void write_back(const object::NodeId& to, const CheckRef& check, const object::Change& state,
                  std::move_only_function<void(bool applied)> done);
  void after_repair(const CheckRef& check, uint64_t digest);
  bool holder_may_lack(const object::Key& key) const;
  void restart(const CheckRef& check);
  void restart_later(const CheckRef& check);
  void no_response(const CheckRef& check);
  void one_agrees(const CheckRef& check);
  void agreed(const CheckRef& check);
  void agreed_and_ready(const CheckRef& check);
  bool has_outlasted_groups(const Check& check) const;
  void fail(const CheckRef& check);
  static void finish(const CheckRef& check, const runtime::Status& status);
  void serve(const object::NodeId& from, std::string_view body, cluster::PeerCalls::Reply reply);

  const Parts parts_;
  const QuorumReadSettings settings_;
  std::shared_ptr<const cluster::ClusterView> view_;
  std::vector<BatchRef> batches_;          // collected in this pass of the event loop
  std::deque<BatchRef> in_flight_;         // in order of sending; some may be complete
  std::unique_ptr<runtime::Timer> hedge_;  // runs while batches are in flight
  std::vector<CheckRef> later_;
  std::unique_ptr<runtime::Timer> restart_timer_;  // runs while later_ has checks to restart
  uint64_t hedged_us_ = 0;                         // when the last hedged request was sent, or 0
  ResponseTimes response_times_;
  Statistics statistics_;
  LatencyHistogram latency_;
};

}  // namespace quorate::coordinator
