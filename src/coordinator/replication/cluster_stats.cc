#include "quorate/coordinator/replication/cluster_stats.h"

#include <algorithm>

namespace quorate::coordinator {

void ClusterStats::add(const ClusterStats& other) {
  reads += other.reads;
  reads_failed += other.reads_failed;
  reads_hedged += other.reads_hedged;
  repaired_here += other.repaired_here;
  repaired_there += other.repaired_there;
  read_latency.add(other.read_latency);
  write_latency.add(other.write_latency);
  uncertain_writes += other.uncertain_writes;
  led_slots += other.led_slots;
  settled_slots += other.settled_slots;
  term = std::max(term, other.term);
  elections_won += other.elections_won;
  discarded_keys += other.discarded_keys;
  recovering_slots += other.recovering_slots;
  waiting_slots += other.waiting_slots;
  rollbacks += other.rollbacks;
  replaced_slots += other.replaced_slots;
  read_lease_slots += other.read_lease_slots;
  read_lease_revocations += other.read_lease_revocations;
  slots_to_take += other.slots_to_take;
  slots_taken += other.slots_taken;
  compared.add(other.compared);
  moving.add(other.moving);
  catching_up.add(other.catching_up);
  repair.add(other.repair);
  changes_sent += other.changes_sent;
  changes_applied += other.changes_applied;
  for (const Peer& peer : other.peers) {
    const auto at = std::ranges::find(peers, peer.id, &Peer::id);
    if (at == peers.end()) {
      peers.push_back(peer);
      continue;
    }
    at->unacknowledged_bytes += peer.unacknowledged_bytes;
    at->lag_us = std::max(at->lag_us, peer.lag_us);
    at->healthy = at->healthy && peer.healthy;
    at->behind = at->behind || peer.behind;
    at->hints += peer.hints;
  }
}

}  // namespace quorate::coordinator
