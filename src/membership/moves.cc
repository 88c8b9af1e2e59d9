#include "membership/moves.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "quorate/cluster/token_choice.h"
#include "quorate/runtime/mutants.h"

namespace quorate::server {
namespace {

using cluster::ClusterView;
using cluster::Configuration;
using cluster::Departure;
using cluster::Member;
using cluster::MemberList;
using cluster::Placement;
using cluster::RingMember;
using Cause = Departure::Cause;
using Stage = Configuration::Stage;

// A tombstone's version is so much higher than the record's, so that it supersedes any change that
// the node makes to that meanwhile.
constexpr uint64_t kLeaveVersionStep = 1 << 10, kRemovalVersionStep = 1 << 20;

void place(const Member& member, Placement& placement) {
  RingMember placed = member.on_ring();
  placed.tokens = cluster::choose_tokens(placement.members, placed, placement.quorum.replicas);
  placement.put(std::move(placed));
}

// A healthy member is always awaited, and so is one that has no slots yet. Any other is not needed
// if every slot has a quorum without it.
bool is_stage_complete(const ClusterView& view, const NodePredicate& is_ready) {
  const auto has_reported = [&](ClusterView::Place place) {
    return !view.member(place).is_given_up && is_ready(view.member(place).id);
  };
  const auto is_awaited = [&](ClusterView::Place place) {
    const ClusterView::Node& member = view.member(place);
    return (member.healthy() || member.status == cluster::MemberStatus::joining) &&
           !member.is_given_up && !has_reported(place);
  };
  const cluster::Quorum& quorum = view.target_quorum();
  return std::ranges::all_of(view.ranges(), [&](ClusterView::Range range) {
    const auto replicas = view.target_list(range.front());
    const unsigned needed =
        std::min(std::max(quorum.majority(), quorum.write), view.count_remaining(replicas));
    return std::ranges::none_of(view.replicas(range.front()), is_awaited) &&
           (std::cmp_greater_equal(std::ranges::count_if(replicas, has_reported), needed) ||
            runtime::mutant(runtime::Mutant::move_without_majority));
  });
}

class MovePlanner {
 public:
  MovePlanner(const ClusterView& view, const MemberList& members, const NodePredicate& may_join)
      : view_(view), members_(members), may_join_(may_join), next_(view.configuration()) {}

  Configuration plan(const NodePredicate& is_ready) {
    // Forgetting the departures that have ended is no reason for a configuration of its own.
    std::erase_if(next_.departures, std::bind_front(&MovePlanner::has_ended, this));
    const Configuration unchanged = next_;
    std::erase_if(next_.departures, std::bind_front(&MovePlanner::is_cancelled, this));
    for (const auto& [id, member] : members_.members()) {
      if (member.wants_to_leave()) add_departure(next_, member, Cause::leaves);
    }
    if (next_.stage != Stage::handover) {
      aim_at(target(), is_ready);
    } else if (is_stage_complete(view_, is_ready)) {
      become_stable();
    }
    return next_ == unchanged ? view_.configuration() : next_;
  }

 private:
  bool has_ended(const Departure& departure) const {
    const Member* const member = members_.find(departure.node);
    return member != nullptr && member->version >= departure.tombstone_version &&
           !next_.is_on_a_ring(departure.node);
  }

  bool is_cancelled(const Departure& departure) const {
    const Member* const member = members_.find(departure.node);
    return departure.cause == Cause::leaves && member != nullptr && member->belongs() &&
           !member->wants_to_leave() &&
           member->version + kLeaveVersionStep > departure.tombstone_version;
  }

  void become_stable() {
    next_.stage = Stage::stable;
    next_.other = {};
  }

  void aim_at(Placement target, const NodePredicate& is_ready) {
    const bool stays_alone = view_.alone() && target.has(view_.self_id());
    if (stays_alone || target == next_.active) {
      next_.active = std::move(target);
      become_stable();
    } else if (target != next_.other) {
      next_.stage = Stage::copying;
      next_.other = std::move(target);
    } else if (is_stage_complete(view_, is_ready)) {
      next_.stage = Stage::handover;
      std::swap(next_.active, next_.other);
      ++next_.generation;
    }
  }

  Placement target() const {
    if (auto smaller = without_departures()) return *std::move(smaller);
    if (next_.stage == Stage::copying && is_still_wanted(next_.other)) return next_.other;
    Placement target = next_.active;
    target.coordinators = cluster::coordinators_of(members_);
    if (const Member* const newcomer = find_member(&MovePlanner::is_newcomer)) {
      update_hosts(target);
      place(*newcomer, target);
    } else if (target.quorum != next_.wanted) {
      target.quorum = next_.wanted;
    } else if (const Member* const misplaced = find_member(&MovePlanner::is_misplaced)) {
      place(*misplaced, target);
    }
    return target;
  }

