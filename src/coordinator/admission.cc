// The checks before a command may use its keys (admission.h). A slot is *settled* once its leader
// has every acknowledged change (settled_slots.h). A *loose* write needs no majority.
#include "quorate/coordinator/admission.h"

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <fmt/format.h>
#include <string>
#include <utility>

#include "quorate/coordinator/rebalancing/slot_sweep.h"
#include "quorate/coordinator/replication/enough_replicas.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/mutants.h"
#include "quorate/storage/store/consensus/intent_kinds.h"

#include "coordinator/election/elections.h"

namespace quorate::coordinator {
namespace {

using runtime::ErrorCode;

// The process counts as paused if this much time lies between two passes of the event loop. A
// running shard makes a pass at least every 100 ms, and no other node takes over sooner than this.
constexpr uint64_t kPauseUs = cluster::PeerCalls::kSilenceUs;
constexpr std::string_view kAwaitsElection = "the last write of the key is waiting for an election";

// A read of a collection waits this long for the slot's catch-up before it tries a quorum read.
constexpr uint64_t kSettleWaitUs = 100'000;

std::unexpected<runtime::Error> try_again(const char* reason) {
  return runtime::fail(ErrorCode::try_again, reason);
}

bool is_blind() { return runtime::mutant(runtime::Mutant::all_slots_assumed_settled); }

// Fails if the local storage refuses writes. The error is -TRYAGAIN, because another node takes
// over once gossip reports this one as impaired.
runtime::Status can_store(const storage::ShardStore& store) {
  if (store.write_refusal().empty()) return {};
  return try_again("this node's storage does not accept writes");
}

}  // namespace

// How far the checks of one key of a command have come.
struct Admission::Progress {
  object::Key key;
  uint32_t generation = 0;  // SettledSlots::generation() at the last check
  bool loaded = false;      // if set, a key that is not in memory does not exist
  bool read = false;        // the local copy is as new as that of a read quorum
  bool lease_awaited = false, commit_awaited = false;
  bool is_spreading = false;  // The quorum read is run to copy sub-majority writes to a majority.
  bool reads_all = true;      // the quorum read includes every healthy replica
};

// A command that waits to be admitted.
struct Admission::Ticket {
  boost::container::small_vector<Progress, 1> keys;
  Need need = Need::read;
  QuorumChoice own;
  ShardScheduler::Run run;         // null from look_ahead() until admit()
  std::vector<std::string> names;  // copies of the key names, for look_ahead() only
  runtime::Status status;
  size_t waits = 0;

