#include "quorate/coordinator/shard_cluster.h"

#include <algorithm>
#include <utility>

#include "quorate/cluster/data_format.h"
#include "quorate/coordinator/replication/hinted_handoff.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/mutants.h"
#include "quorate/storage/store/recovery/commit_records.h"
#include "quorate/storage/store/removal/key_pools.h"

#include "coordinator/election/elections.h"
#include "coordinator/election_events.h"
#include "coordinator/reads/eviction_requests.h"

namespace quorate::coordinator {
namespace {

using cluster::ClusterView;
using object::NodeId;

// Whether the connection to the node is too new to be worth replacing. A restarted node connects
// before gossip reports it, and a new connection would lose the responses in flight.
bool has_young_link(const cluster::PeerLinks& links, const NodeId& to, uint64_t now_us) {
  constexpr uint64_t kYoungLinkUs = 1'000'000;
  return std::ranges::any_of(links.established(), [&](const auto& link) {
    return link.outgoing && link.node == to && now_us < link.since_us + kYoungLinkUs;
  });
}

cluster::PeerLinksSettings with_lane(cluster::PeerLinksSettings settings, cluster::PeerLane lane,
                                     unsigned shard, unsigned shards) {
  settings.hello.lane = lane;
  settings.hello.lane_index = static_cast<uint16_t>(shard);
  settings.hello.shards = static_cast<uint16_t>(shards);
  return settings;
}

// How long a change of the ring waits for replicas to acknowledge the changes made under the old
// ring. If writes need a majority, the wait is limited, because a replica with uncommitted changes
// refuses them until the new ring is in use. That is safe: each such write has committed without
// that replica, or not at all.
uint64_t delivery_timeout_us(const ClusterView& view) {
  constexpr uint64_t kStrictTimeoutUs = 3'000'000;
  return view.may_discard_writes() ? kStrictTimeoutUs : UINT64_MAX;
}

bool is_empty(const storage::ShardStore& store) {
  for (unsigned db = 0; db < store.shape().databases; ++db) {
    if (store.keys(static_cast<uint16_t>(db)) != 0) return false;
  }
  return true;
}

}  // namespace

ShardCluster::ShardCluster(Parts parts, Settings settings)
    : scheduler_(parts.scheduler),
      shards_(settings.shards),
      on_silent_(std::move(settings.on_silent)),
      on_liveness_(std::move(settings.on_liveness)),
      joining_shards_(std::move(settings.joining_shards)),
      calls_(cluster::PeerCalls::Parts{parts.loop, parts.connector, parts.random, *this},
             with_lane(settings.links, cluster::PeerLane::data, settings.shard, settings.shards)),
      bulk_(cluster::PeerCalls::Parts{parts.loop, parts.connector, parts.random, bulk_directory_},
            with_lane(settings.links, cluster::PeerLane::bulk, settings.shard, settings.shards)),
      replicator_(
          Replicator::Parts{parts.loop, calls_, parts.scheduler, parts.actors, parts.directory},
          settings.replicator),
      copy_waits_(parts.loop, calls_, replicator_),
      repair_{parts.loop,   parts.random,        calls_, bulk_, parts.scheduler.store(),
              parts.actors, replicator_.access()},
      range_source_(repair_, settings.ranges),
      range_puller_(repair_, true),
      source_(repair_, replicator_.recent(), settings.source),
      puller_(repair_, range_puller_),
      comparison_(repair_, puller_),
      catch_up_(CatchUp::Parts{parts.loop, calls_, puller_}, settings.shard, settings.shards),
      reads_(QuorumReads::Parts{calls_, parts.scheduler, replicator_, parts.actors, catch_up_,
                                range_puller_},
             settings.reads),
      uses_(parts.loop, calls_, parts.scheduler.store()),
      evictions_(std::make_unique<EvictionRequests>(calls_, parts.scheduler, catch_up_)),
      election_events_(std::make_unique<ElectionEvents>(*this, std::move(settings.on_elected))),
      elections_(std::make_unique<Elections>(*election_events_, repair_, puller_, parts.scheduler)),
      terms_(*elections_),
      settles_(settings.settles),
      settled_({parts.loop, std::bind_front(&ShardCluster::claim, this),
                std::bind_front(&ShardCluster::settle, this)},
               settings.shard, settings.shards),
      replica_reads_({parts.loop, parts.random, calls_, parts.scheduler.store(), parts.actors,
                      replicator_, puller_, catch_up_, *elections_, settled_}),
      admission_({parts.scheduler, replicator_, reads_, settled_, replica_reads_, catch_up_,
                  puller_, *elections_, removals_, settles_, settings.heartbeat}),
      transfer_(SlotTransfer::Parts{parts.loop, puller_,
                                    [this] {
                                      return replicator_.has_delivered(
                                                 turn_of_ring_, delivery_timeout_us(*view_)) &&
                                             !replica_reads_.grants().fenced();
                                    },
                                    std::move(settings.on_transferred),
                                    [this] { return elections_->has_handed_over(); }},
                settings.shard, settings.shards),
      removals_(
          repair_, [this](const NodeId& node) { replicator_.offer(node); },
          [this](uint16_t slot) { renew(slot); }) {
  set_joining(true);
  replicator_.set_elections(*elections_);
  scheduler_.set_barrier(&replicator_);
  // No key may expire or be evicted until the first view names the leaders.
  scheduler_.store().removals().restrict_to([](uint16_t, Removal) { return false; });
}

bool ShardCluster::claim(uint16_t slot) {
  return !recovers_transactions() && view_->has_elections() && elections_->may_order_writes(slot);
}

// Whether recovery is still applying committed transactions. This node leads no slot until then.
bool ShardCluster::recovers_transactions() {
  return scheduler_.store().commit_records().recovering();
}

// Whether this node can hand over its leadership: its changes have reached the other replicas, and
// it waits for no revoked read lease to expire.
bool ShardCluster::has_finished_leading() {
  return !recovers_transactions() && !replica_reads_.grants().fenced() &&
         replicator_.has_delivered(turn_of_loss_, SettledSlots::kWaitUs);
}

void ShardCluster::accept(cluster::PeerLane lane, std::unique_ptr<runtime::Stream> stream) {
  cluster::PeerCalls& calls = lane == cluster::PeerLane::bulk ? bulk_ : calls_;
  calls.links().accept(std::move(stream));
}

void ShardCluster::leave(std::function<void()> drained) {
  admission_.close();
  elections_->give_up_leases();
  replica_reads_.set_enabled(false);
  calls_.drain(std::move(drained));
}

void ShardCluster::part() {
  // Send the responses that are still buffered first.
  calls_.links().release_deferred();
  calls_.flush();
  bulk_.flush();
  calls_.links().shut();
  bulk_.links().shut();
}

ShardCluster::~ShardCluster() {
  scheduler_.store().unsubscribe(storage::StoreEvent::local_change, replicator_);
  scheduler_.store().removals().restrict_to(nullptr);
  scheduler_.store().log().restrict_formats(nullptr);
  scheduler_.set_barrier(nullptr);
}

void ShardCluster::set_view(std::shared_ptr<const ClusterView> view) {
  const std::shared_ptr<const ClusterView> before = std::exchange(view_, std::move(view));
  const bool was_alone = std::exchange(alone_, view_->alone());
  const bool joins = before != nullptr && was_alone && !alone_;
  reports_catching_up_ = reports_catching_up_ || joins;
  if (joins && is_empty(scheduler_.store())) {
    caught_up_ = false;
    set_joining(true);
    pages_at_join_ = puller_.pages();
  }
  admission_.set_view(view_);
  const uint64_t last_turn = replicator_.turn_of_last_change();
  if (before == nullptr || before->ring_digest() != view_->ring_digest()) turn_of_ring_ = last_turn;
  if (before != nullptr && loses_slots(*before)) turn_of_loss_ = last_turn;
  replicator_.set_map(ReplicaMap::of(view_));
  reads_.set_view(view_);
  uses_.set_view(view_);
  evictions_->set_view(view_);
  puller_.set_reachable([this](const NodeId& node) { return seems_reachable(node); });
  catch_up_.set_view(view_);
  comparison_.set_view(view_);
  storage::ShardStore& store = scheduler_.store();
  if (alone_) {
    store.unsubscribe(storage::StoreEvent::local_change, replicator_);
  } else {
    store.subscribe(storage::StoreEvent::local_change, replicator_);
  }
  linked_ = view_->regions().is_linked();
  store.set_keeps_tombstones(!alone_ || linked_);
  store.core().set_sends_newest_changes(!alone_ && view_->may_discard_writes());
  store.log().restrict_formats([this](uint64_t format) { return all_can_read(format); });
  store.removals().set_clock_check(view_->clock());
  store.pools().set_returning(view_->self() != ClusterView::kNobody &&
                              view_->member(view_->self()).liveness ==
                                  cluster::Liveness::returning);
  scheduler_.set_alone(alone_);
  scheduler_.keys().set_has_elections(view_->may_discard_writes());
  replicator_.set_regions(linked_ ? regions_ : nullptr);
  store.removals().restrict_to(
      alone_ ? std::function<bool(uint16_t, Removal)>()
             : [this](uint16_t slot, Removal why) { return may_remove(slot, why); });
  if (before != nullptr) apply_health_changes(*before);
  settled_.set_view(view_);
  elections_->set_view(view_);
  replica_reads_.set_view(view_);
  offer_hints(store, replicator_, *view_, before.get());
  transfer_.set_view(view_);
  removals_.set_view(view_);
  if (regions_ != nullptr) regions_->view_changed();
  admission_.send_window().resume();
  report_liveness();
}

void ShardCluster::set_regions(LinkedRegions& regions) {
  regions_ = &regions;
  removals_.set_regions(regions_);
  uses_.set_regions(regions_);
}

// Whether this node may expire or evict a key of the slot, which removes it on all replicas. Only
// the elected leader may, and only while the slot has no prepared transaction. For an expiry it
// must also trust its clock and have heard from the replicas, or it could miss an extended TTL.
bool ShardCluster::may_remove(uint16_t slot, Removal why) {
  if (!view_->self_leads(slot)) return false;
  if (scheduler_.store().elections().intents().has_intent_in(slot)) return false;
  if (why == Removal::evicted && runtime::mutant(runtime::Mutant::eviction_without_term))
    return true;
  if (elections_->lacks_term(slot)) return false;
  if (why == Removal::evicted) return true;
  if (!view_->trusts(scheduler_.loop().clock())) return false;
  if (why == Removal::expired_unless_prolonged) {
    const auto is_alive = [this](ClusterView::Place place) {
      return view_->member(place).liveness == cluster::Liveness::alive;
    };
    return scheduler_.loop().clock().monotonic_us() >= reunion_ends_us_ &&
           std::ranges::all_of(view_->replicas(slot), is_alive);
  }
  admission_.check_for_pause();
  return settled_.settled(slot);
}

bool ShardCluster::may_conflict(std::span<const object::Key> keys, QuorumChoice quorums) const {
  if (linked_) return true;
  if (alone_) return false;
  const cluster::Quorum quorum = quorums.in(view_->quorum());
  if (2 * quorum.write <= quorum.replicas) return true;
  const cluster::ConflictPolicies& policies = view_->conflict_policies();
  return !policies.empty() &&
         std::ranges::any_of(keys, [&](const auto& key) { return policies.sloppy(key.name); });
}

bool ShardCluster::all_can_read(uint64_t format) const {
  if (!alone_ && view_->data_format() < format) return false;
  return regions_ == nullptr || !regions_->any_predates(format);
}

bool ShardCluster::loses_slots(const ClusterView& before) const {
  return !view_->self_leads(before.self_led_slots());
}

void ShardCluster::apply_health_changes(const ClusterView& before) {
  const uint64_t now_us = scheduler_.loop().clock().monotonic_us();
  for (const ClusterView::Node& node : before.members()) {
    const ClusterView::Place now = view_->find(node.id);
    const auto is_gone = [](const ClusterView::Node& of) {
      return of.is_given_up || of.liveness == cluster::Liveness::dead;
    };
    // Drop the connections to a dead node. If it came back, TCP's backoff would delay them for
    // about as long as it was down.
    const auto has_gone = [&](const ClusterView::Node& of) {
      return (is_gone(of) && !is_gone(node)) || (of.is_superseded && !node.is_superseded);
    };
    if (now != ClusterView::kNobody && has_gone(view_->member(now))) {
      for (cluster::PeerCalls* const calls : {&calls_, &bulk_}) {
        calls->links().drop(node.id, "it is dead or being removed");
      }
      if (view_->may_discard_writes() && view_->data_format() >= cluster::kConfigurationFormat)
        replicator_.in_sync().remove(node.id);
    }
    if (now == ClusterView::kNobody || view_->member(now).healthy() == node.healthy()) continue;
    constexpr uint64_t kReunionUs = 10'000'000;
    if (!node.healthy()) {
      reunion_ends_us_ = now_us + kReunionUs;
      replicator_.in_sync().admit(node.id);  // so that its first acknowledgement counts
    }
    for (cluster::PeerCalls* const calls : {&calls_, &bulk_}) {
      if (node.healthy()) {
        // The node has become unhealthy. Its connection stays open, because a node that shuts down
        // cleanly still responds to the remaining calls.
        calls->give_up_on(node.id);
      } else if (!has_young_link(calls->links(), node.id, now_us)) {
        calls->links().renew(node.id);
      }
    }
  }
}

void ShardCluster::note_restore(runtime::Task synced) {
  elections_->note_restore();
  settled_.doubt_all();
  scheduler_.when_synced(std::move(synced));
}

std::optional<NodeId> ShardCluster::route(uint16_t slot, Access access, QuorumChoice own) const {
  if (alone_) return {};
  // Any replica may serve a read, unless R = 1 and R + W > N. Such a read must be consistent
  // without asking another replica, and only the leader knows which writes are in flight.
  const cluster::Quorum wanted = own.in(view_->quorum());
  const bool anywhere = wanted.read > 1 || wanted.read + wanted.write <= wanted.replicas;
  if (access == Access::read && anywhere && view_->self_is_alive()) {
    const auto list = view_->preference_list(slot);
    if (std::ranges::contains(list, view_->self())) return {};
  }
  const ClusterView::Place place = view_->leader(slot);
  if (place == view_->self() || place == ClusterView::kNobody) return {};
  return view_->member(place).id;
}

std::optional<NodeId> ShardCluster::route(const object::Key& key, Access access,
                                          QuorumChoice own) const {
  const auto stand_ins = alone_ ? std::span<const ClusterView::Place>() : view_->stand_ins(key);
  if (stand_ins.empty()) [[likely]]
    return route(key.slot, access, own);
  if (stand_ins[0] == view_->self()) return {};
  return view_->member(stand_ins[0]).id;
}

bool ShardCluster::keeps_hints() const {
  return std::ranges::any_of(count_hints(repair_.store, *view_),
                             [](uint64_t keys) { return keys != 0; });
}

void ShardCluster::confirm_read(const object::SlotSet& slots, uint64_t promises,
                                std::move_only_function<void(bool)> done) {
  if (runtime::mutant(runtime::Mutant::keyspace_read_unconfirmed)) return done(true);
  if (elections_->promises() != promises) return done(false);
  const uint64_t now_us = scheduler_.loop().clock().latest_us();
  elections_->confirm_read(slots, admission_.leased_slots(now_us), std::move(done));
}

// For a key of another shard, this assumes that there is a read lease. Only that shard knows its
// leases, and it can still refuse the read.
bool ShardCluster::prefers_replica(const object::Key& key, bool reads_string,
                                   QuorumChoice own) const {
  const ReadLeaseHolder& leases = replica_reads_.leases();
  if (!leases.usable() || !own.empty()) return reads_string;
  if (!scheduler_.store().shape().owns(key.slot)) return true;
  return admission_.is_current(key, Admission::Certainty::to_read) ||
         (reads_string && !leases.has_lease_from_leader(key.slot));
}

// Reports changes of this shard's liveness. A shard is `returning`, and so yields the leadership to
// others, while it catches up, builds search indexes or is about to recover. Only its first
// catch-up counts, so that it keeps leading when another member joins. A new node is `returning`
// only once it has fetched data, so that an empty cluster does not change its leaders needlessly.
void ShardCluster::report_liveness() {
  using cluster::Liveness;
  caught_up_ = caught_up_ || (view_ != nullptr && !catch_up_.behind());
  const bool lacks_keys = !caught_up_ && pages_at_join_ != puller_.pages();
  const auto is_alive = [](const ClusterView::Node& node) {
    return node.liveness == Liveness::alive;
  };
  const bool lacks_indexes = builds_indexes_ && liveness_ == Liveness::returning && !alone_ &&
                             view_ != nullptr && std::ranges::any_of(view_->members(), is_alive);
  const bool is_returning = lacks_keys || lacks_indexes || elections_->is_about_to_recover();
  Liveness now = is_returning ? Liveness::returning : Liveness::alive;
  if (!scheduler_.store().write_refusal().empty()) now = Liveness::impaired;
  const bool is_due = caught_up_ && std::exchange(reports_catching_up_, false);
  if ((std::exchange(liveness_, now) != now || is_due) && on_liveness_) on_liveness_(now);
}

void ShardCluster::set_joining(bool joining) {
  if (std::exchange(joining_, joining) == joining) return;
  if (joining) {
    ++*joining_shards_;
  } else {
    --*joining_shards_;
  }
}

void ShardCluster::end_turn() {
  admission_.end_turn();
  report_liveness();
  if (joining_ && caught_up_ && elections_->is_complete_voter()) set_joining(false);
  replica_reads_.end_turn();
  elections_->end_turn();
  settled_.end_turn();
  reads_.end_turn();  // Runs even if alone: reads may be left from before the last peer left.
  puller_.end_turn();
  evictions_->end_turn();
  if (alone_) return;
  calls_.flush();
  bulk_.flush();
}

std::vector<NodeId> ShardCluster::healthy_among(std::span<const ClusterView::Place> holders) const {
  std::vector<NodeId> nodes;
  for (const ClusterView::Place place : holders) {
    const ClusterView::Node& node = view_->member(place);
    if (place != view_->self() && node.healthy()) nodes.push_back(node.id);
  }
  return nodes;
}

// Catches up on the slot, so that writes need no quorum read. It pulls from every healthy replica,
// because any of them may have the only copy of a write whose W was no majority.
void ShardCluster::settle(uint16_t slot, repair::SlotPuller::Done done) {
  if (!settles_) return;
  const auto replicas = view_->preference_list(slot);
  std::vector<NodeId> others = healthy_among(replicas);
  if (others.size() + 1 < view_->quorum().read) {
    return done(runtime::fail("too few other replicas can be reached"));
  }
  // Replicas whose data counts as lost are not waited for.
  const unsigned needed = std::min(view_->quorum().majority(), view_->count_remaining(replicas));
  const bool has_majority = elections_->term_of(slot) && view_->count_healthy(replicas) >= needed;
  if (view_->has_strict_writes() && !has_majority) {
    return done(runtime::fail("this node has no majority"));
  }
  puller_.pull(slot, std::move(others), std::move(done));
}

// Drops a damaged slot and pulls it again. One replica is enough as the source, because SlotSweep
// has checked that every replica has this node's changes.
void ShardCluster::renew(uint16_t slot) {
  storage::ShardStore& store = scheduler_.store();
  const std::vector<NodeId> others = healthy_among(view_->preference_list(slot));
  if (others.empty() || !renewing_.insert(slot).second) return;
  if (!store.damage().is_lost(slot)) {
    spdlog::warn("Slot {} has a damaged row: it is pulled from other nodes", slot);
    store.flusher().drop_slot(slot);
    elections_->note_dropped(slot);
    settled_.doubt_all();  // this node must not serve the slot without a quorum
  }
  // Rotate through the sources, because one of them may be damaged, too.
  const NodeId& from = others[renewals_++ % others.size()];
  puller_.pull(slot, from, [this, slot](const runtime::Status& status) {
    renewing_.erase(slot);
    if (status) scheduler_.store().damage().note_repaired(slot);  // otherwise SlotSweep retries
  });
}

// ---- cluster::PeerDirectory

void ShardCluster::on_up(const NodeId& node) {
  replicator_.on_up(node);
  elections_->confirm_terms_with(node);
  settled_.doubt(node);
}

std::optional<cluster::NodeAddress> ShardCluster::address_of(const NodeId& node) {
  if (view_ == nullptr) return {};
  const ClusterView::Place place = view_->find(node);
  if (place == ClusterView::kNobody) return {};
  return view_->member(place).address;
}

runtime::Status ShardCluster::judge(const cluster::PeerHello& peer) {
  if (view_ == nullptr || view_->find(peer.node) == ClusterView::kNobody) {
    return runtime::fail("it is not a member of this cluster");
  }
  if (view_->watermarks() != nullptr &&
      view_->watermarks()->has_forgotten(peer.last_seen_watermark)) {
    return runtime::fail("it has seen a later state of this node than the data directory has");
  }
  // Refuse a member that is being removed, because it may know only rings that are no longer in
  // use.
  if (view_->member(view_->find(peer.node)).is_given_up) {
    return runtime::fail("it is being removed from this cluster");
  }
  if (view_->member(view_->find(peer.node)).is_superseded) {
    return runtime::fail("it has missed removals of keys, and must restart empty");
  }
  if (peer.shards != shards_) {
    return runtime::fail("it has " + std::to_string(peer.shards) + " shard threads, this node " +
                         std::to_string(shards_) + ": all nodes must have the same number");
  }
  if (cluster::holds_older_format(peer, view_->member(view_->find(peer.node)).data_format)) {
    return runtime::fail(cluster::kReleaseTooOld);
  }
  return {};
}

uint64_t ShardCluster::last_seen_watermark(const NodeId& node) {
  return view_->watermarks() == nullptr ? 0 : view_->watermarks()->last_seen_of(node);
}

ClusterStats ShardCluster::stats() const {
  QUORATE_ASSERT(view_ != nullptr);
  ClusterStats stats;
  stats.reads = reads_.statistics().checks;
  stats.reads_failed = reads_.statistics().failed;
  stats.reads_hedged = reads_.statistics().hedged;
  stats.repaired_here = reads_.statistics().repaired_here;
  stats.repaired_there = reads_.statistics().repaired_there;
  stats.read_latency = reads_.latency();
  stats.write_latency = replicator_.latency();
  stats.uncertain_writes = replicator_.write_quorum().turns_timed_out();
  stats.changes_sent = replicator_.statistics().changes_sent;
  stats.changes_applied = replicator_.statistics().changes_applied;
  stats.compared = comparison_.total();
  stats.moving = transfer_.pulling();
  stats.catching_up = catch_up_.progress();
  stats.repair = comparison_.progress();
  stats.settled_slots = settled_.count();
  elections_->add_statistics(stats);
  stats.read_lease_slots = replica_reads_.leases().held_slots();
  stats.read_lease_revocations = replica_reads_.grants().revocations();
  stats.slots_to_take = transfer_.progress().slots;
  stats.slots_taken = transfer_.progress().pulled;
  for (const uint16_t slot : object::slots_of_shard(repair_.store.shape().shard, shards_)) {
    if (view_->self_leads(slot)) ++stats.led_slots;
  }
  const std::vector<uint64_t> kept = count_hints(repair_.store, *view_);
  for (size_t place = 0; place < kept.size(); ++place) {
    const cluster::ClusterView::Node& node = view_->members()[place];
    if (node.id == view_->self_id()) continue;
    stats.peers.push_back(replicator_.stats_of(node.id));
    stats.peers.back().healthy = node.healthy();
    stats.peers.back().hints = kept[place];
  }
  return stats;
}

}  // namespace quorate::coordinator
