#include "coordinator/replication/quorum_peers.h"

#include <algorithm>
#include <utility>

#include "quorate/cluster/peer_links.h"

namespace quorate::coordinator {
namespace {

// At this interval, a log entry is sent to all replicas without delay, so that their round trips
// can be measured.
constexpr uint64_t kRoundTripProbeUs = 50'000;
constexpr uint64_t kCopiesAwaitedUs = 100'000;

}  // namespace

// An idle shard sends to all replicas without delay, because no further turn would come to share
// the socket write.
void QuorumPeers::choose(std::span<const ReplicaMap::Requirement> quorums, uint64_t now_us) {
  const bool is_busy =
      now_us < std::exchange(last_turn_us_, now_us) + cluster::PeerLinks::kDeferredUs;
  const auto needs_no_peer = [](const ReplicaMap::Requirement& quorum) {
    return quorum.needed == 0;
  };
  chooses_all_ = !is_busy || now_us >= next_probe_us_ || now_us < awaited_until_us_ ||
                 std::ranges::any_of(quorums, needs_no_peer);
  if (chooses_all_) next_probe_us_ = now_us + kRoundTripProbeUs;
  for (const ReplicaMap::Requirement& quorum : quorums) choose_for(quorum, now_us);
}

void QuorumPeers::choose_all_from(uint64_t now_us) {
  awaited_until_us_ = now_us + kCopiesAwaitedUs;
}

void QuorumPeers::choose_for(const ReplicaMap::Requirement& quorum, uint64_t now_us) {
  unsigned chosen = 0;
  for (const Peer peer : quorum.peers) {
    if (!chooses_all_ && !tracker_.holds_lease(peer)) continue;
    select(peer, now_us);
    ++chosen;
  }
  const auto rank_of = [&](Peer peer) { return std::pair(expected_us(peer, now_us), peer); };
  for (const Peer peer : quorum.peers) {
    const auto is_quicker = [&](Peer other) {
      return !tracker_.holds_lease(other) && rank_of(other) < rank_of(peer);
    };
    if (chosen + std::ranges::count_if(quorum.peers, is_quicker) < quorum.needed)
      select(peer, now_us);
  }
}

void QuorumPeers::select(Peer peer, uint64_t now_us) {
  Timing& timing = peers_[peer];
  timing.chosen_turn = tracker_.last_turn();
  if (timing.timed_turn != 0) return;
  timing.timed_turn = timing.chosen_turn;
  timing.timed_since_us = now_us;
}

// Estimates the replica's round trip. An outstanding acknowledgement raises the estimate as soon as
// it is late, so that the next log entry is sent first to another replica.
uint64_t QuorumPeers::expected_us(Peer peer, uint64_t now_us) const {
  if (tracker_.is_down(peer)) return UINT64_MAX;
  const Timing& timing = peers_[peer];
  return std::max(timing.round_trip_us,
                  timing.timed_turn == 0 ? 0 : now_us - timing.timed_since_us);
}

void QuorumPeers::note_acknowledged(Peer peer, uint64_t turn, uint64_t now_us) {
  constexpr uint64_t kSmoothing = 8;
  Timing& timing = peers_[peer];
  if (timing.timed_turn == 0 || turn < timing.timed_turn) return;
  timing.timed_turn = 0;
  timing.round_trip_us =
      ((kSmoothing - 1) * timing.round_trip_us + now_us - timing.timed_since_us) / kSmoothing;
}

}  // namespace quorate::coordinator
