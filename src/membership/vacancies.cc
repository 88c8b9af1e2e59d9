#include "membership/vacancies.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "quorate/cluster/data_format.h"
#include "quorate/cluster/superseded_member.h"
#include "quorate/membership/own_record.h"
#include "quorate/runtime/log.h"

namespace quorate::server {
namespace {

using cluster::Member;
using cluster::MemberList;

constexpr uint64_t kCheckEveryUs = 250'000;
// Even when memory is short, a member that is merely slow gets this long to respond.
constexpr uint64_t kUrgentTimeoutUs = 2'000'000;

bool has_failed(const cluster::Gossip& gossip, const object::NodeId& member) {
  return gossip.liveness(member) >= cluster::Liveness::suspected;
}

}  // namespace

std::vector<object::NodeId> Vacancies::check(cluster::Gossip& gossip,
                                             const cluster::ClusterView& view) {
  if (is_superseded(gossip.members(), self_)) {
    start_over("This node has missed removals whose tombstones are purged");
    return {};
  }
  const uint64_t now_us = loop_.clock().monotonic_us();
  note_failures(gossip, now_us);
  if (failed_since_us_.empty()) {
    minority_since_us_.reset();
    return {};
  }
  const MemberList& members = gossip.members();
  const Census census = take_census(members);
  const bool is_remover = census.remover->id == self_;
  if (is_persistent_) {
    return is_remover ? due_members(gossip, view, now_us) : std::vector<object::NodeId>();
  }

  const bool has_most_seeds = seeds_.has_most_seeds(gossip);
  const bool is_minority = !census.has_majority() || (!has_most_seeds && !view.yet_to_join());
  const bool serves_alone = is_pair(view);
  watch_majority(is_minority && !serves_alone && configuration_.is_on_a_ring(self_), now_us);
  if (serves_alone && host_.has_too_many_tombstones()) supersede_failed_members(gossip, now_us);
  if (!is_remover) return {};
  // A round of ordinary probes takes many seconds, during which a node that is cut off would still
  // count a majority.
  for (const auto& [id, member] : members.members()) gossip.doubt(id);
  const bool may_decide = census.has_majority() && has_most_seeds &&
                          (is_owner(self_) || are_owners_lost(members, now_us));
  return may_decide ? due_members(gossip, view, now_us) : std::vector<object::NodeId>();
}

std::vector<object::NodeId> Vacancies::due_members(const cluster::Gossip& gossip,
                                                   const cluster::ClusterView& view,
                                                   uint64_t now_us) const {
  std::vector<object::NodeId> due;
  for (const auto& [id, since_us] : failed_since_us_) {
    if (!configuration_.has_given_up(id) && is_due(gossip, view, id, now_us)) due.push_back(id);
  }
  return due;
}

// The others need time to notice that they are cut off, so haste gives up no group's majority.
bool Vacancies::is_due(const cluster::Gossip& gossip, const cluster::ClusterView& view,
                       const object::NodeId& failed, uint64_t now_us) const {
  const bool is_replaced = has_successor(gossip.members(), *gossip.members().find(failed));
  if (is_persistent_) {
    return is_replaced && gossip.liveness(failed) == cluster::Liveness::dead &&
           keeps_majorities(view, failed);
  }
  const uint64_t failed_us = now_us - failed_since_us_.at(failed);
  return is_replaced || failed_us >= kTimeoutUs ||
         (host_.is_short_of_memory() && failed_us >= kUrgentTimeoutUs &&
          keeps_majorities(view, failed));
}

bool Vacancies::awaits_removal(const MemberList& members, const object::NodeId& node) const {
  const Member* const member = members.find(node);
  return member != nullptr && std::ranges::any_of(failed_since_us_, [&](const auto& failure) {
           const Member* const failed = members.find(failure.first);
           return failed != nullptr && is_owner(failed->id) && is_successor(*member, *failed) &&
                  has_successor(members, *failed);
         });
}

// Whether no failed owner can return with its data.
bool Vacancies::are_owners_lost(const MemberList& members, uint64_t now_us) const {
  return std::ranges::all_of(failed_since_us_, [&](const auto& failure) {
    const Member& member = *members.find(failure.first);
    return !is_owner(member.id) || now_us - failure.second >= kTimeoutUs ||
           has_successor(members, member);
  });
}

// Whether a majority of the replicas responds in each slot of the failed member.
bool Vacancies::keeps_majorities(const cluster::ClusterView& view,
                                 const object::NodeId& failed) const {
  std::vector<bool> responds;
  for (const auto& node : view.members()) responds.push_back(!failed_since_us_.contains(node.id));
  const cluster::ClusterView::Place place = view.find(failed);
  for (const cluster::ClusterView::Range range : view.ranges()) {
    const uint16_t slot = range.front();
    for (const auto list : {view.preference_list(slot), view.other_list(slot)}) {
      if (!std::ranges::contains(list, place)) continue;
      const auto responding = std::ranges::count_if(list, [&](auto of) { return responds[of]; });
      if (2 * responding <= std::ssize(list)) return false;
    }
  }
  return true;
}

void Vacancies::note_failures(const cluster::Gossip& gossip, uint64_t now_us) {
  std::map<object::NodeId, uint64_t> failed;
  for (const auto& [id, member] : gossip.members().members()) {
    if (!member.belongs() || !has_failed(gossip, id)) continue;
    const auto known = failed_since_us_.find(id);
    failed[id] = known == failed_since_us_.end() ? now_us : known->second;
  }
  failed_since_us_ = std::move(failed);
  if (failed_since_us_.empty() || is_persistent_) {
    wake_.reset();
  } else if (wake_ == nullptr) {
    wake_ = loop_.start_timer(kCheckEveryUs, kCheckEveryUs, [] {});
  }
}

Vacancies::Census Vacancies::take_census(const MemberList& members) const {
  Census census;
  for (const auto& [id, member] : members.members()) {
    if (!member.belongs()) continue;
    if (failed_since_us_.contains(id)) {
      const bool counts = is_owner(id) && !configuration_.has_given_up(id);
      if (counts && !has_successor(members, member)) ++census.failed;
      continue;
    }
    const auto is_predecessor = [this, &member](const auto& of) {
      return is_successor(member, of.second);
    };
    if (is_owner(id) || std::ranges::any_of(members.members(), is_predecessor)) {
      ++census.responding;
    }
    const bool is_better =
        census.remover == nullptr || (!is_owner(census.remover->id) && is_owner(id));
    if (is_better) census.remover = &member;
  }
  return census;
}

// A container may return with another IP address, but under its old host name. A removal cannot be
// undone, and the address of a member with a disk may have gone to another node meanwhile. So that
// member is known only by its name.
bool Vacancies::is_successor(const Member& member, const Member& of) const {
  const bool is_gone = !of.belongs() || failed_since_us_.contains(of.id);
  if (!is_gone || !member.belongs() || failed_since_us_.contains(member.id)) return false;
  if (configuration_.departure_of(member.id) != nullptr) return false;
  if (member.address.peer_port != of.address.peer_port) return false;
  const bool has_name = member.host == of.host;
  if (member.address.ip == of.address.ip) return has_name || !is_persistent_;
  return has_name && !is_owner(member.id);
}

// A name that several running members have, such as "localhost", identifies none of them.
bool Vacancies::has_successor(const MemberList& members, const Member& failed) const {
  const auto is_namesake = [&](const auto& entry) {
    const Member& member = entry.second;
    return member.belongs() && !failed_since_us_.contains(member.id) &&
           member.host == failed.host && member.address.peer_port == failed.address.peer_port;
  };
  const bool is_name_unique = std::ranges::count_if(members.members(), is_namesake) <= 1;
  return std::ranges::any_of(members.members(), [&](const auto& entry) {
    return is_successor(entry.second, failed) &&
           (is_name_unique || entry.second.address.ip == failed.address.ip);
  });
}

// With a third seed, two other nodes could found a second cluster beside the survivor.
bool Vacancies::is_pair(const cluster::ClusterView& view) const {
  const cluster::Quorum& quorum = view.configured();
  return quorum.replicas > 1 && quorum.read == 1 && quorum.write == 1 &&
         configuration_.active.members.size() <= 2 && seed_count_ <= 2 &&
         view.member(view.self()).status == cluster::MemberStatus::normal &&
         view.data_format() >= cluster::kSharedCacheFormat;
}

void Vacancies::supersede_failed_members(cluster::Gossip& gossip, uint64_t now_us) const {
  for (const auto& [id, since_us] : failed_since_us_) {
    if (now_us - since_us < kUrgentTimeoutUs || is_superseded(gossip.members(), id)) continue;
    spdlog::warn(
        "This node purges the tombstones that it has kept for node {}, which must restart empty",
        name_in(gossip.members(), id));
    gossip.announce(cluster::superseded_setting(id, self_));
  }
}

void Vacancies::watch_majority(bool is_minority, uint64_t now_us) {
  if (!is_minority) return minority_since_us_.reset();
  if (!minority_since_us_) {
    spdlog::warn("This node reaches no majority of the members or seeds, and counts as cut off");
    minority_since_us_ = now_us;
  }
  if (now_us - *minority_since_us_ < kTimeoutUs) return;
  start_over("This node has been without a majority for a minute");
}

void Vacancies::start_over(std::string_view reason) {
  if (std::exchange(is_starting_over_, true)) return;
  spdlog::warn("{}, and drops its data", reason);
  host_.start_over();
}

std::function<cluster::Liveness(const object::NodeId&)> Vacancies::usable_liveness(
    const cluster::Gossip& gossip) const {
  const auto best = is_cut_off() ? cluster::Liveness::suspected : cluster::Liveness::alive;
  return [this, &gossip, best](const object::NodeId& node) {
    return node == self_ ? gossip.liveness(node) : std::max(gossip.liveness(node), best);
  };
}

}  // namespace quorate::server
