#include "coordinator/election/elections.h"

#include <algorithm>
#include <utility>
#include <variant>
#include <vector>

#include "quorate/runtime/assert.h"
#include "quorate/runtime/log.h"

namespace quorate::coordinator {
namespace {

using cluster::ClusterView;
using object::NodeId;
using runtime::Async;
using runtime::Status;
using Stage = InstallRequest::Stage;

constexpr uint64_t kElectionTickUs = 100'000;
constexpr uint64_t kCampaignRetryUsMin = 10'000, kCampaignRetryUsMax = 200'000;
// A term ends if a turn with only loose changes has not committed after this long.
constexpr uint64_t kLooseTurnTimeoutUs = 2'000'000;
// After elections were switched off, the last term has this long to commit its tail.
constexpr uint64_t kLastCommitUs = 1'000'000;
constexpr uint64_t kComplainAfterUs = 3'000'000;
constexpr size_t kLooseKeysMax = 1'000'000;

object::SlotSet slots_of(const storage::StoreShape& shape) {
  object::SlotSet slots;
  for (unsigned slot = shape.shard; slot < object::kSlots; slot += shape.shards) {
    slots.add(static_cast<uint16_t>(slot));
  }
  return slots;
}

std::vector<NodeId> voters_in(const ClusterView& view) {
  std::vector<NodeId> voters;
  if (!view.has_elections() || !view.holds(0, view.self())) return voters;
  for (const ClusterView::Place place : view.preference_list(0)) {
    voters.push_back(view.member(place).id);
  }
  std::ranges::sort(voters);
  return voters;
}

}  // namespace

Elections::Elections(ElectionHost& host, const repair::RepairParts& repair,
                     repair::SlotPuller& puller, ShardCoordinator& coordinator)
    : tail_(repair.store.election_state(), repair.store.shape()),
      parts_{host,
             repair,
             puller,
             coordinator,
             repair.store.election_state(),
             tail_,
             slots_of(repair.store.shape())},
      repair_(parts_),
      receipts_(parts_),
      voter_(parts_, repair_, receipts_, [this] { on_promise(); }),
      receipt_client_(parts_, voter_),
      candidate_(parts_, voter_, repair_) {
  repair.calls.serve(cluster::PeerService::election, std::bind_front(&Elections::serve, this));
}

// ---- roles

void Elections::set_view(std::shared_ptr<const ClusterView> view) {
  const auto before = std::exchange(parts_.view, std::move(view));
  const std::vector<NodeId> voters = std::exchange(parts_.voters, voters_in(*parts_.view));
  const bool has_new_voters = voters != parts_.voters;
  // The proposed term may wait for a voter that is gone now.
  const auto is_lost = [&](const NodeId& voter) {
    return before->member(before->find(voter)).healthy() && !parts_.is_healthy(voter);
  };
  const bool is_stuck = role_ == Role::proposed && std::ranges::any_of(voters, is_lost);
  if (has_new_voters || is_stuck || !is_chosen()) step_down();
  if (has_new_voters) voter_.stop();
  if (before == nullptr || voters.empty() != parts_.voters.empty()) {
    role_since_us_ = parts_.loop().clock().monotonic_us();
    if (before != nullptr || is_enabled()) parts_.host.on_role_changed();
  }
  if (parts_.view->alone()) abandon_tail();
}

// Without elections nothing can decide about the tail, so its changes merge like any others.
void Elections::abandon_tail() {
  if (tail_.empty()) return;
  tail_.freeze();
  tail_.resolve({}, {});
}

bool Elections::is_chosen() const { return is_enabled() && parts_.view->self_coordinates(0); }

bool Elections::may_claim_slots() const {
  if (!is_enabled()) return tail_.empty();
  if (is_serving() || !parts_.has_healthy_majority()) return true;
  return role_ != Role::follower &&
         parts_.loop().clock().monotonic_us() > role_since_us_ + 2 * Candidate::kPatienceUs;
}

// The turns in flight may still commit, so the tail stays live.
void Elections::step_down() {
  campaign_ = {};
  followers_ = nullptr;
  if (std::exchange(role_, Role::follower) == Role::serving) parts_.host.on_role_changed();
}

void Elections::on_promise() {
  if (role_ != Role::candidate || standing().promised.node != parts_.view->self_id()) step_down();
}

void Elections::end_turn() {
  if (role_ == Role::follower && is_chosen()) {
    role_ = Role::candidate;
    role_since_us_ = parts_.loop().clock().monotonic_us();
    campaign_ = campaign();
    campaign_.start();
  }
  if (followers_ != nullptr) followers_->update();
  receipts_.end_turn(is_serving() ? log_.get() : nullptr, first_pending_turn_);
  if (tick_ == nullptr && parts_.view != nullptr && (is_enabled() || !tail_.empty())) {
    tick_ = parts_.loop().start_timer(kElectionTickUs, kElectionTickUs, [this] { tick(); });
  }
}

Async<Status> Elections::campaign() {
  bool has_complained = false;
  // The journal has been written for this turn, so nothing may be promised before the next one.
  for (uint64_t delay_us = 0;;) {
    runtime::Future<bool> delay(parts_.loop());
    delay.set_after(delay_us, true);
    co_await delay;
    if (standing().torn) adopted_receipts_.clear();
    auto attempt = candidate_.stand(role_since_us_);
    runtime::Result<Candidate::Victory> victory = co_await attempt;
    if (victory) {
      caught_up_ = victory->caught_up;
      adopt_receipts(std::move(victory->receipts));
      break;
    }
    const uint64_t waited_us = parts_.loop().clock().monotonic_us() - role_since_us_;
    delay_us = std::clamp(waited_us / 16, kCampaignRetryUsMin, kCampaignRetryUsMax);
    if (waited_us > kComplainAfterUs && !std::exchange(has_complained, true)) {
      spdlog::warn("Shard {} cannot be elected as the coordinator yet: {}", parts_.shape().shard,
                   victory.error().message);
    }
  }
  role_ = Role::proposed;
  log_ = std::make_shared<TermLog>(standing().installed, parts_.host.last_turn());
  followers_ = std::make_shared<Followers>(parts_, log_, [this] { on_followers_changed(); });
  co_return Status();
}

// If the previous term is one that this node has only proposed, its decisions are adopted with it.
void Elections::adopt_receipts(std::optional<ReceiptLog> receipts) {
  if (!receipts || log_ == nullptr || receipts->term() != log_->term().ballot)
    adopted_receipts_.clear();
  if (receipts) adopted_receipts_.push_back(*std::move(receipts));
}

void Elections::on_followers_changed() {
  if (followers_->is_superseded()) {
    tail_.freeze();
    return step_down();
  }
  if (role_ != Role::proposed || !followers_->has_majority()) return;
  role_ = Role::serving;
  ++won_;
  for (ReceiptLog& log : std::exchange(adopted_receipts_, {}))
    receipts_.keep_decided(std::move(log));
  followers_->set_stage(Stage::established);
  tail_.follow(log_->term().ballot);
  tail_.commit(log_->term().ballot, log_->committed());
  spdlog::info("Shard {} coordinates in term {}", parts_.shape().shard, log_->term().ballot.round);
  parts_.host.on_role_changed();
}

void Elections::tick() {
  parts_.state.flush();
  on_turns_resolved(first_pending_turn_);
  const bool is_delivered =
      !loose_keys_.empty() && 2 * (1 + parts_.host.copies(last_loose_turn_)) > parts_.voters.size();
  if (is_delivered) loose_keys_ = {};
  const uint64_t now_us = parts_.loop().clock().monotonic_us();
  if (!is_enabled() && now_us > role_since_us_ + kLastCommitUs) abandon_tail();
  if (!is_serving() || followers_->stage() == Stage::complete) return;
  storage::Standing next = standing();
  if (next.complete != next.installed.ballot && !parts_.host.is_settled()) return;
  next.complete = next.installed.ballot;
  parts_.state.save(next);
  followers_->set_stage(Stage::complete);
}

void Elections::on_connected(const NodeId& node) {
  if (followers_ != nullptr) followers_->doubt(node);
}

std::optional<Ballot> Elections::served_ballot() const {
  if (!is_serving()) return std::nullopt;
  return log_->term().ballot;
}

void Elections::note_caught_up(const Ballot& term, uint16_t slot) {
  if (served_ballot() == term) caught_up_.add(slot);
}

// ---- turns

// A node applies the commit records of distributed transactions as repairs from itself.
bool Elections::admit(const object::Change& change, const NodeId& from, bool is_repair) {
  if (is_repair && (parts_.view == nullptr || from != parts_.view->self_id())) {
    return !tail_.refuses_repair(change);
  }
  tail_.protect(change);
  return true;
}

void Elections::add(uint64_t turn, const object::Change& change, uint64_t key_hash,
                    Durability durability) {
  if (!is_serving()) {
    tail_.protect(change);
    if (!is_enabled()) return;
    if (loose_keys_.size() < kLooseKeysMax) loose_keys_.insert(key_hash);
    last_loose_turn_ = turn;
    return;
  }
  if (!loose_keys_.empty() && loose_keys_.contains(key_hash)) [[unlikely]]
    tail_.add(turn, change, Durability::loose);
  tail_.add(turn, change, durability);
  unopened_ = std::min(unopened_.value_or(durability), durability);
}

Elections::OpenedTurn Elections::open(uint64_t turn) {
  const std::optional<Durability> strictest = std::exchange(unopened_, std::nullopt);
  if (!strictest) return {};
  TurnHeader header =
      log_->open(turn, *strictest == Durability::strict, parts_.loop().clock().monotonic_us());
  if (log_->followers_have_tails()) header.keys = tail_.encoded(turn);
  receipts_.attach(header);
  return {log_, header};
}

void Elections::acknowledge(TermLog& log, const NodeId& voter, uint64_t turn) {
  log.acknowledge(voter, turn);
  tail_.commit(log.term().ballot, log.committed());
}

void Elections::on_refused(const TermLog& log, const NodeId& voter, bool is_superseded) {
  if (&log != log_.get() || !is_serving()) return;
  if (!is_superseded) return followers_->doubt(voter);
  step_down();
}

void Elections::on_turns_resolved(uint64_t first_pending_turn) {
  first_pending_turn_ = first_pending_turn;
  if (log_ == nullptr || standing().promised != log_->term().ballot || tail_.is_frozen()) return;
  const uint64_t now_us = parts_.loop().clock().monotonic_us();
  if (!log_->has_failed(first_pending_turn, now_us - std::min(now_us, kLooseTurnTimeoutUs))) return;
  tail_.freeze();
  if (is_serving()) step_down();
}

// ---- requests of other nodes

void Elections::serve(const NodeId& from, std::string_view body, cluster::PeerCalls::Reply reply) {
  auto request = decode_election_request(body);
  if (!request) return;
  if (auto* const install = std::get_if<InstallRequest>(&*request)) {
    return voter_.install(from, std::move(*install), reply);
  }
  if (auto* const access = std::get_if<ShareRequest>(&*request)) {
    return share(from, std::move(*access), reply);
  }
  if (const auto* const question = std::get_if<ReceiptRequest>(&*request)) {
    return receipts_.serve(*question, reply);
  }
  const VoteRequest& asked = std::get<VoteRequest>(*request);
  const Vote vote = voter_.vote(from, asked);
  if (!vote.is_granted || asked.ballot == Ballot()) return reply(encode_vote(vote));
  parts_.coordinator.when_synced([reply, response = encode_vote(vote)] { reply(response); });
}

// The requester is a follower of this node, or a candidate that has this node's promise.
void Elections::share(const NodeId& with, ShareRequest request, cluster::PeerCalls::Reply reply) {
  const auto respond = [reply](bool is_granted) { reply(is_granted ? "\1" : ""); };
  const auto is_voter = [this](const NodeId& node) {
    return node != parts_.view->self_id() && std::ranges::binary_search(parts_.voters, node);
  };
  request.slots.keep(parts_.slots);
  if (!is_enabled() || request.ballot != standing().promised ||
      !std::ranges::all_of(request.sources, is_voter)) {
    return respond(false);
  }
  if (request.ballot.node != with) {
    if (followers_ == nullptr) return respond(false);
    request.slots.remove(caught_up_);
    request.slots.for_each([this](uint16_t slot) { parts_.host.hurry(slot); });
    if (role_ == Role::proposed) tail_.share_with(with);
    return respond(request.slots.empty());
  }
  if (tail_.is_frozen()) tail_.share_with(with);
  if (request.sources.empty() || request.slots.empty()) return respond(true);
  const auto missing = std::make_shared<size_t>(request.slots.size());
  request.slots.for_each([&](uint16_t slot) {
    parts_.puller.pull(slot, request.sources, [missing, respond](const Status& status) {
      if (*missing == 0) return;
      *missing = status ? *missing - 1 : 0;
      if (*missing == 0) respond(status.has_value());
    });
  });
}

}  // namespace quorate::coordinator
