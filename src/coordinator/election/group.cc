// The roles and turns of one consensus group (group.h). Its *tail* is the keys with uncommitted
// changes. A *strict* change needs a majority, and a *loose* one does not (tail.h).
#include "coordinator/election/group.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/mutants.h"

#include "coordinator/election/group_table.h"

namespace quorate::coordinator {
namespace {

using cluster::ClusterView;
using object::NodeId;
using runtime::Async;
using runtime::Status;

constexpr uint64_t kCampaignRetryUsMin = 10'000, kCampaignRetryUsMax = 200'000;
// A term ends if a log entry whose writes need no majority has not committed after this long.
constexpr uint64_t kLooseTurnTimeoutUs = 2'000'000;
constexpr uint64_t kComplainAfterUs = 3'000'000;
// The erasure of a transaction record is replicated with the next log entry. If none follows within
// this time, the leader sends an entry just for the erasure.
constexpr uint64_t kErasureDelayUs = 5'000;
constexpr uint64_t kBarrierTimeoutUs = 3'000'000, kClosureSpreadUs = 1'000'000;
constexpr size_t kLooseKeysMax = 1'000'000;
constexpr std::string_view kInstallersFailed = "the voters that it needs have failed";
constexpr std::string_view kSuperseded = "a voter has promised a higher ballot";

// Whether all other voters are gone for good, so that no election can discard this node's changes.
bool are_other_voters_superseded(const ElectionParts& parts) {
  const cluster::ClusterView& view = parts.view();
  return std::ranges::all_of(parts.voters(), [&view](const object::NodeId& voter) {
    const cluster::ClusterView::Place place = view.find(voter);
    return place != cluster::ClusterView::kNobody &&
           (place == view.self() || view.member(place).is_superseded);
  });
}

}  // namespace

Group::Group(ShardElectionParts& shard, storage::ElectionState& state)
    : tail_(state, shard.repair.store.shape()),
      parts_{shard, state, tail_},
      receipts_(parts_),
      repair_(parts_, receipts_),
      recovery_(parts_, repair_, std::bind_front(&Group::request_barrier, this)),
      divergence_(parts_, recovery_),
      voter_(parts_, repair_, recovery_, divergence_, receipts_, [this] { on_promise(); }),
      candidate_(parts_, voter_, repair_, recovery_, divergence_) {}

// ---- roles

void Group::follow_view(Phase phase) {
  if (phase == Phase::closing && hard_state().closed != Ballot()) phase = Phase::closed;
  if (phase != parts_.phase) {
    step_down("the groups have changed");
    voter_.stop();
    parts_.phase = phase;
  }
  if (phase == Phase::closing && runtime::mutant(runtime::Mutant::group_not_closed))
    close(hard_state().complete);
  if (is_stuck()) step_down(kInstallersFailed);
  if (is_chosen()) return;
  candidature_.reset();
  step_down("the view names another node");
}

// Whether the proposed term cannot get its majority, because voters that it needs have failed.
bool Group::is_stuck() const { return role_ == Role::proposed && !followers_->can_get_majority(); }

// Whether this node must keep its uncommitted changes as if they had committed. It is alone or no
// longer a member, so no election will decide about them.
bool Group::must_keep_tail() const {
  return !tail_.empty() && (parts_.view().alone() || parts_.view().self() == ClusterView::kNobody);
}

bool Group::has_work() const {
  return is_chosen() || parts_.phase == Phase::closing || unopened_ || !commit_waiters_.empty() ||
         (log_ != nullptr && !tail_.is_frozen() && !tail_.empty());
}

bool Group::may_order_writes() const {
  if (served() != nullptr && doubts_ == 0) return true;
  if (size_t{2} * parts_.view().healthy_replicas(parts_.first_slot) <= parts_.voters().size())
    return true;
  return role_ != Role::follower && role_ != Role::established &&
         parts_.shard.now_us() > role_since_us_ + 2 * Candidate::kAllVotesTimeoutUs;
}

// The empty log entry that confirms the term is started from a posted task, because the entry of
// the current pass of the event loop may have been sent already.
void Group::doubt_term() {
  if (served() == nullptr) return;
  ++doubts_;
  parts_.loop().post([this, term = log_->term()] {
    commit_barrier(term, [this](std::optional<uint64_t>) {
      if (--doubts_ == 0) parts_.host().on_doubt_resolved();
    });
  });
}

// Becomes a follower. It does not call Tail::freeze(), as log entries in flight may still commit.
void Group::step_down(std::string_view reason) {
  const bool has_served = served() != nullptr;
  if (role_ > Role::candidate) {
    spdlog::log(parts_.log_level(), "Term {} of the group of slot {} ends here: {}",
                log_->term().round, parts_.first_slot, reason);
    recovery_.stop();
    parts_.shard.observer->on_ended();
  } else if (role_ == Role::candidate) {
    spdlog::log(parts_.log_level(), "This node no longer stands in the group of slot {}: {}",
                parts_.first_slot, reason);
  }
  campaign_ = {};
  followers_ = nullptr;
  role_ = Role::follower;
  lease_.stop_holding();
  if (has_served) parts_.host().on_role_changed(parts_.slots());
}

void Group::on_promise() {
  if (role_ == Role::candidate && hard_state().promised.node == parts_.view().self_id()) return;
  step_down(kSuperseded);
}

void Group::retire() {
  step_down("it is closed");
  voter_.stop();
  tail_.freeze();
  storage::HardState next = hard_state();
  next.is_active = false;
  // Set `torn`, so that a late acknowledgement cannot commit the uncommitted keys (Tail::commit()).
  // A new group may take over some of those keys, and discard their changes.
  next.torn = true;
  parts_.state.save(next);
}

// Records that `term` is the group's last term, which decides what the groups that replace it
// inherit. This replica's uncommitted keys then count as committed if it has caught up with `term`,
// is undamaged, and was not in the middle of overwriting those keys.
void Group::close(const Ballot& term) {
  QUORATE_ASSERT(parts_.phase == Phase::closing);
  const bool was_replacing_keys = hard_state().torn && !tail_.empty();
  retire();
  parts_.phase = Phase::closed;
  storage::HardState next = hard_state();
  next.closed = term;
  if (was_replacing_keys) next.complete = {};
  parts_.state.save(next);
  if (is_final()) tail_.resolve(term, {});
  if (runtime::mutant(runtime::Mutant::slots_dropped_in_handover)) {
    parts_.slots().for_each([this](uint16_t slot) {
      if (parts_.shard.groups.current(slot) == nullptr)
        parts_.shard.repair.store.flusher().drop_slot(slot);
    });
  }
}

bool Group::is_final() const {
  return hard_state().closed != Ballot() && hard_state().complete >= hard_state().closed &&
         parts_.memory() != storage::Memory::damaged;
}

Vote Group::exchange_closure(const ClosureRequest& request) {
  if (parts_.phase == Phase::closing && request.closed != Ballot()) close(request.closed);
  Vote vote{.is_granted = is_final(), .hard_state = hard_state(), .tail = {}};
  vote.history = parts_.history();
  if (vote.is_granted) parts_.shard.groups.add_records(request.slots, vote);
  return vote;
}

// Tells the other voters that the group is closed, or learns it from them.
void Group::spread_closure() {
  for (const NodeId& voter : parts_.voters()) {
    if (voter == parts_.view().self_id() || !parts_.responds(voter)) continue;
    parts_.call(voter, ClosureRequest{hard_state().closed}, kClosureSpreadUs,
                [this](const cluster::CallResult<Vote>& vote) {
                  if (vote) exchange_closure({vote->hard_state.closed});
                });
  }
}

void Group::note_damage() {
  QUORATE_ASSERT(parts_.memory() == storage::Memory::damaged);
  step_down("this replica is damaged");
  voter_.stop();
  voter_.note_damage();
  recovery_.note_damage();
}

void Group::end_turn() {
  if (role_ == Role::follower && is_chosen()) {
    spdlog::log(parts_.log_level(), "This node stands for election in the group of slot {}, {}",
                parts_.first_slot, is_current() ? "because its view names it" : "to close it");
    role_ = Role::candidate;
    role_since_us_ = parts_.shard.now_us();
    if (!candidature_) {
      candidature_ = candidature_of(parts_.view(), hard_state().installed.node,
                                    voter_.last_turn_us(), role_since_us_);
    }
    campaign_ = campaign();
    campaign_.start();
  }
  // The new leader is a majority by itself if no other voter remains.
  if (role_ == Role::proposed && followers_->has_majority()) on_followers_changed();
  if (followers_ != nullptr) followers_->update();
  receipts_.end_turn(served());
}

Async<Status> Group::campaign() {
  QUORATE_ASSERT(role_ == Role::candidate && followers_ == nullptr);
  bool has_complained = false;
  std::vector<NodeId> installers;
  // Even the first attempt waits for the next pass of the event loop, because the current pass has
  // already written its journal batch.
  for (uint64_t delay_us = 0;;) {
    co_await runtime::delay(parts_.loop(), delay_us);
    if (hard_state().torn) adopted_receipts_.clear();
    runtime::Result<ElectionPlan> victory = co_await candidate_.run_election(role_since_us_);
    if (victory) {
      installers = std::move(victory->installers);
      if (candidature_) correct_predecessor(*candidature_, parts_.view(), victory->previous_leader);
      // Collect the recorded replies (receipts.h) of the earlier terms that this election decides.
      // Those left from this node's previous victory stay valid only if the new replies are of the
      // term that it won then (`log_`).
      std::optional<ReceiptLog>& receipts = victory->receipts;
      if (!receipts || log_ == nullptr || receipts->term() != log_->term())
        adopted_receipts_.clear();
      if (adopted_receipts_.empty() && victory->inherited_receipts)
        adopted_receipts_.push_back(*victory->inherited_receipts);
      if (receipts) adopted_receipts_.push_back(*std::move(receipts));
      break;
    }
    const uint64_t waited_us = parts_.shard.now_us() - role_since_us_;
    delay_us = std::clamp(waited_us / 16, kCampaignRetryUsMin, kCampaignRetryUsMax);
    if (waited_us > kComplainAfterUs && !std::exchange(has_complained, true)) {
      spdlog::warn("This node cannot be elected for the group of slot {} yet: {}",
                   parts_.first_slot, victory.error().message);
    }
  }
  QUORATE_ASSERT(role_ == Role::candidate && hard_state().installed == hard_state().promised);
  spdlog::debug("This node has won term {} of the group of slot {}", hard_state().promised.round,
                parts_.first_slot);
  role_ = Role::proposed;
  unsent_records_.clear();
  log_ = std::make_shared<TermLog>(parts_.state.group(), parts_.majority(), hard_state().installed,
                                   parts_.host().last_turn());
  followers_ =
      std::make_shared<Followers>(parts_, log_, installers, [this] { on_followers_changed(); });
  co_return Status();
}

void Group::on_followers_changed() {
  QUORATE_ASSERT(role_ >= Role::proposed && followers_ != nullptr);
  if (followers_->is_superseded()) {
    tail_.freeze();
    return step_down(kSuperseded);
  }
  if (role_ != Role::proposed || !followers_->has_majority()) return;
  role_ = Role::established;
  const auto committed = [log = log_] { return log->committed(); };
  parts_.shard.observer->on_established({parts_.id(), log_->term(), committed}, adopted_receipts_);
  for (ReceiptLog& log : std::exchange(adopted_receipts_, {}))
    receipts_.keep_decided(std::move(log));
  followers_->establish();
  tail_.follow(log_->term());
  tail_.commit(log_->term(), log_->committed());
  if (!is_current()) {
    reach(runtime::Probe::group_closed);
    close(log_->term());
    return spread_closure();
  }
  ++won_;
  if (const auto candidature = std::exchange(candidature_, std::nullopt))
    report_election(parts_.view(), *candidature, parts_.slots().size(), parts_.shard.now_us());
  spdlog::log(parts_.log_level(), "Shard {} coordinates the group of slot {} in term {}",
              parts_.shape().shard, parts_.first_slot, log_->term().round);
  recovery_.follow(log_->term());
  parts_.host().on_role_changed(parts_.slots());
}

void Group::tick() {
  parts_.state.flush();
  on_turns_resolved();
  receipts_.end_turn(served());
  const bool is_delivered =
      !loose_keys_.empty() &&
      2 * (1 + parts_.host().copies(parts_.first_slot, last_loose_turn_)) > parts_.voters().size();
  if (is_delivered || (!loose_keys_.empty() && are_other_voters_superseded(parts_)))
    loose_keys_ = {};
  if (mixed_.is_tracking())
    mixed_.forget_committed(served() == nullptr ? UINT64_MAX : log_->committed());
  if (must_keep_tail()) {
    step_down("no election can decide about its tail");
    voter_.stop();
    tail_.freeze();
    tail_.resolve({}, {});
  }
  if (is_stuck()) step_down(kInstallersFailed);
  voter_.relearn_promises();
  recovery_.resume();
  if (parts_.phase == Phase::closing) spread_closure();
}

void Group::add_statistics(ElectionStats& stats) const {
  stats.elections_won += won_;
  stats.discarded_keys += repair_.discarded();
  stats.replaced_slots += divergence_.dropped();
  stats.rollbacks += candidate_.rollbacks();
  if (role_ == Role::candidate && candidate_.awaits_absent_voter())
    stats.waiting_slots += parts_.slots().size();
  if (!is_current()) return;
  stats.term = std::max(stats.term, hard_state().installed.round);
  if (parts_.memory() != storage::Memory::intact) stats.recovering_slots += parts_.slots().size();
}

// ---- writes of both kinds

Group::Obstacle Group::obstacle_to(const object::Key& key, Durability durability, bool has_waited) {
  if (runtime::mutant(runtime::Mutant::kinds_mixed)) return Obstacle::none;
  const bool is_loose = durability == Durability::loose;
  if (served() == nullptr)
    return is_loose && tail_.has_strict_change(key) ? Obstacle::election : Obstacle::none;
  if (is_loose) mixed_.expect_loose_write(unopened_ ? parts_.host().last_turn() : log_->last());
  const uint64_t committed = log_->committed();
  if (mixed_.conflicts(key.hash, durability, committed) ||
      (!has_waited && mixed_.has_waiter(key.hash)) ||
      (is_loose && mixed_.has_untracked(committed) && tail_.has_strict_change(key))) {
    return Obstacle::commit;
  }
  return !is_loose && loose_keys_.contains(key.hash) ? Obstacle::quorum_read : Obstacle::none;
}

// `done` runs in a posted task, so that this write cannot overtake writes that just ceased to wait.
void Group::await_commit(const object::Key& key, Terms::Committed done) {
  QUORATE_ASSERT(served() != nullptr);
  mixed_.add_waiter(key.hash);
  when_committed([this, hash = key.hash, done = std::move(done)](bool has_committed) mutable {
    parts_.loop().post([this, hash, has_committed, done = std::move(done)]() mutable {
      mixed_.remove_waiter(hash);
      done(has_committed);
    });
  });
}

// ---- turns

void Group::extend_turn(Durability durability) {
  if (!unopened_) {
    parts_.shard.groups.note_unopened_turn(*this);
    recovery_.note_turn(parts_.host().last_turn(), 0);
  }
  unopened_ = std::min(unopened_.value_or(durability), durability);
}

void Group::add(uint64_t turn, const object::Change& change, uint64_t key_hash,
                Durability durability) {
  if (served() == nullptr) {
    if (loose_keys_.size() < kLooseKeysMax) loose_keys_.insert(key_hash);
    last_loose_turn_ = turn;
    return;
  }
  if (durability == Durability::loose && !parts_.view().has_strict_writes()) {
    // With W <= N/2 only the keys of transactions are tracked as uncommitted. If this key is one of
    // them, keep an election from discarding this change along with the transaction's.
    tail_.protect(change);
  } else if (has_followers()) {
    if (!loose_keys_.empty() && loose_keys_.contains(key_hash)) [[unlikely]]
      tail_.add(turn, change, Durability::loose);
    tail_.add(turn, change, durability);
  }
  if (mixed_.is_tracking()) [[unlikely]]
    mixed_.note(key_hash, turn, durability);
  parts_.shard.history().mark_latest(change.slot, turn);
  extend_turn(durability);
}

void Group::confirm(size_t record_bytes) {
  QUORATE_ASSERT(served() != nullptr);
  parts_.host().send_turn(parts_.first_slot, 1 + record_bytes);
  extend_turn(Durability::strict);
}

void Group::write(const storage::RecordId& id, std::string_view record) {
  confirm(record.size());
  const size_t begin = unsent_records_.size();
  storage::IntentTable::add_update(id, record, unsent_records_);
  parts_.shard.store().update_intents(std::string_view(unsent_records_).substr(begin));
  if (has_followers() && storage::TransactionOutcome::decode(record)) {
    tail_.add(parts_.host().last_turn(), id);
  }
}

void Group::replicate_erasure(const storage::RecordId& id) {
  QUORATE_ASSERT(served() != nullptr);
  storage::IntentTable::add_update(id, {}, unsent_records_);
  parts_.loop().start_once(erasure_timer_, kErasureDelayUs, [this] {
    if (served() != nullptr && !unsent_records_.empty()) confirm();
  });
}

// Calls `done` when all turns (log entries) so far have committed or failed. If the last turn needs
// no majority, nothing would wait for its commit, so this adds an empty turn that does.
void Group::when_committed(Terms::Committed done) {
  QUORATE_ASSERT(served() != nullptr);
  const uint64_t first_pending_turn = parts_.host().first_pending_turn(parts_.first_slot);
  if (unopened_ || log_->has_uncommitted_loose_turn()) confirm();
  const uint64_t turn = unopened_ ? parts_.host().last_turn() : log_->last();
  if (turn < first_pending_turn) return done(log_->committed() >= turn);
  commit_waiters_.push_back({log_, turn, std::move(done)});
}

OpenedTurn Group::open(uint64_t turn) {
  QUORATE_ASSERT(unopened_ && log_ != nullptr && turn > log_->last());
  const bool is_strict = std::exchange(unopened_, std::nullopt) == Durability::strict;
  TurnHeader header = log_->open(turn, is_strict, parts_.shard.now_us());
  if (followers_have_tails(log_->group())) header.keys = tail_.encoded(turn);
  sent_records_ = std::exchange(unsent_records_, {});
  header.records = sent_records_;
  receipts_.attach(header, is_strict);
  return {this, log_, header};
}

void Group::acknowledge(TermLog& log, const NodeId& voter, uint64_t turn) {
  QUORATE_ASSERT(turn <= log.last());
  log.acknowledge(voter, turn);
  tail_.commit(log.term(), log.committed());
}

void Group::on_refused(const TermLog& log, const NodeId& voter, bool is_superseded) {
  if (&log != served()) return;
  if (!is_superseded) return followers_->doubt(voter);
  step_down(kSuperseded);
}

void Group::on_turns_resolved() {
  if (commit_waiters_.empty() && (log_ == nullptr || !log_->has_uncommitted())) return;
  const uint64_t first_pending_turn = parts_.host().first_pending_turn(parts_.first_slot);
  std::erase_if(commit_waiters_, [&](CommitWaiter& waiter) {
    if (waiter.turn >= first_pending_turn) return false;
    parts_.loop().post([done = std::move(waiter.done),
                        has_committed = waiter.log->committed() >= waiter.turn]() mutable {
      done(has_committed);
    });
    return true;
  });
  if (log_ == nullptr || hard_state().promised != log_->term() || tail_.is_frozen()) return;
  const uint64_t now_us = parts_.shard.now_us();
  if (!log_->has_failed(first_pending_turn, now_us - std::min(now_us, kLooseTurnTimeoutUs))) return;
  tail_.freeze();
  if (role_ == Role::established) step_down("a turn has not reached a majority");
}

// ---- other replicas

// Asks the voter whether it still follows this term. If the term has log entries and elections can
// discard writes, it also sends an empty entry: elections can use a restarted voter's recorded
// replies (receipts.h) only once that voter has accepted an entry.
void Group::confirm_term_with(const NodeId& node) {
  if (followers_ == nullptr || !std::ranges::binary_search(parts_.voters(), node)) return;
  followers_->doubt(node);
  parts_.loop().post([this] {
    if (served() != nullptr && log_->last() != 0 && parts_.shard.may_discard_writes()) confirm();
  });
}

void Group::commit_barrier(const Ballot& term, ReplicaRecovery::BarrierDone done) {
  if (served() == nullptr || log_->term() != term) return done(std::nullopt);
  confirm();
  when_committed(
      [turn = parts_.host().last_turn(), done = std::move(done)](bool has_committed) mutable {
        done(has_committed ? std::optional(turn) : std::nullopt);
      });
}

void Group::request_barrier(const Ballot& term, ReplicaRecovery::BarrierDone done) {
  if (term.node == parts_.view().self_id()) return commit_barrier(term, std::move(done));
  if (!parts_.is_healthy(term.node)) return done(std::nullopt);
  parts_.call(term.node, BarrierRequest{term}, kBarrierTimeoutUs,
              [done = std::move(done)](cluster::CallResult<uint64_t> turn) mutable {
                done(turn ? std::optional(*turn) : std::nullopt);
              });
}

// A damaged slot may have uncommitted changes that the Tail no longer lists. So only the candidate
// that has this replica's promise, and has sent it a ShareRequest, is allowed to fetch the slot.
bool Group::shares_with(const NodeId& node, uint16_t slot) const {
  return parts_.shard.history().memory_of(slot) != storage::Memory::damaged ||
         (voter_.is_source() && hard_state().promised.node == node);
}

// Serves a ShareRequest, which comes from a follower of this node or from the candidate that has
// this node's promise.
void Group::share(const NodeId& with, ShareRequest request, cluster::Responder<bool> respond) {
  const auto is_other_member = [this](const NodeId& node) {
    return node != parts_.view().self_id() && parts_.view().find(node) != ClusterView::kNobody;
  };
  request.slots.keep(parts_.slots());
  if (!parts_.takes_part() || !hard_state().is_active || request.ballot != hard_state().promised ||
      !std::ranges::all_of(request.sources, is_other_member)) {
    return respond(false);
  }
  if (request.ballot.node != with) {
    if (followers_ == nullptr) return respond(false);
    if (role_ == Role::proposed) tail_.share_with(with);
    return respond(true);
  }
  if (request.sources == std::vector{with}) {
    // The candidate only wants this replica to pull the candidate's writes that needed no majority
    // (TailRepair::run()). It is not yet allowed to fetch this replica's uncommitted keys.
    tail_.allow_repairs(request.sources);
  } else if (tail_.is_frozen()) {
    tail_.share_with(with);
  }
  voter_.note_source();
  recovery_.admit(request.sources);
  parts_.shard.puller.pull_urgently(
      request.slots, request.sources,
      [respond](const Status& status) { respond(status.has_value()); });
}

}  // namespace quorate::coordinator
