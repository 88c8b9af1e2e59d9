#include "quorate/coordinator/reads/read_lease_holder.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/mutants.h"

#include "coordinator/election/elections.h"
#include "coordinator/reads/read_lease_messages.h"

namespace quorate::coordinator {
namespace {

constexpr uint64_t kReadLeaseRenewalUs = 100'000;
// The holder stops using a lease 2 % early, because the two clocks may run at rates 1 % apart.
constexpr uint64_t kReadLeaseUsableUs = kReadLeaseUs / 100 * 98;
// A lease is given up once no read has used it for this long, because it makes writes wait for this
// replica.
constexpr uint64_t kReadLeaseIdleUs = 5'000'000;
// Keys with uncommitted (pending) changes are tracked in this many hash buckets. A collision only
// sends a read to the leader.
constexpr size_t kPendingCells = 16'384;

}  // namespace

struct ReadLeaseHolder::Lease {
  void mark_pending(uint64_t key_hash, uint64_t sequence) {
    uint64_t& cell = pending[key_hash % kPendingCells];
    cell = std::max(cell, sequence);
    last_pending = std::max(last_pending, sequence);
  }
  bool is_pending(uint64_t key_hash) const {
    return all_pending > committed ||
           (last_pending > committed && pending[key_hash % kPendingCells] > committed);
  }
  bool is_valid(uint64_t now_us) const {
    return now_us < until_us || runtime::mutant(runtime::Mutant::read_lease_never_expires);
  }
  // Gives the lease up, and ignores the response to a request that is in flight.
  void drop() {
    term = until_us = 0;
    held = requested = {};
    grant.reset();
    ++drops;
  }

  uint64_t term = 0;  // 0: there is no lease
  uint64_t until_us = 0;
  uint64_t committed = 0, last_pending = 0;  // indexes in the leader's log
  std::vector<uint64_t> pending;             // by key hash: the log entry that a read waits for
  uint64_t all_pending = 0;                  // no key is read until this log entry has committed
  bool was_read = false;                     // in this pass of the event loop
  object::SlotSet held;

