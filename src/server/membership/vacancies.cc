#include "server/membership/vacancies.h"

#include <algorithm>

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

bool is_owner(const Member& member) {
  return member.has_tokens() && member.status != cluster::MemberStatus::joining;
}

}  // namespace

bool Vacancies::has_most_seeds(const cluster::Gossip& gossip) const {
  const auto responding = std::ranges::count_if(gossip.members().members(), [&](const auto& of) {
    return of.second.belongs() && !has_failed(gossip, of.first);
  });
  return 2 * static_cast<size_t>(responding) > seeds_;
}

std::optional<object::NodeId> Vacancies::check(cluster::Gossip& gossip) {
  const uint64_t now_us = loop_.clock().monotonic_us();
  note_failures(gossip, now_us);
  const MemberList& members = gossip.members();
  const Census census = take_census(members);
  watch_majority(*members.find(self_), census, now_us);
  if (failed_since_us_.empty() || census.remover->id != self_) return std::nullopt;

  // A round of ordinary probes takes many seconds, during which a node that is cut off would still
  // count a majority.
  for (const auto& [id, member] : members.members()) gossip.doubt(id);
  const bool may_decide =
      (census.has_majority() || !census.has_responding_owner) && has_most_seeds(gossip);
  if (!may_decide) return std::nullopt;
  const bool is_urgent = census.has_majority() && host_.is_short_of_memory();
  for (const auto& [id, since_us] : failed_since_us_) {
    const Member& member = *members.find(id);
    const bool is_being_removed =
        member.status > cluster::MemberStatus::normal && member.admitted == self_;
    if (is_being_removed) continue;
    const bool is_overdue = now_us - since_us >= (is_urgent ? kUrgentTimeoutUs : kTimeoutUs);
    if (is_overdue || has_successor(members, member)) return id;
  }
  return std::nullopt;
}

void Vacancies::note_failures(const cluster::Gossip& gossip, uint64_t now_us) {
  std::map<object::NodeId, uint64_t> failed;
  for (const auto& [id, member] : gossip.members().members()) {
    if (!member.belongs() || !has_failed(gossip, id)) continue;
    const auto known = failed_since_us_.find(id);
    failed[id] = known == failed_since_us_.end() ? now_us : known->second;
  }
  failed_since_us_ = std::move(failed);
  if (failed_since_us_.empty()) {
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
    census.has_responding_owner = census.has_responding_owner || is_owner(member);
    const bool is_better =
        census.remover == nullptr || (census.remover->status != cluster::MemberStatus::normal &&
                                      member.status == cluster::MemberStatus::normal);
    if (is_better) census.remover = &member;
  }
  return census;
}

// A container may return with another IP address, but under its old host name.
bool Vacancies::is_successor(const Member& member, const Member& of) const {
  const bool is_gone = !of.belongs() || failed_since_us_.contains(of.id);
  if (!is_gone || !member.belongs() || failed_since_us_.contains(member.id)) return false;
  if (member.address.peer_port != of.address.peer_port) return false;
  return member.address.ip == of.address.ip || (member.host == of.host && !is_owner(member));
}

bool Vacancies::has_successor(const MemberList& members, const Member& failed) const {
  return std::ranges::any_of(members.members(),
                             [&](const auto& of) { return is_successor(of.second, failed); });
}

void Vacancies::watch_majority(const Member& own, const Census& census, uint64_t now_us) {
  if (census.has_majority() || !is_owner(own)) return minority_since_us_.reset();
  if (!minority_since_us_) minority_since_us_ = now_us;
  if (now_us - *minority_since_us_ < kTimeoutUs) return;
  minority_since_us_.reset();
  spdlog::warn("This node has been without a majority for a minute, and drops its data");
  host_.start_over();
}

}  // namespace quorate::server