  bool changes() const { return need != Need::read; }
  bool looks_ahead() const { return run == nullptr; }
  // Sets the command's error. Always returns false, which for the await_*() functions means that
  // the command does not wait.
  bool refuse(std::string_view reason, ErrorCode code = ErrorCode::try_again) {
    status = runtime::fail(code, std::string(reason));
    return false;
  }
};

// A quorum read of a large collection, which may have to transfer all of it to a replica.
struct Admission::LargeRead {
  TicketRef ticket;
  Progress& at;
  bool ended = false;
};

Admission::Admission(Parts parts)
    : parts_(parts),
      clock_(parts.scheduler.loop().clock()),
      intents_(parts.scheduler.store().elections().intents()),
      send_window_(parts.scheduler.loop(), parts.replicator) {}

// Detects that this process was stopped or got no CPU time, and then distrusts its leadership and
// its local copies. Another node may have been elected meanwhile, and old requests in the sockets
// are read before the cluster view shows that.
void Admission::check_for_pause() {
  const uint64_t now = clock_.monotonic_us();
  if (now < last_turn_us_ + kPauseUs) [[likely]]
    return;
  const uint64_t since_us = std::exchange(last_turn_us_, now);
  // A long command causes no failover, because the control thread keeps responding to probes.
  if (parts_.heartbeat != nullptr && !parts_.heartbeat->has_stopped(since_us, now)) return;
  ++pauses_;
  parts_.elections.doubt_terms();
  parts_.settled.doubt_all();
}

void Admission::end_turn() {
  check_for_pause();
  last_turn_us_ = clock_.monotonic_us();
  if (!large_reads_.empty()) end_large_reads();
}

// Resumes the commands that wait for the quorum read of a large collection but now have a lease.
void Admission::end_large_reads() {
  std::erase_if(large_reads_, [this](const std::shared_ptr<LargeRead>& read) {
    if (read->ended || !is_current(read->at.key, Certainty::to_read)) return read->ended;
    read->ended = true;
    read->at.loaded = false;
    parts_.scheduler.loop().post([this, ticket = read->ticket] { resume(ticket); });
    return true;
  });
}

// ---- whether the local copy is current

bool Admission::is_current(const object::Key& key, Certainty wanted) const {
  const uint16_t slot = key.slot;
  if (has_intent(key)) [[unlikely]]
    return false;
  if (!view_->self_leads(slot)) {
    return wanted != Certainty::to_change && trusts_clock() &&
           parts_.replica_reads.leases().may_read(key, now_us());
  }
  if (parts_.replica_reads.grants().fenced()) return false;
  if (wanted == Certainty::to_change) {
    return parts_.settled.settled(slot) && view_->stand_ins(key).empty();
  }
  if (!has_lease(slot) || !lease_counts(key)) return false;
  const Replicator& replicator = parts_.replicator;
  const bool keeps_copies =
      parts_.reads.two_copies_are_quorum() && replicator.has_delivered_earlier_incarnations();
  if (keeps_copies && !replicator.has_pending_changes(slot)) return true;
  if (wanted == Certainty::to_reply || replicator.has_too_few_copies(slot)) return false;
  // The slot may have uncommitted changes. A collection is read locally even so, because a quorum
  // read of one that keeps changing may never find two replicas that agree.
  return (keeps_copies && wanted == Certainty::to_read_after_commit) || is_collection(key);
}

bool Admission::has_lease(uint16_t slot) const {
  const bool is_settled =
      parts_.settled.settled(slot) || runtime::mutant(runtime::Mutant::lease_never_expires);
  return is_settled && !is_closed() && parts_.elections.has_lease(slot, now_us());
}

object::SlotSet Admission::leased_slots(uint64_t now_us) const {
  object::SlotSet slots = parts_.elections.leased_slots(now_us);
  slots.keep(parts_.settled.all());
  return slots;
}

bool Admission::has_intent(const object::Key& key) const {
  const uint64_t seed = parts_.scheduler.store().shape().hash_seed;
  return storage::is_locked_by_intent(intents_, key, seed) &&
         !runtime::mutant(runtime::Mutant::intent_ignored);
}

uint64_t Admission::now_us() const {
  if (now_us_ == 0) now_us_ = clock_.latest_us();
  return now_us_;
}

// Whether a leader lease is enough to read the key locally. The lease only excludes other leaders.
// This node must also have caught up, its timed-out writes must have reached the healthy replicas,
// and the key must not use a sloppy quorum.
bool Admission::lease_counts(const object::Key& key) const {
  return !parts_.catch_up.behind() && parts_.replicator.has_delivered_timed_out() &&
         !view_->conflict_policies().sloppy(key.name);
}

bool Admission::shows_uncommitted(const object::Key& key) const {
  return parts_.replicator.has_pending_changes(key.slot) &&
         !parts_.replicator.has_too_few_copies(key.slot);
}

bool Admission::is_collection(const object::Key& key) const {
  const storage::Entry* const entry = parts_.scheduler.store().find(key);
  return entry != nullptr && entry->form() == storage::Form::collection;
}

bool Admission::has_expired(const object::Key& key) const {
  const storage::ShardStore& store = parts_.scheduler.store();
  const storage::Entry* const entry = store.find(key);
  return storage::is_visible(entry) && entry->expiry_ms() != 0 &&
         !entry->live_at(store.due_ms() + view_->clock().lag_ms);
}

// ---- fast paths

bool Admission::pass(const object::Key& key, Need need, QuorumChoice own) {
  if (is_closed() || view_->alone() || !parts_.scheduler.ready({&key, 1})) return false;
  if (need != Need::change) {
    return need == Need::read && own.empty() && is_current(key, Certainty::to_read_after_commit);
  }
  check_for_pause();
  return !is_blind() && is_current(key, Certainty::to_change) &&
         view_->healthy_replicas(key.slot) >= own.in(view_->quorum()).write &&
         can_store(parts_.scheduler.store()) && send_window_.is_open(key.slot) &&
         !meets_other_kind(key, own);
}

bool Admission::meets_other_kind(const object::Key& key, QuorumChoice own) {
  const unsigned write = own.in(view_->quorum()).write;
  Group* const group = parts_.elections.group_of_mixed_write(key, write);
  if (group == nullptr) return false;
  const Durability durability = parts_.elections.durability_of(key.name, write);
  return group->obstacle_to(key, durability, false) != Group::Obstacle::none;
}

bool Admission::rely_on(std::span<const uint16_t> slots) {
  if (view_->alone()) return true;
  check_for_pause();
  const bool all = trusts_clock() && can_store(parts_.scheduler.store()) &&
                   std::ranges::all_of(slots, [&](uint16_t slot) {
                     return view_->self_leads(slot) && parts_.settled.settled(slot) &&
                            view_->healthy_replicas(slot) >= view_->quorum().write;
                   });
  if (!all) std::ranges::for_each(slots, [this](uint16_t slot) { hurry(slot); });
  return all;
}

void Admission::hurry(uint16_t slot) {
  if (parts_.settled.settled(slot)) return;
  parts_.settled.hurry(slot);
  parts_.puller.hurry(slot);
}

// ---- the slow path

Admission::TicketRef Admission::make_ticket(std::span<const object::Key> keys, Need need,
                                            QuorumChoice own) {
  auto ticket = std::make_shared<Ticket>();
  for (const object::Key& key : keys) ticket->keys.push_back({key});
  ticket->need = need;
  ticket->own = own;
  return ticket;
}

Admission::TicketRef Admission::look_ahead(std::span<const object::Key> keys, Need need,
                                           QuorumChoice own) {
  TicketRef ticket = make_ticket(keys, need, own);
  ticket->names.reserve(keys.size());
  for (Progress& at : ticket->keys) at.key.name = ticket->names.emplace_back(at.key.name);
  check(ticket);
  return ticket;
}

void Admission::admit(std::span<const object::Key> keys, Need need, QuorumChoice own,
                      ShardScheduler::Run run) {
  admit(make_ticket(keys, need, own), std::move(run));
}

void Admission::admit(const TicketRef& ticket, ShardScheduler::Run run) {
  ticket->run = std::move(run);
  for (Progress& at : ticket->keys) {
    at.loaded = false;
    // A loaded key must not leave memory while the command waits for another key.
    if (ticket->keys.size() > 1) parts_.scheduler.store().pins().retain(at.key.slot);
  }
  if (ticket->waits != 0) return;  // The loads and reads of look_ahead() will resume the ticket.
  if (!ticket->changes()) return check(ticket);
  SendWindowQueue::Slots slots;
  for (const Progress& at : ticket->keys) slots.push_back(at.key.slot);
  send_window_.when_open(std::move(slots), [this, ticket] { check(ticket); });
}

// Checks all keys and starts their waits in parallel. Finishes the ticket if none has to wait.
void Admission::check(const TicketRef& ticket) {
  for (bool waited = true; waited && ticket->status;) {
    check_for_pause();
    waited = false;
    ticket->waits = 1;
    for (Progress& at : ticket->keys) {
      if (ticket->status && check_key(ticket, at)) waited = true;
    }
    if (--ticket->waits != 0) return;
  }
  if (!ticket->looks_ahead()) finish(*ticket);
}

void Admission::resume(const TicketRef& ticket) {
  QUORATE_ASSERT(ticket->waits > 0);
  if (--ticket->waits == 0) check(ticket);
}

void Admission::finish(Ticket& ticket) {
  QUORATE_ASSERT(ticket.waits == 0 && ticket.run != nullptr);  // a command runs exactly once
  std::exchange(ticket.run, nullptr)(std::move(ticket.status));
  if (ticket.keys.size() == 1) return;
  for (const Progress& at : ticket.keys) parts_.scheduler.store().pins().release(at.key.slot);
}

bool Admission::check_key(const TicketRef& ticket, Progress& at) {
  const object::Key& key = at.key;
  ticket->status = refusal(*ticket, key);
  if (!ticket->status) return false;
  if (parts_.replica_reads.grants().fenced()) return await_revocation(ticket, at);
  if (at.loaded ? parts_.scheduler.lock_table().taken(key) : !parts_.scheduler.ready({&key, 1})) {
    return await_load(ticket, at);
  }
  at.loaded = true;
  if (view_->alone()) return false;
  if (waits_for_intent(*ticket, key)) {
    return ticket->refuse("a transaction on the key is not complete yet");
  }
  // Reads and writes with a sloppy quorum skip the leadership checks below. Such writes need no
  // leader, because concurrent ones become siblings.
  if (!ticket->changes() || has_stand_ins(*ticket, key)) return await_read(ticket, at);
  const bool settled = parts_.settled.settled(key.slot) || is_blind();
  if (!settled && (!parts_.settled.claimed(key.slot) || lacks_term(*ticket, key))) {
    return await_claim(ticket, at);
  }
  if (await_other_kind(ticket, at) || !ticket->status) return ticket->status.has_value();
  const uint32_t before = std::exchange(at.generation, parts_.settled.generation(key.slot));
  if (settled) return ticket->need == Need::read_and_change && await_read(ticket, at);
  // Repeat the quorum read if another node may have led the slot since the last check.
  if (at.generation != before) {
    at.read = false;
    at.reads_all = true;
  }
  hurry(key.slot);
  return await_read(ticket, at);
}

bool Admission::await_revocation(const TicketRef& ticket, Progress& at) {
  ++ticket->waits;
  at.loaded = false;
  parts_.replica_reads.grants().after_holders(0, [this, ticket] { resume(ticket); });
  return true;
}

bool Admission::await_load(const TicketRef& ticket, Progress& at) {
  ++ticket->waits;
  parts_.scheduler.when_ready(at.key, [this, ticket, &at](runtime::Status loaded) {
    at.loaded = true;
    if (!loaded && parts_.scheduler.store().damage().is_damaged(at.key.slot) &&
        parts_.sweep.repair_damage()) {
      loaded = try_again("the key is damaged on this node's disk, and is being repaired");
    }
    if (!loaded) ticket->status = std::move(loaded);
    resume(ticket);
  });
  return true;
}

bool Admission::await_claim(const TicketRef& ticket, Progress& at) {
  if (!parts_.settled.worth_waiting(at.key.slot)) {
    return ticket->refuse("a replica of the key has not accepted this node as its coordinator");
  }
  ++ticket->waits;
  at.loaded = false;
  parts_.settled.when_claimed(at.key.slot, [this, ticket] { resume(ticket); });
  return true;
}

bool Admission::await_other_kind(const TicketRef& ticket, Progress& at) {
  using enum Group::Obstacle;
  const cluster::Quorum quorum = ticket->own.in(view_->quorum());
  Group* const group = parts_.elections.group_of_mixed_write(at.key, quorum.write);
  if (group == nullptr || ticket->looks_ahead()) return false;
  if (std::exchange(at.is_spreading, false) && at.read) group->note_spread(at.key);
  const Durability durability = parts_.elections.durability_of(at.key.name, quorum.write);
  const auto obstacle = group->obstacle_to(at.key, durability, at.commit_awaited);
  if (obstacle == election) return ticket->refuse(kAwaitsElection);
  if (obstacle == none) return false;
  at.is_spreading = obstacle == quorum_read;
  if (at.is_spreading) return await_quorum(ticket, at, quorum.replicas / 2 + 1);
  ++ticket->waits;
  at.commit_awaited = true;
  at.loaded = false;
  group->await_commit(at.key, [this, ticket](bool has_committed) {
    if (!has_committed) ticket->refuse(kAwaitsElection);
    resume(ticket);
  });
  return true;
}

bool Admission::await_read(const TicketRef& ticket, Progress& at) {
  const object::Key& key = at.key;
  if (is_stale(*ticket, at)) {
    const bool has_quorum = view_->healthy_replicas(key.slot) >= read_quorum(*ticket, at);
    if (has_quorum) return ticket->refuse(kAwaitsElection);
    return ticket->refuse("not enough replicas of the key answer", ErrorCode::no_quorum);
  }
  const bool may_use_lease = ticket->own.empty() || is_collection(key);
  if (at.read) return false;
  if (may_use_lease && is_current(key, Certainty::to_read)) {
    at.read = !ticket->looks_ahead();  // The lease may expire before the command runs.
    return false;
  }
  const bool stands_in = has_stand_ins(*ticket, key);
  // A follower starts no quorum read early for a pipelined command, because its copy may be stale
  // again when the command runs.
  if (ticket->looks_ahead() && !stands_in && !view_->self_leads(key.slot)) return false;
  if (!view_->self_leads(key.slot) && !stands_in && has_expired(key)) {
    return ticket->refuse("only the key's coordinator can decide whether it has expired");
  }
  if (!stands_in && belongs_to_leader(*ticket, key)) {
    return ticket->refuse("only the coordinator can answer for the key now");
  }
  const unsigned read = read_quorum(*ticket, at);
  return (read > 1 && await_lease(ticket, at)) || await_quorum(ticket, at, read);
}

// Whether this follower leaves a read with the cluster's R and W to the leader, instead of running
// a quorum read. That requires read leases to be enabled, and either a lease from that leader,
// which a read repair would end, or a collection, on which the replicas may never agree.
bool Admission::belongs_to_leader(const Ticket& ticket, const object::Key& key) const {
  const ReadLeaseHolder& leases = parts_.replica_reads.leases();
  return leases.usable() && ticket.own.empty() && !view_->self_leads(key.slot) &&
         (leases.has_lease_from_leader(key.slot) || is_collection(key));
}

// Avoids the quorum read of a collection, because the replicas may never agree on one that keeps
// changing. The command waits instead until this leader has caught up on the slot, and then relies
// on the leader lease or on confirm_term(). Returns false if the command cannot wait for that.
bool Admission::await_lease(const TicketRef& ticket, Progress& at) {
  const uint16_t slot = at.key.slot;
  const bool may_come = !at.lease_awaited && parts_.settled.may_settle(slot) &&
                        is_collection(at.key) && lease_counts(at.key) &&
                        !parts_.replicator.has_too_few_copies(slot) &&
                        2 * view_->healthy_replicas(slot) > view_->quorum().replicas;
  if (!may_come) return false;
  ++ticket->waits;
  at.lease_awaited = true;
  at.loaded = false;
  if (parts_.settled.settled(slot)) {
    confirm_term(ticket, at);
  } else {
    parts_.settled.when_settled(slot, kSettleWaitUs,
                                [this, ticket, &at] { confirm_term(ticket, at); });
  }
  return true;
}

// Resumes the command, if needed after confirming that this node is still the leader. As with
// Raft's ReadIndex, that takes a round trip to a majority: an empty log entry is committed.
void Admission::confirm_term(const TicketRef& ticket, Progress& at) {
  const uint16_t slot = at.key.slot;
  const std::optional<TermId> term = parts_.elections.term_of(slot);
  if (!term || !view_->has_strict_writes() || !parts_.settled.settled(slot) || has_lease(slot)) {
    return resume(ticket);
  }
  parts_.elections.confirm(slot);
  parts_.elections.when_committed(*term, [this, ticket, &at](bool has_committed) {
    at.read = has_committed;
    resume(ticket);
  });
}

bool Admission::await_quorum(const TicketRef& ticket, Progress& at, unsigned read) {
  ++ticket->waits;
  const storage::ShardStore& store = parts_.scheduler.store();
  const storage::Entry* const entry = store.find(at.key);
  std::shared_ptr<LargeRead> large;
  if (entry != nullptr && entry->collection() != nullptr &&
      store.core().is_large(*entry->collection())) {
    large = large_reads_.emplace_back(std::make_shared<LargeRead>(LargeRead{ticket, at}));
  }
  parts_.reads.check(at.key, read, [this, ticket, &at, read, large](runtime::Status agreed) {
    if (large != nullptr && std::exchange(large->ended, true)) return;
    at.loaded = at.read = agreed.has_value();
    if (agreed || view_->alone()) return resume(ticket);
    const SettledSlots& settled = parts_.settled;
    const uint16_t slot = at.key.slot;
    const bool lease_may_come = std::exchange(at.lease_awaited, false) && !settled.settled(slot) &&
                                settled.may_settle(slot);
    const bool claimed_anew = ticket->changes() && !has_stand_ins(*ticket, at.key) &&
                              at.generation != settled.generation(slot);
    at.reads_all = false;  // a healthy replica may be gone by now
    const bool fewer_suffice = read_quorum(*ticket, at) < read;
    // If enough replicas are healthy, the read has probably failed because they withhold
    // uncommitted keys during an election. Tell the client to retry.
    const bool may_be_in_election = view_->has_strict_writes() && agreed.error().errno_value == 0 &&
                                    ticket->own.empty() && view_->healthy_replicas(slot) >= read;
    if (may_be_in_election) agreed = try_again("the replicas of the key do not agree yet");
    if (!lease_may_come && !claimed_anew && !fewer_suffice) ticket->status = std::move(agreed);
    resume(ticket);
  });
  return true;
}

unsigned Admission::read_quorum(const Ticket& ticket, const Progress& at) const {
  const cluster::Quorum wanted = ticket.own.in(view_->quorum());
  if (has_stand_ins(ticket, at.key)) {
    return std::min(wanted.read, static_cast<unsigned>(view_->stand_ins(at.key).size()));
  }
  if (!ticket.changes() || parts_.settled.settled(at.key.slot)) return wanted.read;
  // The rest is for a write to a slot on which this leader has not caught up yet. A client that has
  // lowered W but not R wants to write during a partition, so R is lowered too.
  const unsigned healthy = view_->healthy_replicas(at.key.slot);
  const bool lowers_read = ticket.own.read == 0 && wanted.write < view_->quorum().write;
  const unsigned reachable = at.reads_all ? std::max(wanted.write, healthy) : wanted.write;
  const unsigned enough = lowers_read ? std::min(wanted.read, reachable) : wanted.read;
  // The first attempt reads from all healthy replicas, because the previous leader may have the
  // only copy of its last changes.
  return at.reads_all ? std::max(healthy, enough) : enough;
}

// ---- refusals

bool Admission::lacks_term(const Ticket& ticket, const object::Key& key) const {
  return parts_.elections.lacks_term(key.slot) &&
         parts_.elections.durability_of(key.name, ticket.own.in(view_->quorum()).write) ==
             Durability::strict;
}

// Whether the command is refused because an undecided transaction has locked the key. A command
// whose quorums need not overlap (such as R + W <= N) is promised no isolation, so it ignores the
// lock and stays available.
bool Admission::waits_for_intent(const Ticket& ticket, const object::Key& key) const {
  if (!has_intent(key) || view_->conflict_policies().sloppy(key.name)) return false;
  const cluster::Quorum quorum = ticket.own.in(view_->quorum());
  return (ticket.changes() ? quorum.write : quorum.read) + quorum.write > quorum.replicas;
}

// Whether one of the slots has an unfinished transaction whose keys are not locked here: its intent
// (prepare record) has no entry in the lock table, or its large value may be half applied.
bool Admission::has_orphan_in(const object::SlotSet& slots) const {
  const uint64_t seed = parts_.scheduler.store().shape().hash_seed;
  return std::ranges::any_of(intents_.all(), [&](const auto& record) {
    const uint16_t slot = record.first.slot;
    const auto intent =
        slots.contains(slot) ? storage::Intent::decode(record.second) : std::nullopt;
    if (intent && storage::role_of(record.first) == storage::RecordRole::spill_intent) return true;
    if (!intent || intent->keys.empty() || intent->batch.empty()) return false;
    const auto& [db, name] = intent->keys.front();
    return !parts_.scheduler.lock_table().kept(object::Key::in_slot(slot, name, db, seed));
  });
}

// Whether the command must be refused because the local copy cannot be trusted. That is so if an
// election may discard a change of the key, or if this replica may have lost one or has yet to
// fetch it after a move. A command whose quorums need not overlap (such as R + W <= N) may accept
// such a copy.
bool Admission::is_stale(const Ticket& ticket, const Progress& at) const {
  const cluster::Quorum quorum = ticket.own.in(view_->quorum());
  const bool overlaps =
      (ticket.changes() ? quorum.write : quorum.read) + quorum.write > quorum.replicas;
  const bool may_miss = overlaps && parts_.elections.may_lack_changes(at.key);
  if (!may_miss && !parts_.elections.is_stale(at.key)) return false;
  const unsigned read = read_quorum(ticket, at);
  if (read == 1) return read + quorum.write > quorum.replicas;
  return view_->healthy_replicas(at.key.slot) >= read || !has_stand_ins(ticket, at.key);
}

bool Admission::has_stand_ins(const Ticket& ticket, const object::Key& key) const {
  return ticket.keys.size() == 1 && !view_->stand_ins(key).empty();
}

runtime::Status Admission::refusal(const Ticket& ticket, const object::Key& key) const {
  if (view_->alone()) return {};
  if (!trusts_clock()) return try_again("the other nodes do not confirm this node's clock");
  const unsigned write = ticket.own.in(view_->quorum()).write;
  if (has_stand_ins(ticket, key)) {
    const auto stand_ins = view_->stand_ins(key);
    if (is_closed() || stand_ins[0] != view_->self()) {
      return try_again("this node is no longer a stand-in for the key");
    }
    if (!ticket.changes()) return {};
    if (stand_ins.size() >= write) return can_store(parts_.scheduler.store());
    return runtime::fail(ErrorCode::no_quorum, fmt::format("{} nodes can be reached, {} are needed",
                                                           stand_ins.size(), write));
  }
  if (!ticket.changes()) {
    const auto list = view_->preference_list(key.slot);
    if (!is_closed() && std::ranges::contains(list, view_->self())) return {};
    return try_again("this node is no longer a replica of the key");
  }
  if (is_closed() || !view_->self_leads(key.slot)) {
    return try_again("this node does not coordinate the slot of the key any more");
  }
  const auto enough = enough_replicas(*view_, key.slot, write, "the key");
  return enough ? can_store(parts_.scheduler.store()) : enough;
}

runtime::Status Admission::has_all_keys(const object::SlotSet& slots, QuorumChoice own) {
  if (is_closed() || !view_->self_leads(slots)) {
    return try_again("this node does not coordinate all of the slots");
  }
  if (view_->alone() || runtime::mutant(runtime::Mutant::unsettled_slots_read)) return {};
  check_for_pause();
  object::SlotSet unsettled = slots;
  unsettled.remove(parts_.settled.all());
  const unsigned needed = own.in(view_->quorum()).read;
  runtime::Status status;
  bool waits = needed > 1 && has_orphan_in(slots);
  unsettled.for_each([&](uint16_t slot) {
    if (!status || !parts_.scheduler.store().shape().owns(slot)) return;
    const unsigned healthy = view_->healthy_replicas(slot);
    if (healthy >= view_->quorum().read) {
      waits = parts_.settles;
    } else if (healthy < needed) {
      status = runtime::fail(
          ErrorCode::no_quorum,
          fmt::format("{} of {} replicas of slot {} can be reached, {} are needed to read it",
                      healthy, view_->preference_list(slot).size(), slot, needed));
    }
  });
  return status && waits ? runtime::fail(ErrorCode::unsettled, std::string(kUnsettled)) : status;
}

bool Admission::leases_all_slots() {
  const storage::ShardStore& store = parts_.scheduler.store();
  if (is_closed() || parts_.catch_up.behind() || view_->conflict_policies().any_sloppy() ||
      !store.damage().all().empty()) {
    return false;
  }
  const uint64_t now = clock_.latest_us();
  object::SlotSet leased = parts_.replica_reads.leases().readable_slots(now);
  leased.add(leased_slots(now));
  return leased.size() == store.shape().slots();
}

runtime::Status Admission::may_change(const object::SlotSet& slots) const {
  if (is_closed() || !view_->self_leads(slots)) {
    return try_again("this node does not coordinate all of the slots any more");
  }
  const storage::ShardStore& store = parts_.scheduler.store();
  if (has_orphan_in(slots)) return try_again("a transaction is not complete yet");
  runtime::Status status = can_store(store);
  slots.for_each([&](uint16_t slot) {
    if (!status || !store.shape().owns(slot)) return;
    if (!view_->alone() && (!parts_.settled.claimed(slot) || parts_.elections.lacks_term(slot))) {
      status = try_again("another node may still hold a lease on some of the slots");
    } else if (store.damage().is_lost(slot)) {
      status = try_again("a slot with a damaged row is being repaired from other replicas");
    }
  });
  return status ? enough_replicas(*view_, slots) : status;
}

}  // namespace quorate::coordinator
