#include "server/membership/vacancies.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "quorate/cluster/data_format.h"
#include "quorate/cluster/superseded_member.h"
#include "quorate/runtime/log.h"

#include "server/membership/joining.h"
#include "server/membership/own_record.h"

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

bool is_owner(const Member& member) {
  return member.has_tokens() && member.status != cluster::MemberStatus::joining;
}

bool has_live_driver(const cluster::Gossip& gossip, const Member& removed) {
  const Member* const driver = gossip.members().find(removed.admitted);
  return driver != nullptr && driver->belongs() && !has_failed(gossip, driver->id);
}

}  // namespace

std::optional<Vacancy> Vacancies::check(cluster::Gossip& gossip, const cluster::ClusterView& view) {
  if (is_superseded(gossip.members(), self_)) {
    start_over("This node has missed removals whose tombstones are purged");
    return std::nullopt;
  }
  const uint64_t now_us = loop_.clock().monotonic_us();
  note_failures(gossip, now_us);
  if (failed_since_us_.empty()) {
    minority_since_us_.reset();
    return std::nullopt;
  }
  const MemberList& members = gossip.members();
  const Census census = take_census(members);
  const bool is_remover = census.remover->id == self_;
  if (is_persistent_) return is_remover ? replaced_member(gossip, view) : std::nullopt;

  const bool has_most_seeds = seeds_.has_most_seeds(gossip);
  const bool is_minority = !census.has_majority() || (!has_most_seeds && !view.yet_to_join());
  const bool serves_alone = is_pair(members, view);
  watch_majority(is_minority && !serves_alone && is_owner(*members.find(self_)), now_us);
  if (serves_alone && host_.has_too_many_tombstones()) supersede_failed_members(gossip, now_us);
  if (!is_remover) return std::nullopt;
  // A round of ordinary probes takes many seconds, during which a node that is cut off would still
  // count a majority.
  for (const auto& [id, member] : members.members()) gossip.doubt(id);
  const bool may_decide = census.has_majority() && has_most_seeds;
  return may_decide ? overdue_member(gossip, view, census, now_us) : std::nullopt;
}

// A removal whose driver has failed needs a new one, even if an operator has begun it.
std::optional<Vacancy> Vacancies::replaced_member(const cluster::Gossip& gossip,
                                                  const cluster::ClusterView& view) const {
  const MemberList& members = gossip.members();
  for (const auto& [id, since_us] : failed_since_us_) {
    const Member& member = *members.find(id);
    if (gossip.liveness(id) != cluster::Liveness::dead) continue;
    if (!is_being_removed(member)) {
      if (has_successor(members, member) && keeps_majorities(view, id)) return Vacancy{id};
    } else if (!has_live_driver(gossip, member)) {
      return Vacancy{id};
    }
  }
  return std::nullopt;
}

// The others need time to notice that they are cut off, so haste gives up no group's majority.
std::optional<Vacancy> Vacancies::overdue_member(const cluster::Gossip& gossip,
                                                 const cluster::ClusterView& view,
                                                 const Census& census, uint64_t now_us) const {
  const MemberList& members = gossip.members();
  const bool is_urgent = host_.is_short_of_memory();
  const bool skips_stages =
      census.remover->status != cluster::MemberStatus::normal && are_owners_lost(members, now_us);
  for (const auto& [id, since_us] : failed_since_us_) {
    const Member& member = *members.find(id);
    if (is_being_removed(member) && has_live_driver(gossip, member)) continue;
    const uint64_t failed_us = now_us - since_us;
    if (failed_us >= kTimeoutUs || is_being_removed(member) || has_successor(members, member))
      return Vacancy{id, skips_stages};
    if (is_urgent && failed_us >= kUrgentTimeoutUs && keeps_majorities(view, id))
      return Vacancy{id};
  }
  return std::nullopt;
}

// Whether no failed owner can return with its data.
bool Vacancies::are_owners_lost(const MemberList& members, uint64_t now_us) const {
  return std::ranges::all_of(failed_since_us_, [&](const auto& failure) {
    const Member& member = *members.find(failure.first);
    return !is_owner(member) || now_us - failure.second >= kTimeoutUs ||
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
      if (is_owner(member) && !has_successor(members, member)) ++census.failed;
      continue;
    }
    const auto is_predecessor = [this, &member](const auto& of) {
      return is_successor(member, of.second);
    };
    if (is_owner(member) || std::ranges::any_of(members.members(), is_predecessor)) {
      ++census.responding;
    }
    const bool is_better =
        census.remover == nullptr || (census.remover->status != cluster::MemberStatus::normal &&
                                      member.status == cluster::MemberStatus::normal);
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
  // A late takeover of a removal revives the member's record, which at first counts as alive.
  if (is_being_removed(member)) return false;
  if (member.address.peer_port != of.address.peer_port) return false;
  const bool has_name = member.host == of.host;
  if (member.address.ip == of.address.ip) return has_name || !is_persistent_;
  return has_name && !is_owner(member);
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
bool Vacancies::is_pair(const MemberList& members, const cluster::ClusterView& view) const {
  const cluster::Quorum& quorum = view.configured();
  const auto owners =
      std::ranges::count_if(members.members(), [](const auto& of) { return is_owner(of.second); });
  return quorum.replicas > 1 && quorum.read == 1 && quorum.write == 1 && owners <= 2 &&
         seed_count_ <= 2 && members.find(self_)->status == cluster::MemberStatus::normal &&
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

}  // namespace quorate::server