  // Members that were removed go together, because none of them may be able to serve.
  std::optional<Placement> without_departures() const {
    Placement rest = next_.active;
    const auto departs = [this](const RingMember& member) {
      return next_.departure_of(member.id) != nullptr;
    };
    const auto is_removed = [&](const RingMember& member) {
      return departs(member) && next_.departure_of(member.id)->cause != Cause::leaves;
    };
    if (std::erase_if(rest.members, is_removed) == 0) {
      const auto leaving = std::ranges::find_if(rest.members, departs);
      if (leaving == rest.members.end()) return std::nullopt;
      rest.members.erase(leaving);
    }
    return rest.members.empty() ? std::nullopt : std::optional(std::move(rest));
  }

  // A joining node keeps its place until it is dead or impaired.
  bool is_still_wanted(const Placement& target) const {
    const auto stays = [&](const RingMember& member) { return target.has(member.id); };
    const auto is_welcome = [this](const RingMember& member) {
      if (next_.active.has(member.id)) return true;
      const ClusterView::Node& joining = view_.member(view_.find(member.id));
      return next_.departure_of(member.id) == nullptr && may_join_(member.id) &&
             (joining.healthy() || joining.liveness == cluster::Liveness::suspected);
    };
    return std::ranges::all_of(next_.active.members, stays) &&
           std::ranges::all_of(target.members, is_welcome) &&
           (target.quorum == next_.active.quorum || target.quorum == next_.wanted);
  }

  const Member* find_member(bool (MovePlanner::*matches)(const Member&) const) const {
    for (const auto& [id, member] : members_.members()) {
      const bool stays = member.belongs() && next_.departure_of(id) == nullptr;
      if (stays && view_.is_healthy(id) && (this->*matches)(member)) return &member;
    }
    return nullptr;
  }

  bool is_newcomer(const Member& member) const {
    return !next_.active.has(member.id) && may_join_(member.id);
  }

  // Such a move is never urgent, so it waits until all members are alive.
  bool is_misplaced(const Member& member) const {
    const RingMember* const placed = next_.active.find(member.id);
    const auto is_alive = [](const ClusterView::Node& node) {
      return node.liveness == cluster::Liveness::alive;
    };
    return placed != nullptr &&
           (placed->weight != member.weight || placed->zone != member.zone ||
            (member.wants_new_tokens && has_surplus_tokens(next_.active.members, *placed))) &&
           std::ranges::all_of(view_.members(), is_alive);
  }

  // A new host name moves no slots as long as every member has all of them.
  void update_hosts(Placement& placement) const {
    if (placement.members.size() > placement.quorum.replicas) return;
    for (RingMember& placed : placement.members) {
      if (const Member* const member = members_.find(placed.id)) placed.host = member->host;
    }
  }

  const ClusterView& view_;
  const MemberList& members_;
  const NodePredicate& may_join_;
  Configuration next_;
};

}  // namespace

bool was_removed(const Member& member) { return member.version >= kRemovalVersionStep; }

uint64_t departure_clock(const MemberList& members) {
  uint64_t steps = 0;
  for (const auto& [id, member] : members.members()) steps += member.version / kLeaveVersionStep;
  return steps;
}

Configuration founded_by(std::span<const Member* const> founders, const cluster::Quorum& quorum,
                         cluster::Coordinators coordinators) {
  Configuration first{.active = {{}, quorum, coordinators}, .wanted = quorum};
  for (const Member* const founder : founders) place(*founder, first.active);
  return first;
}

void add_departure(Configuration& configuration, const Member& member, Cause cause) {
  const Departure* const known = configuration.departure_of(member.id);
  const bool has_returned = known != nullptr && member.version > known->tombstone_version &&
                            !configuration.is_on_a_ring(member.id);
  if (!member.belongs() || (known != nullptr && known->cause >= cause && !has_returned)) return;
  std::erase_if(configuration.departures,
                [&](const Departure& of) { return of.node == member.id; });
  const uint64_t step = cause == Cause::leaves ? kLeaveVersionStep : kRemovalVersionStep;
  configuration.departures.push_back({member.id, cause, member.version + step});
}

void replace_lost_ring(Configuration& configuration, const Member& proposer) {
  const auto is_lost = [&](const RingMember& of) { return configuration.has_given_up(of.id); };
  if (!std::ranges::all_of(configuration.active.members, is_lost)) return;
  Placement rest{{}, configuration.active.quorum, configuration.active.coordinators};
  if (configuration.stage == Stage::handover) rest.members = configuration.other.members;
  std::erase_if(rest.members, is_lost);
  if (rest.members.empty()) place(proposer, rest);
  configuration.stage = Stage::stable;
  configuration.active = std::move(rest);
  configuration.other = {};
  ++configuration.generation;
}

Configuration next_step(const ClusterView& view, const MemberList& members,
                        const NodePredicate& may_join, const NodePredicate& is_ready) {
  return MovePlanner(view, members, may_join).plan(is_ready);
}

}  // namespace quorate::server
