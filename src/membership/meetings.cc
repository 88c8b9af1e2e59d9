#include "membership/meetings.h"

#include <algorithm>
#include <fmt/format.h>
#include <ranges>
#include <utility>

#include "quorate/cluster/peer_handshake.h"
#include "quorate/runtime/connector.h"
#include "quorate/runtime/log.h"

namespace quorate::server {
namespace {

using object::NodeId;

// For CLUSTER MEET. This equals Redis's default node timeout.
constexpr uint64_t kMeetTimeoutUs = 15'000'000;
// For this long a seed is retried every second, because clients may be waiting for it.
constexpr uint64_t kEagerSeedUs = 30'000'000;
constexpr uint64_t kRetryUs = 1'000'000;
constexpr unsigned kRetryDoublingsMax = 2;  // seeds are retried at least every 4 s
// A seed that is a DNS name is contacted until this many attempts have succeeded.
constexpr unsigned kContactsPerName = 10;
constexpr uint64_t kResponseTimeoutUs = 1'000'000;  // for the exchange of member lists

}  // namespace

std::string Meetings::Meeting::address() const {
  return fmt::format("{}:{}", target.host, target.peer_port);
}

std::string Meetings::Meeting::name() const {
  return (kind == Kind::seed ? "Seed " : "CLUSTER MEET ") + address();
}

uint64_t Meetings::add(Kind kind, const ClusterSeed& target) {
  const uint64_t id = ++begun_;
  Meeting& meeting = meetings_[id];
  meeting.kind = kind;
  meeting.target = target;
  meeting.deadline_us = now_us() + (kind == Kind::seed ? kEagerSeedUs : kMeetTimeoutUs);
  if (kind == Kind::seed) seeds_.emplace(meeting.address(), SeedState::unmet);
  return id;
}

bool Meetings::is_trying_a_seed() const {
  return std::ranges::any_of(meetings_, [this](const auto& entry) {
    const Meeting& meeting = entry.second;
    return meeting.kind == Kind::seed && !has_met(meeting) && meeting.ends + meeting.failures == 0;
  });
}

bool Meetings::is_contacting_a_seed() const {
  return std::ranges::any_of(meetings_, [this](const auto& entry) {
    const Meeting& meeting = entry.second;
    const bool is_name = !runtime::is_ip_address(meeting.target.host);
    return meeting.kind == Kind::seed && (is_name || !has_met(meeting));
  });
}

std::vector<cluster::MembershipNotes::Note> Meetings::unmet_seeds() const {
  std::map<std::string, std::string> failures;
  for (const auto& [id, meeting] : meetings_) {
    if (meeting.kind != Kind::seed || meeting.ends != 0 || has_met(meeting)) continue;
    failures[meeting.address()] = meeting.failure.empty() ? "no response yet" : meeting.failure;
  }
  std::vector<cluster::MembershipNotes::Note> unmet;
  unmet.reserve(failures.size());
  for (const auto& [address, failure] : failures) unmet.push_back({address, failure});
  return unmet;
}

std::set<NodeId> Meetings::seed_nodes() const {
  std::map<std::string, NodeId> by_seed = seed_nodes_;
  for (const auto& [id, meeting] : meetings_) {
    if (meeting.kind != Kind::seed || !meeting.reached || !has_met(meeting)) continue;
    by_seed.emplace(meeting.address(), *meeting.reached);
  }
  return std::ranges::to<std::set<NodeId>>(std::views::values(by_seed));
}

Meetings::SeedStates Meetings::seed_states() const {
  SeedStates states = seeds_;
  for (const auto& [id, meeting] : meetings_) {
    if (meeting.kind == Kind::seed && has_met(meeting)) states[meeting.address()] = SeedState::met;
  }
  return states;
}

// Behind a NAT, a node may be unable to connect to its own address.
void Meetings::attempt(uint64_t id) {
  const ClusterSeed target = meetings_.at(id).target;
  const cluster::NodeAddress& own = parts_.own_address;
  if (target.host == own.ip && target.peer_port == own.peer_port) return reached(id, parts_.self);
  parts_.host.check_for_data([this, id, target] {
    parts_.links().meet(target.host, target.peer_port,
                        [this, id](runtime::Result<NodeId> met) { reached(id, std::move(met)); });
  });
}

void Meetings::reached(uint64_t id, runtime::Result<NodeId> met) {
  const auto at = meetings_.find(id);
  if (at == meetings_.end()) return;
  Meeting& meeting = at->second;
  if (!met) {
    const runtime::Error& why = met.error();
    const bool is_foreign = why.code == runtime::ErrorCode::foreign_cluster;
    if (meeting.kind == Kind::seed && meeting.ends == 0 && is_foreign) {
      seeds_[meeting.address()] = SeedState::foreign;
    }
    return failed(id, why.message, cluster::is_handshake_refusal(why.code));
  }
  if (*met == parts_.self) {
    if (meeting.kind == Kind::command) spdlog::warn("{}: that is this node itself", meeting.name());
    return ended(id, parts_.self);
  }
  meeting.reached = *met;
  members_changed();  // The node may be a member already.
  parts_.introduce(*met);
  meeting.timer =
      parts_.loop.start_timer(kResponseTimeoutUs, 0, [this, id, node = *met] { check(id, node); });
}

void Meetings::members_changed() {
  for (auto& [id, meeting] : meetings_) {
    if (meeting.kind == Kind::command && has_met(meeting)) meeting.succeeded = true;
  }
}

void Meetings::check(uint64_t id, const NodeId& node) {
  const auto at = meetings_.find(id);
  if (!at->second.succeeded && !parts_.is_member(node)) {
    return failed(id, "it did not send its member list", false);
  }
  spdlog::info("{}: met node {}", at->second.name(), object::node_id_text(node));
  ended(id, node);
}

// Handles a successful attempt. A DNS name may resolve to all nodes of a cluster, of which each
// attempt reaches only one, so such a seed is contacted several times.
void Meetings::ended(uint64_t id, const NodeId& node) {
  Meeting& meeting = meetings_.at(id);
  if (meeting.kind == Kind::seed) {
    seeds_[meeting.address()] = SeedState::met;
    seed_nodes_.emplace(meeting.address(), node);
  }
  const bool others = meeting.kind == Kind::seed && !runtime::is_ip_address(meeting.target.host);
  if (!others || ++meeting.ends == kContactsPerName) {
    meetings_.erase(id);
    return;
  }
  meeting.timer = parts_.loop.start_timer(kRetryUs, 0, [this, id] { attempt(id); });
}

void Meetings::refused(const NodeId& node, const std::string& reason) {
  std::vector<uint64_t> with;
  for (const auto& [id, meeting] : meetings_) {
    if (meeting.reached == node) with.push_back(id);
  }
  for (const uint64_t id : with) failed(id, reason, true);
}

void Meetings::failed(uint64_t id, const std::string& reason, bool permanent) {
  Meeting& meeting = meetings_.at(id);
  const bool seed = meeting.kind == Kind::seed;
  const bool ends = !seed && (permanent || now_us() >= meeting.deadline_us);
  if (ends) {
    spdlog::warn("{} failed: {}", meeting.name(), reason);
    meetings_.erase(id);
    return;
  }
  meeting.failure = reason;
  meeting.reached.reset();
  if (meeting.failures == 0) spdlog::warn("{} has not worked yet: {}", meeting.name(), reason);
  const bool late = now_us() >= meeting.deadline_us;
  const unsigned doublings = late ? std::min(meeting.failures, kRetryDoublingsMax) : 0;
  ++meeting.failures;
  meeting.timer = parts_.loop.start_timer(kRetryUs << doublings, 0, [this, id] { attempt(id); });
}

}  // namespace quorate::server
