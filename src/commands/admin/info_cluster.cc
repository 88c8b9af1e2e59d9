// The sections of INFO about the cluster.
#include "commands/admin/info_cluster.h"

#include <algorithm>
#include <fmt/format.h>
#include <utility>

#include "quorate/commands/admin/info_section.h"

namespace quorate::redis {
namespace {

// Uses the format of Redis's section Latencystats.
std::string percentiles(const coordinator::LatencyHistogram& of) {
  return fmt::format("p50={},p99={},p99.9={}", of.percentile_us(0.5), of.percentile_us(0.99),
                     of.percentile_us(0.999));
}

void write_numbered_notes(std::string_view prefix,
                          const std::vector<cluster::MembershipNotes::Note>& notes,
                          InfoSection& out) {
  for (size_t i = 0; i < notes.size(); ++i) {
    out.field(fmt::format("{}{}", prefix, i),
              fmt::format("{} ({})", notes[i].node, notes[i].reason));
  }
}

}  // namespace

void write_cluster(const NodeStats& stats, InfoSection& out) {
  out.field("cluster_enabled", stats.is_cluster ? 1 : 0);
}

void write_quorum(const NodeStats& stats, InfoSection& out) {
  const coordinator::ClusterStats& cluster = stats.shards.cluster;
  // A node that was never meant to be in a cluster lacks no copies.
  const bool is_lone = stats.view.alone() && stats.view.notes().seeds <= 1;
  const unsigned copies = is_lone ? 1 : stats.view.configured().replicas;
  uint64_t without_quorum = 0, under_replicated = 0;
  for (uint16_t slot = 0; slot < object::kSlots; ++slot) {
    without_quorum += stats.view.healthy_replicas(slot) < stats.view.quorum().write ? 1 : 0;
    under_replicated += stats.view.healthy_replicas(slot) < copies ? 1 : 0;
  }
  out.field("members", stats.view.members().size());
  out.field("members_healthy", stats.view.healthy_members());
  out.field("slots_without_quorum", without_quorum);
  out.field("slots_under_replicated", under_replicated);
  const cluster::ClusterView& view = stats.view;
  out.field("coordinators", cluster::kCoordinatorsNames[std::to_underlying(view.coordinators())]);
  if (view.has_one_leader()) {
    const cluster::NodeAddress& address = view.member(view.leader(0)).address;
    out.field("coordinator", fmt::format("{}:{}", address.ip, address.port));
  }
  out.field("clock_wrong", view.clock().status == runtime::ClockCheck::Status::wrong ? 1 : 0);
  out.field("clock_offset_ms", view.clock().offset_ms);
  out.field("data_format", view.data_format());
  out.field("election_term", cluster.term);
  out.field("elections_won", cluster.elections_won);
  out.field("election_discarded_keys", cluster.discarded_keys);
  out.field("election_waiting_slots", cluster.waiting_slots);
  out.field("election_rollbacks", cluster.rollbacks);
  out.field("election_replaced_slots", cluster.replaced_slots);
  out.field("recovering_slots", cluster.recovering_slots);
  out.field("disk_stalled", view.notes().has_stalled_disk ? 1 : 0);
  out.field("coordinated_slots", cluster.led_slots);
  out.field("settled_slots", cluster.settled_slots);
  out.field("read_lease_slots", cluster.read_lease_slots);
  out.field("read_lease_revocations", cluster.read_lease_revocations);
  out.field("joining_slots", cluster.slots_to_take);
  out.field("joining_slots_taken", cluster.slots_taken);
  out.field("compared_slots", cluster.compared.slots);
  out.field("compared_slots_differing", cluster.compared.differing);
  out.field("changes_sent", cluster.changes_sent);
  out.field("changes_applied", cluster.changes_applied);
  out.field("quorum_reads", cluster.reads);
  out.field("quorum_reads_failed", cluster.reads_failed);
  out.field("quorum_reads_hedged", cluster.reads_hedged);
  out.field("quorum_reads_repaired_here", cluster.repaired_here);
  out.field("quorum_reads_repaired_there", cluster.repaired_there);
  out.field("quorum_writes_uncertain", cluster.uncertain_writes);
  out.field("quorum_read_waits", cluster.read_latency.total());
  out.field("quorum_read_wait_usec", cluster.read_latency.sum_us());
  out.field("quorum_write_waits", cluster.write_latency.total());
  out.field("quorum_write_wait_usec", cluster.write_latency.sum_us());
  out.field("latency_percentiles_usec_quorum_read", percentiles(cluster.read_latency));
  out.field("latency_percentiles_usec_quorum_write", percentiles(cluster.write_latency));
}

// Hints are what this node holds for unreachable members until they return: queued changes in
// memory, and the keys for which it stands in.
void write_hints(const NodeStats& stats, InfoSection& out) {
  uint64_t targets = 0, bytes = 0, oldest_us = 0, dropped = 0, keys = 0;
  for (const auto& peer : stats.shards.cluster.peers) {
    if (peer.behind) ++dropped;
    keys += peer.hints;
    if (peer.healthy || peer.unacknowledged_bytes == 0) continue;
    ++targets;
    bytes += peer.unacknowledged_bytes;
    oldest_us = std::max(oldest_us, peer.lag_us);
  }
  out.field("hints_targets", targets);
  out.field("hints_bytes", bytes);
  out.field("hints_oldest_ms", oldest_us / 1000);
  out.field("hints_keys", keys);
  out.field("hints_dropped_targets", dropped);
}

void write_peers(const NodeStats& stats, InfoSection& out) {
  for (const auto& peer : stats.shards.cluster.peers) {
    const auto place = stats.view.find(peer.id);
    if (place == cluster::ClusterView::kNobody) continue;
    const cluster::NodeAddress& address = stats.view.member(place).address;
    out.field("peer_" + object::node_id_text(peer.id),
              fmt::format("healthy={},behind={},unacknowledged_bytes={},lag_ms={},address={}:{}",
                          peer.healthy ? 1 : 0, peer.behind ? 1 : 0, peer.unacknowledged_bytes,
                          peer.lag_us / 1000, address.ip, address.port));
  }
  const cluster::MembershipNotes& notes = stats.view.notes();
  write_numbered_notes("awaited_seed_", notes.awaited_seeds, out);
  write_numbered_notes("refused_address_", notes.refused_addresses, out);
  for (const auto& [id, reason] : notes.refused_members) out.field("refused_member_" + id, reason);
}

void write_regions(const NodeStats& stats, InfoSection& out) {
  using Stage = cluster::RegionIdentity::Stage;
  const RegionStats& regions = stats.shards.regions;
  const Stage stage = stats.view.regions().identity.stage;
  out.field("region", stats.settings.region.name);
  out.field("region_stage", region_stage_text(stage));
  if (stage == Stage::copying) out.field("region_copied_slots", regions.copied_slots);
  out.field("region_links", regions.links.size());
  for (const auto& [region, link] : regions.links) {
    out.field(
        "regionlink_" + region,
        fmt::format("state={},up={:d},lag_ms={},queued_bytes={},slots_behind={},"
                    "clock_skew_ms={},round_trip_ms={},sent_bytes={},received_bytes={},fault={}",
                    link_state_text(link.state), link.state <= LinkState::catching_up, link.lag_ms,
                    link.queued_bytes, link.slots_behind, link.clock_skew_ms, link.round_trip_ms,
                    link.sent_bytes, link.received_bytes, link_fault_text(link.fault)));
    if (!link.error.empty()) out.field("regionerror_" + region, link.error);
  }
}

}  // namespace quorate::redis