  object::NodeId grantor{};
  object::SlotSet eligible;            // the slots that the grantor leads and this shard stores
  object::SlotSet requested;           // requested, and since then neither verified nor repaired
  object::SlotSet differing;           // version vector mismatches, for the next request
  std::optional<LeaseResponse> grant;  // kept until its `sequence` has committed
  bool requesting = false;
  uint64_t drops = 0, merges = 0;
  uint64_t next_request_us = 0, wanted_until_us = 0;
};

ReadLeaseHolder::ReadLeaseHolder(const ReadLeaseParts& parts) : parts_(parts) {
  parts_.calls.serve<LeaseNotice>(std::bind_front(&ReadLeaseHolder::serve, this));
}

ReadLeaseHolder::~ReadLeaseHolder() = default;

void ReadLeaseHolder::set_view(std::shared_ptr<const cluster::ClusterView> view) {
  const auto before = std::exchange(view_, std::move(view));
  usable_ = enabled_ && allows_read_leases(*view_) && view_->self_is_alive();
  by_place_.assign(view_->members().size(), nullptr);
  for (auto& [grantor, lease] : leases_) lease->eligible = {};
  const storage::ShardStore::Shape& shape = parts_.store.shape();
  view_->slots_of(view_->self()).for_each_of_shard(shape.shard, shape.shards, [&](uint16_t slot) {
    if (!usable_ || view_->self_leads(slot)) return;
    const cluster::ClusterView::Place place = view_->leader(slot);
    if (by_place_[place] == nullptr) {
      auto& lease = leases_[view_->member(place).id];
      if (lease == nullptr) lease = std::make_unique<Lease>();
      lease->grantor = view_->member(place).id;
      by_place_[place] = lease.get();
    }
    by_place_[place]->eligible.add(slot);
  });
  const bool new_ring = before != nullptr && before->ring_digest() != view_->ring_digest();
  for (auto& [grantor, lease] : leases_) {
    if (new_ring || lease->eligible.empty()) release(*lease);
    lease->held.keep(lease->eligible);
    lease->requested.keep(lease->eligible);
  }
}

void ReadLeaseHolder::set_enabled(bool enabled) {
  if (std::exchange(enabled_, enabled) != enabled && view_ != nullptr) set_view(view_);
}

ReadLeaseHolder::Lease* ReadLeaseHolder::lease_for(uint16_t slot) const {
  const cluster::ClusterView::Place place = usable_ ? view_->leader(slot) : UINT16_MAX;
  return place < by_place_.size() ? by_place_[place] : nullptr;
}

ReadLeaseHolder::Lease* ReadLeaseHolder::find(const object::NodeId& grantor, uint64_t term) const {
  const auto at = leases_.find(grantor);
  return term != 0 && at != leases_.end() && at->second->term == term ? at->second.get() : nullptr;
}

// ---- reading

bool ReadLeaseHolder::may_read(const object::Key& key, uint64_t now_us) {
  Lease* const lease = lease_for(key.slot);
  if (lease == nullptr) return false;
  lease->was_read = true;
  return lease->is_valid(now_us) && lease->held.contains(key.slot) &&
         (!lease->is_pending(key.hash) || runtime::mutant(runtime::Mutant::pending_key_read)) &&
         !parts_.store.damage().is_damaged(key.slot) && !expires_soon(key) &&
         !view_->conflict_policies().sloppy(key.name);
}

object::SlotSet ReadLeaseHolder::readable_slots(uint64_t now_us) {
  object::SlotSet slots;
  for (Lease* const lease : by_place_) {
    if (lease == nullptr) continue;
    lease->was_read = true;
    if (lease->is_valid(now_us)) slots.add(lease->held);
  }
  return slots;
}

// Whether the key or one of its fields may expire within the duration of a lease. Such a key is not
// read here, because only the leader's clock decides whether it has expired.
bool ReadLeaseHolder::expires_soon(const object::Key& key) const {
  const storage::Entry* const entry = parts_.store.find(key);
  if (!storage::is_visible(entry)) return false;
  const storage::Collection* const elements = entry->collection();
  if (entry->expiry_ms() == 0 && elements == nullptr) return false;
  const uint64_t soon_ms = parts_.store.now_ms() + kReadLeaseUs / 1000 + view_->clock().lag_ms;
  return !entry->live_at(soon_ms) || (elements != nullptr && elements->next_expiry_ms() <= soon_ms);
}

bool ReadLeaseHolder::has_lease_from_leader(uint16_t slot) const {
  const Lease* const lease = lease_for(slot);
  return lease != nullptr && parts_.loop.clock().monotonic_us() < lease->until_us;
}

size_t ReadLeaseHolder::held_slots() const {
  size_t slots = 0;
  for (const auto& [grantor, lease] : leases_) {
    if (parts_.loop.clock().monotonic_us() < lease->until_us) slots += lease->held.size();
  }
  return slots;
}

// ---- requesting

void ReadLeaseHolder::end_turn() {
  const uint64_t now = parts_.loop.clock().monotonic_us();
  active_ = false;
  for (Lease* const lease : by_place_) {
    if (lease == nullptr) continue;
    if (std::exchange(lease->was_read, false)) lease->wanted_until_us = now + kReadLeaseIdleUs;
    const bool due = now >= lease->next_request_us && now < lease->wanted_until_us;
    if (due && !lease->requesting && !parts_.catch_up.behind()) request(*lease);
    if (lease->term != 0 && now >= lease->wanted_until_us) release(*lease);
    active_ = active_ || lease->term != 0 || lease->requesting;
  }
}

void ReadLeaseHolder::request(Lease& lease) {
  LeaseRequest request{view_->ring_digest(), 0, {}, std::exchange(lease.differing, {})};
  if (!lease.grant) {
    request.wanted = lease.eligible;
    request.wanted.remove(lease.held);
    request.wanted.remove(pulling_);
    lease.requested = request.wanted;
  }
  const uint64_t now = parts_.loop.clock().monotonic_us();
  lease.next_request_us = now + kReadLeaseRenewalUs;
  lease.requesting = true;
  auto done = [this, &lease, now, drops = lease.drops,
               merges = lease.merges](cluster::CallResult<LeaseResponse> response) {
    lease.requesting = false;
    if (!response || drops != lease.drops) return;
    if (merges == lease.merges) lease.all_pending = std::min(lease.all_pending, response->sequence);
    granted(lease, now, std::move(*response));
  };
  parts_.calls.call(lease.grantor, request, kReadLeaseUs, std::move(done));
}

void ReadLeaseHolder::granted(Lease& lease, uint64_t requested_us, LeaseResponse response) {
  if (response.term == 0) return lease.drop();
  if (std::exchange(lease.term, response.term) != response.term) {
    // This is a new lease, not a renewal. Writes did not wait for this replica between the two
    // leases, so every slot must be verified again.
    lease.held = {};
    lease.grant.reset();
    lease.committed = lease.last_pending = 0;
    lease.pending.assign(kPendingCells, 0);
  }
  lease.until_us = requested_us + kReadLeaseUsableUs;
  const uint64_t committed = response.committed;
  if (!response.slots.empty()) lease.grant = std::move(response);
  commit(lease, committed);
}

void ReadLeaseHolder::release(Lease& lease) {
  const uint64_t term = lease.term;
  const bool valid = parts_.loop.clock().monotonic_us() < lease.until_us;
  lease.drop();
  if (!valid) return;
  parts_.calls.call(lease.grantor, LeaseRequest{0, term, {}, {}}, kReadLeaseUs, [](const auto&) {});
}

// ---- tracking the leader's commits

void ReadLeaseHolder::commit(Lease& lease, uint64_t sequence) {
  lease.committed = std::max(lease.committed, sequence);
  if (lease.grant && lease.committed >= lease.grant->sequence) verify_new_slots(lease);
}

// Starts to hold the granted slots whose version vectors equal the leader's, and pulls the others.
// A slot is skipped if this replica has since voted for another node, because that node may commit
// changes without regard to the lease.
void ReadLeaseHolder::verify_new_slots(Lease& lease) {
  const std::optional<LeaseResponse> grant = std::exchange(lease.grant, std::nullopt);
  if (!grant) return;
  const object::ActorId actor =
      parts_.actors.find(grant->actor).value_or(object::ActorId{UINT32_MAX});
  for (const GrantedSlot& granted : grant->slots) {
    const uint16_t slot = granted.slot;
    if (!lease.requested.contains(slot) || !parts_.elections.follows(lease.grantor, slot)) {
      continue;
    }
    lease.requested.remove(slot);
    const uint64_t digest =
        clock_digest(parts_.store.clocks().clock(slot), {actor, granted.last_dot}, parts_.actors);
    if (digest == granted.digest || runtime::mutant(runtime::Mutant::lease_without_clocks)) {
      lease.held.add(slot);
      continue;
    }
    lease.differing.add(slot);
    pulling_.add(slot);
    parts_.puller.pull(slot, lease.grantor,
                       [this, slot](const runtime::Status&) { pulling_.remove(slot); });
  }
}

void ReadLeaseHolder::serve(const object::NodeId& from, const LeaseNotice& notice,
                            cluster::Responder<wire::Nothing> reply) {
  Lease* const lease = find(from, notice.term);
  if (notice.kind == LeaseNotice::Kind::commit) {
    if (lease != nullptr) commit(*lease, notice.sequence);
  } else if (const auto at = leases_.find(from); at != leases_.end()) {
    at->second->drop();
  }
  reply({});
}

void ReadLeaseHolder::received(const object::NodeId& from, const LeaseStamp& stamp) {
  if (Lease* const lease = find(from, stamp.term)) commit(*lease, stamp.committed);
}

bool ReadLeaseHolder::note_change(const object::Change& change, uint64_t key_hash,
                                  const ChangeSender& from) {
  Lease* const lease = from.stamp.term == 0 ? nullptr : lease_for(change.slot);
  if (lease == nullptr || lease->term != from.stamp.term) return false;
  if (object::is_flush(change.kind)) {
    merged(change.slot);  // A flush changes keys that it does not name.
  } else {
    lease->mark_pending(key_hash, from.stamp.sequence);
  }
  return true;
}

// Stops holding a slot that a repair has changed. The repair may have brought one key of an atomic
// write whose other keys have not arrived yet. So no key of any slot is read under this lease until
// all that the leader has written so far has committed.
void ReadLeaseHolder::merged(uint16_t slot) {
  Lease* const lease = active_ ? lease_for(slot) : nullptr;
  if (lease == nullptr || runtime::mutant(runtime::Mutant::holder_merges_silently)) return;
  lease->held.remove(slot);
  lease->requested.remove(slot);
  lease->all_pending = UINT64_MAX;
  ++lease->merges;
  lease->next_request_us = 0;
}

}  // namespace quorate::coordinator
