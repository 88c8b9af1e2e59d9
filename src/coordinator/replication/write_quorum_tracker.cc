#include "quorate/coordinator/replication/write_quorum_tracker.h"

#include <algorithm>
#include <bit>
#include <climits>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/runtime/mutants.h"

namespace quorate::coordinator {

// ---- replicas

void WriteQuorumTracker::set_groups(std::shared_ptr<const ReplicaMap> map,
                                    std::vector<ReplicaMap::Group> groups) {
  QUORATE_ASSERT(groups.size() == map->groups.size());
  const auto have_same_peers = [](const ReplicaMap::Group& one, const ReplicaMap::Group& other) {
    return one.others.peers == other.others.peers;
  };
  const bool keeps_sets = is_divided_ && map->view == nullptr &&
                          map->group_of_slot == map_->group_of_slot &&
                          std::ranges::equal(groups, groups_, have_same_peers);
  map_ = std::move(map);
  groups_ = std::move(groups);
  if (!keeps_sets) renumber_sets();
}

// Assigns each group of replicas a bit of ReplicaSets, so that a reply can wait for its own groups
// only. That is switched off while a sloppy quorum is in use, because a slot then has two groups.
void WriteQuorumTracker::renumber_sets() {
  is_divided_ = groups_.size() > 1 && map_->view == nullptr;
  renumbered_turn_ = last_turn() + 1;
  const uint64_t timed_out_end =
      std::ranges::max_element(sets_, {}, &SetState::timed_out_end)->timed_out_end;
  for (SetState& set : sets_) set = {{}, 0, timed_out_end};
  for (size_t number = 0; number < groups_.size(); ++number) {
    std::ranges::copy(groups_[number].others.peers,
                      std::back_inserter(sets_[number % kReplicaSetBits].peers));
  }
}

WriteQuorumTracker::Replica& WriteQuorumTracker::replica(Peer peer) {
  while (peer >= replicas_.size()) replicas_.push_back({ReplicaProgress(last_turn())});
  return replicas_[peer];
}

void WriteQuorumTracker::set_down(Peer peer, bool down) {
  replica(peer).down = down;
  if (!down) return;
  for (Turn& turn : turns_) {
    if (cannot_reach_quorum(turn)) time_out(turn);
  }
  advance();
}

// ---- committing

uint64_t WriteQuorumTracker::open(uint64_t end, std::span<const Requirement> requirements,
                                  uint64_t deadline_us) {
  QUORATE_ASSERT(end >= end_);
  Turn turn{std::exchange(end_, end), end, deadline_us, {}};
  for (const Requirement& required : requirements) {
    QUORATE_ASSERT(required.needed <= required.peers.size());
    if (required.needed != 0)
      turn.quorums.push_back({required.peers, required.needed, required.sets});
  }
  turns_.push_back(std::move(turn));
  advance();
  return last_turn();
}

void WriteQuorumTracker::acknowledged(Peer peer, uint64_t turn) {
  if (turn > last_turn()) return;
  uint64_t& highest = replica(peer).acknowledged;
  const uint64_t before = std::exchange(highest, std::max(highest, turn));
  for (uint64_t number = std::max(before + 1, first_); number <= turn; ++number) {
    auto& quorums = turns_[number - first_].quorums;
    for (OpenQuorum& quorum : quorums) {
      const auto at = std::ranges::find(quorum.awaited, peer);
      if (at == quorum.awaited.end()) continue;
      quorum.awaited.erase(at);
      QUORATE_ASSERT(quorum.missing > 0);
      --quorum.missing;
    }
    const auto is_met = [](const OpenQuorum& quorum) { return quorum.missing == 0; };
    quorums.erase(std::remove_if(quorums.begin(), quorums.end(), is_met), quorums.end());
  }
  advance();
}

// Removes the oldest log entries that no longer wait for a quorum or a lease holder. This is the
// commit point: each is committed, unless time_out() has recorded it.
void WriteQuorumTracker::advance() {
  while (!turns_.empty() && turns_.front().quorums.empty() && holders_have(first_)) {
    begin_ = turns_.front().end;
    turns_.pop_front();
    ++first_;
  }
  QUORATE_ASSERT(begin_ == (turns_.empty() ? end_ : turns_.front().begin));
}

uint64_t WriteQuorumTracker::first_pending_turn_in(ReplicaSets set) const {
  if (set == kAllReplicaSets || turns_.empty() || first_ <= renumbered_turn_) return first_;
  QUORATE_ASSERT(std::has_single_bit(set));
  const SetState& state = sets_[static_cast<size_t>(std::countr_zero(set))];
  uint64_t limit = last_turn() + 1;
  for (const Peer peer : state.peers) {
    if (peer < replicas_.size()) limit = std::min(limit, replicas_[peer].first_lacked);
  }
  const auto is_of_set = [set](const OpenQuorum& quorum) { return (quorum.sets & set) != 0; };
  uint64_t& turn = state.first_pending;
  turn = std::max(turn, first_);
  while (turn < limit && std::ranges::none_of(turns_[turn - first_].quorums, is_of_set)) ++turn;
  return turn;
}

uint64_t WriteQuorumTracker::pending_in(ReplicaSets set) const {
  const uint64_t turn = first_pending_turn_in(set);
  return turn > last_turn() ? kNothingPending : turns_[turn - first_].begin;
}

bool WriteQuorumTracker::is_committed(std::span<const Need> needs, uint64_t turn) const {
  return holders_have(turn) && std::ranges::all_of(needs, [&](const Need& need) {
           return need.copies == 0 || copies(need.slot, turn) >= need.copies;
         });
}

unsigned WriteQuorumTracker::copies(uint16_t slot, uint64_t turn) const {
  const uint16_t number = map_ == nullptr ? ReplicaMap::kNoGroup : map_->widest_group(slot);
  if (number == ReplicaMap::kNoGroup || turn > last_turn()) return 0;
  const ReplicaMap::Group& group = groups_[number];
  const auto have = static_cast<unsigned>(std::ranges::count_if(
      group.others.peers, [&](Peer peer) { return replicas_[peer].progress.has(turn); }));
  // If this node is not in the preference list, its own copy does not count. Callers add one for
  // that copy, so subtract one here.
  return have - (group.own ? 0 : std::min(have, 1U));
}

// ---- timing out

void WriteQuorumTracker::missed(Peer peer) {
  for (Turn& turn : turns_) {
    for (OpenQuorum& quorum : turn.quorums) {
      const auto at = std::ranges::find(quorum.awaited, peer);
      if (at != quorum.awaited.end()) quorum.awaited.erase(at);
    }
  }
}

void WriteQuorumTracker::rejected(Peer peer, uint64_t turn) {
  if (turn < first_ || turn > last_turn()) return;
  Turn& pending = turns_[turn - first_];
  for (OpenQuorum& quorum : pending.quorums) {
    const auto at = std::ranges::find(quorum.awaited, peer);
    if (at == quorum.awaited.end()) continue;
    quorum.awaited.erase(at);
    quorum.rejected = true;
  }
  if (cannot_reach_quorum(pending)) time_out(pending);
  advance();
}

// Whether the log entry fails before its deadline: a replica has rejected it, and too few others
// are up. Without a rejection it waits, because peers that are down may come back in time.
bool WriteQuorumTracker::cannot_reach_quorum(const Turn& turn) const {
  const auto is_up = [this](Peer peer) { return !is_down(peer); };
  return std::ranges::any_of(turn.quorums, [&](const OpenQuorum& quorum) {
    return quorum.rejected &&
           static_cast<size_t>(std::ranges::count_if(quorum.awaited, is_up)) < quorum.missing;
  });
}

void WriteQuorumTracker::expire(uint64_t now_us) {
  for (Turn& turn : turns_) {
    if (!turn.quorums.empty() && turn.deadline_us <= now_us) time_out(turn);
  }
  advance();
}

void WriteQuorumTracker::time_out(Turn& turn) {
  QUORATE_ASSERT(!turn.quorums.empty());  // an entry that has its quorum never times out
  ReplicaSets failed = first_ <= renumbered_turn_ ? kAllReplicaSets : 0;
  for (const OpenQuorum& quorum : turn.quorums) failed |= quorum.sets;
  for (; failed != 0; failed &= failed - 1) {
    uint64_t& end = sets_[static_cast<size_t>(std::countr_zero(failed))].timed_out_end;
    end = std::max(end, turn.end);
  }
  turn.quorums.clear();
  ++turns_timed_out_;
  last_timed_out_ = last_turn();
  if (runtime::mutant(runtime::Mutant::committed_when_timed_out)) return;
  // Thousands of log entries may time out at once, so adjacent ones share a range.
  if (!timed_out_.empty() && timed_out_.back().end == turn.begin) {
    timed_out_.back().end = turn.end;
  } else {
    timed_out_.push_back({turn.begin, turn.end});
  }
  if (timed_out_.size() > kRemembered) timed_out_.pop_front();
}

bool WriteQuorumTracker::timed_out(uint64_t after, uint64_t end, ReplicaSets sets) const {
  if (timed_out_.empty()) return false;
  while (sets != 0 && sets_[static_cast<size_t>(std::countr_zero(sets))].timed_out_end <= after) {
    sets &= sets - 1;
  }
  return sets != 0 && std::ranges::any_of(timed_out_, [&](const Range& range) {
           return after < range.end && range.begin < end;
         });
}

}  // namespace quorate::coordinator
