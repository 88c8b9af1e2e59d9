// QuorumPeers chooses the replicas to which the leader sends a turn's changes at once: the holders
// of read leases, and the quickest replicas that complete the quorum. The others get several turns
// (Raft's log entries) in one socket write, which saves most of their system calls
// (docs/internals/cluster.md, "A request").
//
// The choice affects only latency. Thread: the shard's. Units: microseconds.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "quorate/coordinator/replication/write_quorum_tracker.h"

namespace quorate::coordinator {

class QuorumPeers {
 public:
  using Peer = ReplicaMap::Peer;

  explicit QuorumPeers(const WriteQuorumTracker& tracker) : tracker_(tracker) {}

  void add_peer() { peers_.emplace_back(); }
  // Chooses the replicas to which the newest log entry is sent at once, without batching.
  void choose(std::span<const ReplicaMap::Requirement> quorums, uint64_t now_us);
  bool is_chosen(Peer peer) const {
    return chooses_all_ || peers_[peer].chosen_turn == tracker_.last_turn();
  }
  void note_acknowledged(Peer peer, uint64_t turn, uint64_t now_us);
  // Chooses all replicas for a while, because a client waits for more copies than the quorum.
  void choose_all_from(uint64_t now_us);

 private:
  struct Timing {
    uint64_t round_trip_us = 0;  // a moving average
    uint64_t chosen_turn = 0;
    uint64_t timed_turn = 0,
             timed_since_us = 0;  // the log entry being timed (or 0), and since when
  };

  void choose_for(const ReplicaMap::Requirement& quorum, uint64_t now_us);
  void select(Peer peer, uint64_t now_us);
  uint64_t expected_us(Peer peer, uint64_t now_us) const;

  const WriteQuorumTracker& tracker_;
  std::vector<Timing> peers_;
  bool chooses_all_ = true;
  uint64_t last_turn_us_ = 0, next_probe_us_ = 0, awaited_until_us_ = 0;
};

}  // namespace quorate::coordinator
