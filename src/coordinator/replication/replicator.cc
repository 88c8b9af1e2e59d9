#include "quorate/coordinator/replication/replicator.h"

#include <algorithm>
#include <utility>

#include "quorate/coordinator/replication/catch_up.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/mutants.h"

#include "coordinator/election/elections.h"
#include "coordinator/replication/change_message.h"
#include "coordinator/replication/change_receiver.h"
#include "coordinator/replication/message_memory.h"
#include "coordinator/replication/quorum_peers.h"

namespace quorate::coordinator {
namespace {

using object::NodeId;
using Requirement = ReplicaMap::Requirement;

constexpr unsigned kRequestsPerBackoff = 16, kBackoffsMax = 6;
constexpr size_t kChangeMessageBytesMax = cluster::kMessageBodyBytesMax - 1024;

// How much a message counts towards unacknowledged_bytes_max. One or two messages with the largest
// possible values must not make a replica fall behind.
size_t weight_of(size_t message_bytes) {
  constexpr size_t kMessageWeightMax = size_t{32} << 20;
  return std::min(message_bytes, kMessageWeightMax);
}

}  // namespace

Replicator::Replicator(Parts parts, ReplicatorSettings settings)
    : parts_(parts),
      settings_(settings),
      receiver_(std::make_unique<ChangeReceiver>(*this)),
      memory_(std::make_unique<MessageMemory>()),
      quorum_peers_(std::make_unique<QuorumPeers>(tracker_)) {}

Replicator::~Replicator() = default;

// ---- sending local changes

Replicator::PeerIndex Replicator::peer_index(const NodeId& node) {
  const auto at = std::ranges::find_if(peers_, [&](const auto& peer) { return peer->id == node; });
  if (at != peers_.end()) return static_cast<PeerIndex>(at - peers_.begin());
  const auto index = static_cast<PeerIndex>(peers_.size());
  peers_.push_back(std::make_unique<Peer>(node, parts_.actors, tracker_.progress(index)));
  quorum_peers_->add_peer();
  return index;
}

void Replicator::set_map(std::shared_ptr<const ReplicaMap> map) {
  for (const uint16_t number : std::exchange(turn_groups_, {})) {
    add_quorums(number, quorums_before_);
  }
  const std::shared_ptr<const ReplicaMap> before = std::exchange(map_, std::move(map));
  std::vector<ReplicaMap::Group> groups = map_->groups;
  const auto own_number = [this](PeerIndex& peer) { peer = peer_index(map_->peers[peer]); };
  for (ReplicaMap::Group& group : groups) std::ranges::for_each(group.others.peers, own_number);
  tracker_.set_groups(map_, std::move(groups));
  for (size_t i = 0; i < map_->peers.size(); ++i) {
    const PeerIndex peer = peer_index(map_->peers[i]);
    // A replica that is up again is asked to catch up without backoff, however long it was down.
    const bool back = tracker_.is_down(peer) && !map_->down[i];
    tracker_.set_down(peer, map_->down[i]);
    const bool is_new = before == nullptr || !std::ranges::contains(before->peers, map_->peers[i]);
    // A new replica gets changes at once, because its join may end before the first probe is due.
    if (is_new && peers_[peer]->is_probing()) resume_sending(peer);
    if (is_new || (back && peers_[peer]->progress.is_behind())) begin_round(peer);
  }
  // Drop the queues of nodes that are no longer replicas. If such a node returns, it catches up.
  for (size_t i = 0; i < peers_.size(); ++i) {
    Peer& peer = *peers_[i];
    if (std::ranges::contains(map_->peers, peer.id)) continue;
    if (!peer.is_probing()) fall_behind(static_cast<PeerIndex>(i), "it has left");
    peer.retry = nullptr;
    peer.catch_up = nullptr;
    peer.round = 0;
  }
  in_turn_.assign(tracker_.groups().size(), 0);
  release_replies();
}

// Appends the write quorum that the next log entry needs among the replicas of group `number`.
void Replicator::add_quorums(uint16_t number, std::vector<Requirement>& quorums) const {
  QUORATE_ASSERT(in_turn_[number] != 0);
  quorums.push_back(tracker_.groups()[number].for_copies(in_turn_[number]));
  quorums.back().sets = tracker_.set_of_group(number);
}

void Replicator::require_copies(uint16_t number, unsigned copies) {
  if (in_turn_[number] >= copies) return;
  if (in_turn_[number] == 0) turn_groups_.push_back(number);
  in_turn_[number] = static_cast<uint8_t>(copies);
}

void Replicator::send_turn(uint16_t slot, size_t bytes) {
  QUORATE_ASSERT(bytes != 0);
  const uint16_t number = map_->group_of_slot[slot];
  const ReplicaMap::Group& group = tracker_.groups()[number];
  require_copies(number, std::max(group.copies_max(), group.majority()));
  for (const PeerIndex peer : group.others.peers) peers_[peer]->header_bytes += bytes;
}

void Replicator::changed(const object::Change& change) {
  if (map_ == nullptr) return;
  const uint16_t number = map_->group_of(change);
  if (number == ReplicaMap::kNoGroup) return;
  const bool lowered = needed_max_ < tracker_.groups()[number].copies_max() - 1;
  turn_of_slot_[change.slot] = lowered ? kTooFewCopies : tracker_.last_turn() + 1;
  const unsigned copies = std::min(tracker_.groups()[number].copies_max() - 1, needed_max_) + 1;
  require_copies(number, copies);
  const object::ChangeWriter* first = nullptr;
  for (const PeerIndex peer : tracker_.groups()[number].others.peers) {
    object::ChangeWriter& changes = peers_[peer]->changes;
    if (first == nullptr) {
      changes.add(change);
      first = &changes;
    } else {
      changes.add_like(*first, change);
    }
  }
  ++statistics_.changes_sent;
  const uint64_t hash = object::key_hash(change.key, parts_.scheduler.store().shape().hash_seed);
  recent_.add(change, hash);
  if (elections_ == nullptr) return;
  Durability durability = treatment_ == Treatment::loose ? Durability::loose : Durability::strict;
  if (treatment_ == Treatment::by_quorum) {
    durability = elections_->durability_of(change.key, needed_max_ + 1);
  }
  elections_->add(tracker_.last_turn() + 1, change, hash, durability);
}

// Whether a change of a TTL is allowed to be sent without the key's value. It is if no live replica
// has missed a change, because each then has that value. A replica that is down gets the value by
// catching up.
bool Replicator::has_base(const object::Change& change) const {
  const uint16_t number = map_ == nullptr ? ReplicaMap::kNoGroup : map_->group_of(change);
  if (number == ReplicaMap::kNoGroup || elections_ == nullptr) return false;
  return std::ranges::all_of(tracker_.groups()[number].others.peers, [&](PeerIndex index) {
    const Peer& peer = *peers_[index];
    return tracker_.is_down(index) || (!peer.progress.has_missed_turns() &&
                                       elections_->is_complete_follower(peer.id, change.slot));
  });
}

void Replicator::end_turn(uint64_t position) {
  if (deadline_ != nullptr || !turn_groups_.empty()) allow_for_long_turn();
  if (turn_groups_.empty() && quorums_before_.empty()) return;
  std::vector<Requirement> groups = std::exchange(quorums_before_, {});
  for (const uint16_t number : turn_groups_) {
    add_quorums(number, groups);
    in_turn_[number] = 0;
  }
  turn_groups_.clear();
  const uint64_t now = parts_.loop.clock().monotonic_us();
  // A log entry's deadline is never before that of the previous entry, because its replies also
  // wait for all earlier entries.
  turn_deadline_us_ = std::max(turn_deadline_us_, now + write_timeout_us());
  update_holder_limit();
  const uint64_t turn = tracker_.open(position, groups, turn_deadline_us_);
  latency_.note_opened(now);
  latency_.note_resolved(tracker_.first_pending_turn(), now);
  quorum_peers_->choose(groups, now);
  send_when_journaled(turn);
  const auto in_terms = elections_ == nullptr ? Elections::OpenedTurns() : elections_->open(turn);
  bool has_receivers = false;
  for (PeerIndex index = 0; index < peers_.size(); ++index) {
    if (!peers_[index]->has_unsent_turn()) continue;
    has_receivers = true;
    Message message{.turn = turn, .since_us = now, .body = memory_->take()};
    message.terms = TurnTerms({in_terms.data(), in_terms.size()}, peers_[index]->id, message.body);
    queue_turn(index, std::move(message));
  }
  if (!has_receivers && elections_ != nullptr) {
    elections_->on_turns_resolved();
  }
  arm_deadline_timer();
}

// Holds back the log entry's messages until the local journal has it, because a follower counts the
// leader's copy and its own as a majority.
void Replicator::send_when_journaled(uint64_t turn) {
  const bool is_journaled = parts_.scheduler.is_journaled() && journaled_turn_ + 1 == turn;
  if (is_journaled || runtime::mutant(runtime::Mutant::sent_before_sync)) {
    journaled_turn_ = turn;
    return;
  }
  parts_.scheduler.after_journal([this, turn] {
    journaled_turn_ = turn;
    for (PeerIndex index = 0; index < peers_.size(); ++index) {
      std::deque<Message>& queue = peers_[index]->queue;
      const auto at = std::ranges::lower_bound(queue, turn, {}, &Message::turn);
      if (at != queue.end() && at->turn == turn) send_message(index, *at);
    }
  });
}

// Extends the write timeouts after a long command. Its changes are only now being sent, and the
// acknowledgements of earlier writes could not be read while it ran.
void Replicator::allow_for_long_turn() {
  const runtime::Clock& clock = parts_.loop.clock();
  const uint64_t now_us = clock.latest_us();
  if (now_us < clock.monotonic_us() + cluster::PeerCalls::kSilenceUs) [[likely]]
    return;
  grace_ends_us_ = now_us + write_timeout_us();
  deadline_ = nullptr;
  arm_deadline_timer();
}

// Returns the timeout of the next log entry, which grows with the size of its largest message.
uint64_t Replicator::write_timeout_us() const {
  size_t bytes = 0;
  for (const auto& peer : peers_) bytes = std::max(bytes, peer->unsent_bytes());
  return settings_.write_timeout_us + cluster::CallTimeout::travel_us(bytes);
}

void Replicator::queue_turn(PeerIndex index, Message message) {
  Peer& peer = *peers_[index];
  peer.header_bytes = 0;
  const uint64_t turn = message.turn;
  ChangeMessage head{.is_copy = true, .batch = {}};
  if (tracker_.holds_lease(index)) head.stamp = leases_->stamp(peer.id, turn);
  wire::append(message.body, head);
  message.splices = peer.changes.finish_spliced(message.body);
  constexpr size_t kPooledDivisor = 8;
  memory_->set_bytes_max(std::min(MessageMemory::kBytesMax, memory_share() / kPooledDivisor));
  memory_->fit(message.body);
  if (peer.is_probing()) return memory_->give_back(std::move(message.body));
  QUORATE_ASSERT(peer.queue.empty() || peer.queue.back().turn < turn);
  peer.queued_bytes += message.bytes().size();
  peer.queued_weight += weight_of(message.bytes().size());
  const bool too_long = message.bytes().size() > kChangeMessageBytesMax;
  peer.queue.push_back(std::move(message));
  peer.progress.set_first_unacknowledged(peer.queue.front().turn);
  const size_t bytes_max =
      is_unresponsive(index) ? memory_share() : settings_.unacknowledged_bytes_max;
  if (too_long || peer.queued_weight > bytes_max) {
    return fall_behind(index, "too many changes are queued for it");
  }
  parts_.calls.links().set_deferring(!quorum_peers_->is_chosen(index));
  send_message(index, peer.queue.back());
  parts_.calls.links().set_deferring(false);
}

void Replicator::hurry_copies() {
  quorum_peers_->choose_all_from(parts_.loop.clock().monotonic_us());
  parts_.calls.links().release_deferred();
}

void Replicator::send_message(PeerIndex index, Message& message) {
  using cluster::PeerService;
  QUORATE_ASSERT(message.state == Message::State::queued);
  if (message.turn > journaled_turn_) return;
  message.state = Message::State::in_flight;
  ++peers_[index]->open_calls;
  message.terms.update(message.body);
  const auto service = message.terms.empty() ? PeerService::replicate : PeerService::replicate_turn;
  parts_.calls.call_in_parts(
      peers_[index]->id, service, message.bytes(), settings_.response_timeout_us, nullptr,
      [this, index, turn = message.turn](cluster::PeerCalls::Response response) {
        on_response(index, turn, response);
      });
}

void Replicator::on_response(PeerIndex index, uint64_t turn,
                             cluster::PeerCalls::Response response) {
  Peer& peer = *peers_[index];
  --peer.open_calls;
  const auto at = std::ranges::lower_bound(peer.queue, turn, {}, &Message::turn);
  if (at == peer.queue.end() || at->turn != turn) return;
  QUORATE_ASSERT(at->state == Message::State::in_flight);
  at->state = Message::State::queued;
  const auto verdict =
      response && response->size() == 1 ? static_cast<Verdict>(response->front()) : Verdict::later;
  switch (verdict) {
    case Verdict::applied:
      if (!in_sync_.admit(peer.id)) break;
      at->terms.on_acknowledged(peer.id, turn);
      return acknowledged(index, *at);
    case Verdict::superseded:
      return give_up(index, *at, TurnTerms::Refusal::superseded);
    case Verdict::malformed:
      fall_behind(index, "it cannot decode them");
      return release_replies();
    case Verdict::lacks_base:
      // The replica lacks the value whose TTL this message changes. An earlier message may have
      // that value, so give up only if this one is refused again while it is first in the queue.
      if (std::exchange(at->lacked_base, true) && at == peer.queue.begin())
        return give_up(index, *at, TurnTerms::Refusal::not_yet);
      [[fallthrough]];
    case Verdict::later:
      if (!response) break;
      // Stop resending if the term of the log entry has ended. This node must detect that itself,
      // because a replica that has left the group responds `later`, never `superseded`.
      if (at->terms.has_ended(turn)) return give_up(index, *at, TurnTerms::Refusal::superseded);
      at->terms.on_refused(peer.id, TurnTerms::Refusal::not_yet);
      break;
  }
  // Resending needs a timer, because a connection is only opened when there is something to send.
  parts_.loop.start_once(peer.retry, settings_.retry_us, [this, index] { resend(index); });
}

// Stops resending a log entry that the replica has refused. Unless an election discards the entry's
// changes, the replica gets them by catching up.
void Replicator::give_up(PeerIndex index, Message& message, TurnTerms::Refusal why) {
  const TurnTerms terms = message.terms;
  tracker_.rejected(index, message.turn);
  peers_[index]->progress.miss(message.turn);
  begin_round(index);
  acknowledged(index, message);
  terms.on_refused(peers_[index]->id, why);
  release_replies();
}

void Replicator::acknowledged(PeerIndex index, Message& message) {
  Peer& peer = *peers_[index];
  message.state = Message::State::acknowledged;
  peer.acknowledged_us = parts_.loop.clock().monotonic_us();
  quorum_peers_->note_acknowledged(index, message.turn, peer.acknowledged_us);
  peer.lag.acknowledged(message.overtaken_us, peer.acknowledged_us);
  for (const auto& other : peers_) {
    const auto same = std::ranges::lower_bound(other->queue, message.turn, {}, &Message::turn);
    if (same == other->queue.end() || same->turn != message.turn || same->overtaken_us != 0)
      continue;
    same->overtaken_us = peer.acknowledged_us;
  }
  const uint64_t first = peer.queue.front().turn;
  uint64_t up_to = 0;
  while (!peer.queue.empty() && peer.queue.front().state == Message::State::acknowledged) {
    up_to = peer.queue.front().turn;
    peer.queued_bytes -= peer.queue.front().bytes().size();
    peer.queued_weight -= weight_of(peer.queue.front().bytes().size());
    memory_->give_back(std::move(peer.queue.front().body));
    peer.queue.pop_front();
  }
  if (up_to == 0) return;
  QUORATE_ASSERT(up_to <= tracker_.last_turn());
  QUORATE_ASSERT(!peer.queue.empty() || (peer.queued_bytes == 0 && peer.queued_weight == 0));
  peer.progress.set_first_unacknowledged(peer.queue.empty() ? ReplicaProgress::kNoTurn
                                                            : peer.queue.front().turn);
  if (tracker_.holds_lease(index)) update_holder_limit();
  tracker_.acknowledged(index, up_to);
  if (on_acknowledged_) on_acknowledged_(first, peer.progress.first_unacknowledged());
  release_replies();
  if (std::exchange(send_window_was_full_, false) && on_send_window_open_) on_send_window_open_();
}

// Returns the limit of one replica's queue, which is at most a fraction of the shard's memory.
size_t Replicator::memory_share() const {
  constexpr uint64_t kMemoryDivisor = 8;
  const uint64_t memory = parts_.scheduler.store().settings().resident_bytes_max();
  const size_t bytes_max = settings_.unacknowledged_bytes_max;
  return memory == 0 ? bytes_max : std::min<size_t>(bytes_max, memory / kMemoryDivisor);
}

bool Replicator::is_unresponsive(PeerIndex index) const {
  const Peer& peer = *peers_[index];
  if (tracker_.is_down(index) || peer.is_probing()) return true;
  if (peer.queue.empty()) return false;
  const uint64_t since_us = std::max(peer.acknowledged_us, peer.queue.front().since_us);
  return parts_.loop.clock().monotonic_us() > since_us + settings_.stalled_us;
}

bool Replicator::peer_window_open(PeerIndex index) const {
  const size_t waiting = peers_[index]->queued_weight + peers_[index]->unsent_bytes();
  // Under load the send windows of all replicas are full, and together they must fit into memory.
  constexpr uint64_t kMemoryDivisor = 32, kWindowBytesMin = 1 << 20;
  const uint64_t memory = parts_.scheduler.store().settings().resident_bytes_max();
  const bool fits = waiting <= kWindowBytesMin || memory == 0 || waiting <= memory / kMemoryDivisor;
  return (fits && waiting <= std::min(settings_.unacknowledged_bytes_max / 2, memory_share())) ||
         is_unresponsive(index);
}

bool Replicator::send_window_open(uint16_t slot) const {
  const uint16_t number = widest_group(slot);
  if (number == ReplicaMap::kNoGroup) return true;
  for (const PeerIndex peer : tracker_.groups()[number].others.peers) {
    if (peer_window_open(peer)) continue;
    send_window_was_full_ = true;
    return false;
  }
  return true;
}

std::vector<uint16_t> Replicator::one_of_each_group(const object::SlotSet& slots) const {
  std::vector<uint16_t> chosen;
  // The last element stands for slots that are not stored here.
  std::vector<bool> known(tracker_.groups().size() + 1);
  slots.for_each([&](uint16_t slot) {
    const size_t at = std::min<size_t>(widest_group(slot), tracker_.groups().size());
    if (!known[at]) chosen.push_back(slot);
    known[at] = true;
  });
  return chosen;
}

unsigned Replicator::live_copies(uint16_t slot, uint64_t turn, bool in_term) const {
  const unsigned copies = tracker_.copies(slot, turn);
  if (copies == 0) return 0;
  const auto counts = [&](PeerIndex index) {
    return !tracker_.is_down(index) && peers_[index]->progress.has(turn) &&
           (!in_term || elections_->is_complete_follower(peers_[index]->id, slot));
  };
  const auto live =
      std::ranges::count_if(tracker_.groups()[widest_group(slot)].others.peers, counts);
  return std::min(copies, static_cast<unsigned>(live));
}

bool Replicator::has_delivered(uint64_t turn, uint64_t timeout_us) const {
  if (turn == 0) return true;
  if (tracker_.first_pending_turn() <= turn) return false;
  const uint64_t now = parts_.loop.clock().monotonic_us();
  for (PeerIndex index = 0; index < peers_.size(); ++index) {
    const Peer& peer = *peers_[index];
    if (tracker_.is_down(index) || peer.queue.empty() || peer.queue.front().turn > turn) continue;
    if (now - peer.queue.front().since_us <= timeout_us) return false;
  }
  return true;
}

bool Replicator::has_delivered_timed_out() const {
  const uint64_t turn = tracker_.last_timed_out();
  if (turn == timed_out_delivered_) [[likely]]
    return true;
  if (!has_delivered(turn)) return false;
  for (PeerIndex index = 0; index < peers_.size(); ++index) {
    const Peer& peer = *peers_[index];
    if (peer.is_replica() && !tracker_.is_down(index) && peer.progress.is_behind()) return false;
  }
  timed_out_delivered_ = turn;
  return true;
}

bool Replicator::has_delivered_earlier_incarnations() const {
  if (earlier_incarnations_delivered_) [[likely]]
    return true;
  bool to_all = true;
  for (PeerIndex index = 0; index < peers_.size(); ++index) {
    if (!peers_[index]->is_replica()) continue;
    if (tracker_.is_down(index)) {
      to_all = false;
    } else if (!peers_[index]->progress.has(0)) {
      return false;
    }
  }
  earlier_incarnations_delivered_ = to_all;
  return true;
}

void Replicator::resend(PeerIndex index) {
  for (size_t i = 0; i < peers_[index]->queue.size(); ++i) {
    Message& message = peers_[index]->queue[i];
    if (message.state != Message::State::queued) continue;
    send_message(index, message);
    if (peers_[index]->retry != nullptr) return;  // the replica is unreachable
  }
}

// ---- holders of read leases

void Replicator::set_lease_holder(const NodeId& node, bool holds) {
  QUORATE_ASSERT(leases_ != nullptr);
  tracker_.set_lease_holder(peer_index(node), holds);
  update_holder_limit();
  if (holds) return;
  if (on_acknowledged_) on_acknowledged_(0, UINT64_MAX);
  release_replies();
}

void Replicator::update_holder_limit() {
  tracker_.update_holder_limit([this](PeerIndex peer) { return peers_[peer]->has_unsent_turn(); });
}

void Replicator::after_holders(std::span<const uint16_t> slots, runtime::Task task) {
  if (leases_ == nullptr) return task();
  uint64_t turn = 0;
  for (const uint16_t slot : slots) {
    if (has_pending_changes(slot)) turn = std::max(turn, turn_of_slot_[slot]);
  }
  leases_->after_holders(std::min(turn, tracker_.last_turn()), std::move(task));
}

bool Replicator::keeps_up(const NodeId& node) const {
  const auto at = std::ranges::find_if(peers_, [&](const auto& peer) { return peer->id == node; });
  if (at == peers_.end() || (*at)->progress.has_missed_turns()) return false;
  const Peer& peer = **at;
  const uint64_t now = parts_.loop.clock().monotonic_us();
  if (peer.queue.empty()) return !peer.lag.is_slow(0, now);
  // A replica stops counting as keeping up after half the write timeout, so that it loses its read
  // lease before the oldest write that waits for it times out.
  return now < peer.queue.front().since_us + settings_.write_timeout_us / 2 &&
         !peer.lag.is_slow(peer.queue.front().overtaken_us, now);
}

// ---- replicas that fall behind, and come back

void Replicator::fall_behind(PeerIndex index, const char* why) {
  Peer& peer = *peers_[index];
  if (!peer.queue.empty()) {  // otherwise it loses no change
    spdlog::warn("Node {} gets no more changes until it can catch up: {}",
                 object::node_id_text(peer.id).substr(0, 12), why);
    ++statistics_.fell_behind;
  }
  peer.progress.become_probing();
  peer.queue.clear();
  peer.queued_bytes = peer.queued_weight = 0;
  begin_round(index);
}

// Sending resumes before the catch-up starts, so that no change falls between the two.
void Replicator::resume_sending(PeerIndex index) {
  QUORATE_ASSERT(peers_[index]->queue.empty());
  peers_[index]->progress.become_catching_up(tracker_.last_turn());
  tracker_.missed(index);
}

void Replicator::offer(const NodeId& node) {
  const PeerIndex peer = peer_index(node);
  if (!std::exchange(peers_[peer]->offered, true)) begin_round(peer);
}

void Replicator::begin_round(PeerIndex index) {
  Peer& peer = *peers_[index];
  peer.requests = 0;
  // The number is unique across incarnations of this node, unless two begin a round in the same
  // millisecond.
  peer.round = (parts_.loop.clock().wall_ms() << 16) + ++rounds_ % (1u << 16);
  catch_up_later(index);
}

void Replicator::catch_up_later(PeerIndex index) {
  // Back off, so that a replica that cannot catch up is not kept busy trying.
  const unsigned doublings =
      std::min(peers_[index]->requests++ / kRequestsPerBackoff, kBackoffsMax);
  const uint64_t delay_us = settings_.catch_up_us << doublings;
  peers_[index]->catch_up = parts_.loop.start_timer(delay_us, 0, [this, index] {
    const auto timer = std::move(peers_[index]->catch_up);
    request_catch_up(index);
  });
}

void Replicator::request_catch_up(PeerIndex index) {
  const Peer& peer = *peers_[index];
  parts_.calls.call(peer.id, CatchUp::Request{!peer.is_probing(), peer.round},
                    settings_.catch_up_us,
                    [this, index, round = peer.round](cluster::CallResult<CatchUp::State> result) {
                      on_catch_up_response(index, round, result);
                    });
}

void Replicator::on_catch_up_response(PeerIndex index, uint64_t round,
                                      cluster::CallResult<CatchUp::State> result) {
  Peer& peer = *peers_[index];
  if (round != peer.round) return;
  // Resume only after all earlier calls have ended, since the replica still holds their messages.
  if (result && peer.is_probing() && peer.open_calls == 0) {
    resume_sending(index);
    peer.requests = 0;
    return request_catch_up(index);
  }
  if (result != CatchUp::State::done || peer.is_probing()) return catch_up_later(index);
  peer.offered = false;
  const bool was_behind = peer.progress.is_behind();
  peer.progress.become_replicating();
  if (on_acknowledged_) on_acknowledged_(0, UINT64_MAX);
  if (!was_behind) return;
  spdlog::info("Node {} has caught up", object::node_id_text(peer.id).substr(0, 12));
}

void Replicator::release_replies() {
  if (elections_ != nullptr) elections_->on_turns_resolved();
  latency_.note_resolved(tracker_.first_pending_turn(), parts_.loop.clock().monotonic_us());
  parts_.scheduler.release_waiters();
}

ClusterStats::Peer Replicator::stats_of(const NodeId& node) const {
  ClusterStats::Peer stats;
  stats.id = node;
  const auto at = std::ranges::find_if(peers_, [&](const auto& peer) { return peer->id == node; });
  if (at == peers_.end()) return stats;
  const Peer& peer = **at;
  stats.behind = peer.is_replica() && peer.progress.is_behind();
  stats.unacknowledged_bytes = peer.queued_bytes;
  if (!peer.queue.empty()) {
    stats.lag_us = parts_.loop.clock().monotonic_us() - peer.queue.front().since_us;
  }
  return stats;
}

void Replicator::arm_deadline_timer() {
  const uint64_t due_us = std::max(tracker_.next_deadline_us(), grace_ends_us_);
  if (deadline_ != nullptr || due_us == UINT64_MAX) return;
  const uint64_t now = parts_.loop.clock().monotonic_us();
  constexpr uint64_t kOverdueUs = 5000;  // A lease holder can hold a write past its deadline.
  parts_.loop.start_once(deadline_, due_us > now ? due_us - now : kOverdueUs, [this] {
    tracker_.expire(parts_.loop.clock().monotonic_us());
    release_replies();
    arm_deadline_timer();
  });
}

// ---- anti-entropy and read repair

repair::ReplicaAccess& Replicator::access() const { return *receiver_; }

ChangeIntake& Replicator::intake() const { return receiver_->intake(); }

bool Replicator::may_vouch(const NodeId& reader, const object::Key& key) const {
  return elections_ == nullptr || elections_->may_vouch(reader, key);
}

void Replicator::protect(const object::Change& change) {
  if (elections_ != nullptr) elections_->protect(change);
}

void Replicator::push(const NodeId& to, std::string_view batch,
                      std::move_only_function<void(bool applied)> done) {
  const std::string body = wire::encode(ChangeMessage{.batch = batch});
  parts_.calls.call(to, cluster::PeerService::replicate, body, settings_.write_timeout_us,
                    [done = std::move(done)](cluster::PeerCalls::Response response) mutable {
                      done(response && response->size() == 1 &&
                           static_cast<Verdict>(response->front()) == Verdict::applied);
                    });
}

}  // namespace quorate::coordinator
