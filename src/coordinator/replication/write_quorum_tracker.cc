#include "quorate/coordinator/replication/write_quorum_tracker.h"

#include <algorithm>
#include <climits>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/runtime/mutants.h"

namespace quorate::coordinator {

// ---- replicas

void WriteQuorumTracker::set_groups(std::shared_ptr<const ReplicaMap> map,
                                    std::vector<ReplicaMap::Group> groups) {
  QUORATE_ASSERT(groups.size() == map->groups.size());
  map_ = std::move(map);
  groups_ = std::move(groups);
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
    if (required.needed != 0) turn.quorums.push_back({required.peers, required.needed});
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

// This is the commit point. Each turn that is removed here is committed, unless time_out() has
// recorded it.
void WriteQuorumTracker::advance() {
  while (!turns_.empty() && turns_.front().quorums.empty() && holders_have(first_)) {
    begin_ = turns_.front().end;
    turns_.pop_front();
    ++first_;
  }
  QUORATE_ASSERT(begin_ == (turns_.empty() ? end_ : turns_.front().begin));
}

bool WriteQuorumTracker::is_committed(std::span<const Need> needs, uint64_t turn) const {
  return holders_have(turn) && std::ranges::all_of(needs, [&](const Need& need) {
           return need.copies == 0 || copies(need.slot, turn) >= need.copies;
         });
}

unsigned WriteQuorumTracker::copies(uint16_t slot, uint64_t turn) const {
  const uint16_t number = map_ == nullptr ? ReplicaMap::kNoGroup : map_->widest_group(slot);
  if (number == ReplicaMap::kNoGroup || turn > last_turn()) return 0;
  unsigned fewest = UINT_MAX;
  for (const ReplicaMap::Quorum& quorum : groups_[number].quorums) {
    const auto have = static_cast<unsigned>(std::ranges::count_if(
        quorum.others.peers, [&](Peer peer) { return replicas_[peer].progress.has(turn); }));
    // In a list without this node, one of the other replicas takes the place of the local copy.
    fewest = std::min(fewest, have - (quorum.own ? 0 : std::min(have, 1U)));
  }
  return fewest;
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

// Peers that are down are written off only after a rejection. Otherwise they may still come back
// before the deadline.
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
  QUORATE_ASSERT(!turn.quorums.empty());  // a turn that has its quorum never times out
  turn.quorums.clear();
  ++turns_timed_out_;
  last_timed_out_ = last_turn();
  if (runtime::mutant(runtime::Mutant::committed_when_timed_out)) return;
  // Thousands of turns may time out at once, so adjacent ones share a range.
  if (!timed_out_.empty() && timed_out_.back().end == turn.begin) {
    timed_out_.back().end = turn.end;
  } else {
    timed_out_.push_back({turn.begin, turn.end});
  }
  if (timed_out_.size() > kRemembered) timed_out_.pop_front();
}

bool WriteQuorumTracker::timed_out(uint64_t after, uint64_t end) const {
  return std::ranges::any_of(
      timed_out_, [&](const Range& range) { return after < range.end && range.begin < end; });
}

}  // namespace quorate::coordinator
