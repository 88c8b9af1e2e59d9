#include "coordinator/election/elections.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/join.h"
#include "quorate/storage/store/consensus/intent_kinds.h"

namespace quorate::coordinator {
namespace {

using object::NodeId;

constexpr uint64_t kElectionTickUs = 100'000;

// Tells `done`, when all operations have ended, whether all of them have passed true.
void when_all_succeed(const runtime::Join<bool>& operations, Terms::Committed done) {
  operations.then([done = std::move(done)](const std::vector<bool>& results) mutable {
    done(!std::ranges::contains(results, false));
  });
}

// ---- requests of other nodes

using cluster::Responder;

void serve(Group& group, const NodeId& from, const VoteRequest& request, Responder<Vote> reply) {
  Vote given = group.voter().vote(from, request);
  if (!given.is_granted || request.ballot == Ballot()) return reply(given);
  group.parts().shard.scheduler.when_synced([reply, vote = std::move(given)] { reply(vote); });
}

void serve(Group& group, const NodeId& from, ShareRequest request, Responder<bool> reply) {
  group.share(from, std::move(request), reply);
}

void serve(Group& group, const NodeId& from, InstallRequest request,
           Responder<Installation> reply) {
  group.voter().install(from, std::move(request), reply);
}

void serve(Group& group, const NodeId& from, const ReceiptRequest& request,
           Responder<ReceiptResponse> reply) {
  group.receipts().serve(from, request, reply);
}

void serve(const Group& group, const NodeId& /*from*/, TermRequest /*request*/,
           Responder<TermRequest::Response> reply) {
  const TermLog* const log = group.served();
  if (log == nullptr) return reply({});
  reply({log->term(), log->committed()});
}

void serve(Group& group, const NodeId& /*from*/, const BarrierRequest& request,
           Responder<uint64_t> reply) {
  group.commit_barrier(request.term, [reply](std::optional<uint64_t> turn) {
    if (!turn) return reply.refuse();
    reply(*turn);
  });
}

void serve(Group& group, const NodeId& /*from*/, const ClosureRequest& request,
           Responder<Vote> reply) {
  reply(group.exchange_closure(request));
}

}  // namespace

Elections::Elections(ElectionHost& host, const repair::RepairParts& repair,
                     repair::SlotPuller& puller, ShardScheduler& scheduler)
    : parts_{host, repair, puller, scheduler, groups_},
      groups_(parts_),
      leases_(parts_),
      receipt_client_(parts_) {
  parts_.leases_end_us = parts_.now_us() + TermLeases::kLeaseUs;
  repair.calls.serve<InGroup<VoteRequest>, InGroup<ShareRequest>, InGroup<InstallRequest>,
                     InGroup<ReceiptRequest>, InGroup<TermRequest>, InGroup<BarrierRequest>,
                     InGroup<ClosureRequest>>([this](const NodeId& from, auto message, auto reply) {
    if (parts_.view == nullptr) return;
    Group* const group = groups_.find(message.group);
    if (group == nullptr) return reply.refuse();
    serve(*group, from, std::move(message.request), reply);
  });
}

void Elections::set_view(std::shared_ptr<const cluster::ClusterView> view) {
  const std::pair mode(is_enabled(), has_strict_writes());
  const auto before = std::exchange(parts_.view, std::move(view));
  groups_.follow_view(before.get());
  may_be_recovering_ = !parts_.history().forgetful().empty();
  leases_.follow_view();
  if (mode != std::pair(is_enabled(), has_strict_writes())) {
    parts_.host.on_role_changed(object::SlotSet::all());
  }
  if (parts_.view->alone()) groups_.tick();
}

void Elections::end_turn() {
  for (Group* const group : groups_.working()) group->end_turn();
  leases_.end_turn();
  if (tick_ == nullptr && parts_.view != nullptr &&
      (is_enabled() || !groups_.live().empty() || !parts_.store().intents().all().empty())) {
    tick_ = parts_.loop().start_timer(kElectionTickUs, kElectionTickUs, [this] { tick(); });
  }
}

void Elections::tick() {
  if (!parts_.repair.store.damage().all().empty()) check_damaged_rows();
  groups_.tick();
  leases_.renew_soon();
  may_be_recovering_ = !parts_.history().forgetful().empty();
  if (!parts_.store().intents().all().empty()) notify_change();
}

void Elections::notify_change() const {
  if (on_change_) parts_.loop().post([this] { on_change_(); });
}

void Elections::on_role_changed() {
  leases_.renew_soon();
  notify_change();
}

bool Elections::may_order_writes(uint16_t slot) const {
  if (!is_enabled()) return tail_of(slot) == nullptr;
  const Group* const group = groups_.current(slot);
  return group != nullptr && group->may_order_writes() &&
         (group->served() != nullptr ||
          !group->lease().binds(parts_.view->self_id(), parts_.now_us()));
}

bool Elections::follows(const NodeId& node, uint16_t slot) const {
  const Group* const group = groups_.current(slot);
  return group != nullptr && group->hard_state().is_active &&
         group->hard_state().promised.node == node;
}

// If a prepared transaction has locked the key, this replica's copy counts only if `reader` leads
// the term that is installed here, because another node may not know of that transaction.
bool Elections::may_vouch(const NodeId& reader, const object::Key& key) const {
  if (may_lack_changes(key) || !admits(reader, key.slot)) return false;
  const uint64_t seed = parts_.repair.store.shape().hash_seed;
  if (!storage::is_locked_by_intent(parts_.store().intents(), key, seed)) return true;
  const Group* const group = groups_.current(key.slot);
  return group != nullptr && group->hard_state().promised.node == reader &&
         group->hard_state().installed == group->hard_state().promised;
}

bool Elections::has_handed_over() const {
  return std::ranges::all_of(groups_.live(), [](const Group* group) {
    return !group->is_current() || group->hard_state().complete != Ballot();
  });
}

bool Elections::is_complete_voter() const {
  const cluster::ClusterView& view = *parts_.view;
  if (view.self() == cluster::ClusterView::kNobody ||
      view.member(view.self()).status < cluster::MemberStatus::normal) {
    return false;
  }
  const auto is_dead = [&](const NodeId& node) {
    const cluster::ClusterView::Place place = view.find(node);
    return place == cluster::ClusterView::kNobody ||
           view.member(place).liveness == cluster::Liveness::dead;
  };
  return std::ranges::all_of(groups_.live(), [&](const Group* group) {
    return !group->is_current() || std::ranges::any_of(group->parts().voters(), is_dead) ||
           group->hard_state().installed != Ballot();
  });
}

void Elections::add_statistics(ElectionStats& stats) const {
  groups_.for_each([&](const Group& group) { group.add_statistics(stats); });
}

// ---- leases

object::SlotSet Elections::leased_slots(uint64_t now_us) const {
  object::SlotSet slots;
  for (const Group* const group : groups_.working()) {
    if (TermLeases::holds(*group, now_us)) slots.add(group->parts().slots());
  }
  return slots;
}

// ---- power loss and damage

// This is always false for a key with a sloppy quorum, whose reads may miss writes anyway.
bool Elections::may_lack_changes(const object::Key& key) const {
  const Group* const group = groups_.current(key.slot);
  const bool awaits_first_term = group != nullptr && group->hard_state().installed == Ballot() &&
                                 parts_.view->closing_groups() != nullptr;
  return (awaits_first_term || parts_.history().memory_of(key.slot) != storage::Memory::intact) &&
         has_strict_writes() && !parts_.view->conflict_policies().sloppy(key.name);
}

bool Elections::is_about_to_recover() const {
  return may_be_recovering_ && std::ranges::any_of(groups_.live(), [this](const Group* group) {
           const ElectionParts& of = group->parts();
           return group->is_current() && of.memory() != storage::Memory::intact &&
                  parts_.view->healthy_replicas(of.slots().first()) >= of.majority();
         });
}

bool Elections::admits(const NodeId& from, uint16_t slot) const {
  Group* const group = group_of(slot);
  return group == nullptr || group->recovery().admits(from, slot);
}

// Records which turn (log entry) has last changed the slot, so that a rollback can find the slots
// that it must undo (divergence.h). A change from anti-entropy, read repair or a term other than
// the installed one has no usable turn number, so the slot is marked as repaired instead.
void Elections::note_applied(uint16_t slot, const NodeId& from, bool is_turn) {
  const bool is_of_only_group =
      is_turn && applying_.size() == 1 && applying_[0]->parts().slots().contains(slot);
  if (is_of_only_group && is_applying_latest_)
    return parts_.history().mark_latest(slot, applying_turn_);
  Group* const group = group_of(slot);
  if (group == nullptr || from == parts_.view->self_id()) return;
  if (is_turn && std::ranges::contains(applying_, group)) {
    return parts_.history().mark(slot, applying_turn_);
  }
  group->recovery().note_repair(slot);
}

void Elections::note_dropped(uint16_t slot) {
  Group* const group = group_of(slot);
  if (group == nullptr) return;
  object::SlotSet slots;
  slots.add(slot);
  if (group->tail().is_frozen()) group->tail().remove(slots);
  group->recovery().note_incomplete(slots);
}

void Elections::note_restore() {
  if (parts_.may_discard_writes()) note_damage(object::SlotSet::all());
}

void Elections::note_damage(const object::SlotSet& slots) {
  parts_.history().set_memory(slots, storage::Memory::damaged);
  may_be_recovering_ = true;
  for (Group* const group : groups_.live()) {
    if (group->parts().slots().overlaps(slots)) group->note_damage();
  }
}

// During a move (a change of the ring), marks slots with unreadable rows as damaged, so that this
// replica fetches them again in the next term. Otherwise the move would never end: it cannot copy
// such a row, and SlotSweep repairs none during a move. A slot is marked only while all its voters
// are healthy, because a damaged replica must hear from each of them.
void Elections::check_damaged_rows() {
  const cluster::ClusterView& view = *parts_.view;
  if (!view.is_moving() || !parts_.may_discard_writes()) return;
  const auto is_healthy = [&view](auto place) { return view.member(place).healthy(); };
  object::SlotSet slots;
  for (const auto& [slot, is_lost] : parts_.repair.store.damage().all()) {
    const bool is_known = is_lost || parts_.history().memory_of(slot) == storage::Memory::damaged;
    const auto voters = view.preference_list(slot), sources = view.source_list(slot);
    const bool is_voter =
        std::ranges::contains(voters, view.self()) || std::ranges::contains(sources, view.self());
    if (!is_known && is_voter && voters.size() > 1 && sources.size() > 1 &&
        std::ranges::all_of(voters, is_healthy) && std::ranges::all_of(sources, is_healthy)) {
      slots.add(slot);
    }
  }
  if (!slots.empty()) note_damage(slots);
}

// ---- Terms

std::optional<TermId> Elections::term_of(uint16_t slot) const {
  const Group* const group = groups_.current(slot);
  return group == nullptr ? std::nullopt : group->served_term();
}

bool Elections::serves(const TermId& term) const {
  const Group* const group = groups_.find(term.group);
  return group != nullptr && group->served_term() == term;
}

void Elections::write(const storage::RecordId& id, std::string_view record) {
  groups_.current(id.slot)->write(id, record);
}

void Elections::erase(const storage::RecordId& id) {
  std::string update;
  storage::IntentTable::add_update(id, {}, update);
  parts_.store().update_intents(update);
  if (served_log(id.slot) != nullptr) groups_.current(id.slot)->replicate_erasure(id);
}

void Elections::when_committed(const TermId& term, Committed done) {
  if (!serves(term)) return done(false);
  groups_.find(term.group)->when_committed(std::move(done));
}

Receipts* Elections::receipts(uint64_t group) {
  Group* const found = groups_.find(group);
  return found == nullptr ? nullptr : &found->receipts();
}

// ---- tails

bool Elections::has_tail() const {
  return std::ranges::any_of(groups_.live(), [](const Group* of) { return !of->tail().empty(); });
}

// The first condition is only a shortcut for the common case: one group, with nothing uncommitted.
bool Elections::is_stale(const object::Key& key) const {
  if (groups_.live().size() == 1 && groups_.live().front()->tail().empty()) return false;
  const Tail* const tail = tail_of(key.slot);
  return tail != nullptr && tail->is_stale(key);
}

void Elections::when_shareable(const NodeId& to, const object::Key& key, Tail::Shareable done) {
  const Group* const group = group_of(key.slot);
  if (group != nullptr && !group->shares_with(to, key.slot)) return done(false);
  Tail* const tail = tail_of(key.slot);
  if (tail == nullptr) return done(true);
  tail->when_shareable(to, key, std::move(done));
}

void Elections::when_all_committed(Committed done) {
  const runtime::Join<bool> commits;
  for (Group* const group : groups_.live()) group->tail().when_committed(commits.expect());
  when_all_succeed(commits, std::move(done));
}

void Elections::confirm_read(const object::SlotSet& slots, const object::SlotSet& leased,
                             Committed done) {
  object::SlotSet unleased = slots;
  unleased.remove(leased);
  const runtime::Join<bool> commits;
  for (Group* const group : groups_.live()) {
    const object::SlotSet& own = group->parts().slots();
    if (!group->is_current() || !own.overlaps(slots)) continue;
    const auto count = commits.expect();
    if (group->served() == nullptr) {
      count(false);
    } else if (own.overlaps(unleased)) {
      group->confirm();
      group->when_committed(count);
    } else {
      group->tail().when_committed(count);
    }
  }
  when_all_succeed(commits, std::move(done));
}

uint64_t Elections::resolutions() const {
  uint64_t sum = 0;
  groups_.for_each([&](const Group& group) { sum += group.tail().resolutions(); });
  return sum;
}

// ---- turns

// A committed distributed transaction arrives here with `is_repair` set and with this node as
// `from`. Such a change is never refused.
bool Elections::admit(const object::Change& change, const NodeId& from, bool is_repair) {
  const Group* const group = parts_.view == nullptr ? nullptr : group_of(change.slot);
  if (group == nullptr) return true;
  if (is_repair && from != parts_.view->self_id()) {
    return admits(from, change.slot) && !group->tail().refuses_repair(change, from);
  }
  if (parts_.repair.store.clocks().covers(change.slot, change.dot)) return true;
  if (!is_repair && durability_of(change.key, UINT8_MAX) == Durability::strict) {
    return group->voter().accepts_loose_change(change, from);
  }
  protect(change);
  return true;
}

void Elections::add(uint64_t turn, const object::Change& change, uint64_t key_hash,
                    Durability durability) {
  Group* const group = groups_.current(change.slot);
  if (group == nullptr || group->served() == nullptr) [[unlikely]]
    protect(change);
  if (group != nullptr) group->add(turn, change, key_hash, durability);
}

Elections::OpenedTurns Elections::open(uint64_t turn) {
  OpenedTurns opened;
  for (Group* const group : groups_.unopened()) opened.push_back(group->open(turn));
  groups_.unopened().clear();
  return opened;
}

void Elections::on_turns_resolved() {
  for (Group* const group : groups_.working()) group->on_turns_resolved();
}

Voter::Acceptance Elections::accept(std::span<const TurnHeader> headers) {
  using enum Voter::Acceptance;
  auto acceptance = parts_.view == nullptr ? not_yet : accepted;
  for (const TurnHeader& header : headers) {
    if (Group* const group = groups_.find(header.group)) {
      acceptance = std::max(acceptance, group->voter().check(header));
    } else if (header.turn > header.committed || has_frozen_tail() || parts_.may_discard_writes()) {
      acceptance = std::max(acceptance, not_yet);
    }
  }
  if (acceptance != accepted) return acceptance;
  applying_.clear();
  is_applying_latest_ = true;
  for (const TurnHeader& header : headers) {
    parts_.store().update_intents(header.records);
    Group* const group = groups_.find(header.group);
    if (group == nullptr) continue;
    group->voter().accept(header);
    if (header.ballot == group->hard_state().installed) applying_.push_back(group);
    applying_turn_ = header.turn;
    is_applying_latest_ = is_applying_latest_ && group->parts().history().turn == header.turn;
  }
  return accepted;
}

void Elections::confirm_terms_with(const NodeId& node) {
  for (Group* const group : groups_.working()) group->confirm_term_with(node);
}

void Elections::doubt_terms() {
  for (Group* const group : groups_.working()) group->doubt_term();
}

}  // namespace quorate::coordinator
