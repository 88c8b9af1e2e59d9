#include "membership/seed_wait.h"

#include <algorithm>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <string>

#include "quorate/membership/own_record.h"
#include "quorate/runtime/log.h"

#include "membership/moves.h"

namespace quorate::server {
namespace {

// A majority of the seeds waits this long after its start for the others, which may have keys.
constexpr uint64_t kLateSeedUs = 30'000'000;
// It must also have lasted so long that the others have noticed that they are no majority.
constexpr uint64_t kStableMajorityUs = 8'000'000;
constexpr uint64_t kFirstLogUs = 5'000'000, kLogEveryUs = 60'000'000;

std::string seed_mark_of(const object::NodeId& node) {
  return "is-seed " + object::node_id_text(node);
}

}  // namespace

std::vector<cluster::Setting> SeedWait::missing_marks(const cluster::MemberList& members) const {
  std::vector<cluster::Setting> marks;
  if (settings_.is_persistent) return marks;
  for (const object::NodeId& node : meetings_.seed_nodes()) {
    std::string name = seed_mark_of(node);
    if (members.setting(name) == nullptr) marks.push_back({std::move(name), 1, node, ""});
  }
  return marks;
}

bool SeedWait::may_serve(const cluster::Gossip& gossip,
                         const cluster::Configuration& configuration) {
  if (is_over(gossip, configuration)) return true;
  log_wait();
  return false;
}

bool SeedWait::is_over(const cluster::Gossip& gossip,
                       const cluster::Configuration& configuration) const {
  const cluster::MemberList& members = gossip.members();
  if (configuration.active.members.empty()) return false;
  if (members.size() > 1 && !cluster_key_of(members)) return false;
  if (is_waived_) return true;
  if (meetings_.is_trying_a_seed()) return false;
  return settings_.is_persistent || awaited_seeds().empty() || has_most_seeds(gossip);
}

// A seed that has lost its identity since it was met has the same address or name as before.
bool SeedWait::has_all_seeds(const cluster::Gossip& gossip) const {
  const cluster::MemberList& members = gossip.members();
  const auto is_present = [&](const object::NodeId& node) {
    const cluster::Member* const seed = members.find(node);
    if (seed == nullptr || !seed->belongs()) return true;
    return std::ranges::any_of(members.members(), [&](const auto& entry) {
      const cluster::Member& member = entry.second;
      return member.belongs() && gossip.liveness(member.id) < cluster::Liveness::suspected &&
             member.address.peer_port == seed->address.peer_port &&
             (member.address.ip == seed->address.ip || member.host == seed->host);
    });
  };
  return awaited_seeds().empty() && std::ranges::all_of(meetings_.seed_nodes(), is_present);
}

// A single seed may be a name that resolves to all nodes, of which each contact reaches only one.
bool SeedWait::may_found(const cluster::Gossip& gossip) {
  if (is_waived_) return true;
  const size_t seeds = meetings_.seed_states().size();
  if (settings_.has_been_member || seeds == 0) return false;
  // The cluster that this node has left may have more members than seeds, and still be serving.
  const Presence present = presence(gossip);
  const bool has_most_members = 2 * present.responding_members > settings_.former_members;
  if (has_most_members && has_all_seeds(gossip))
    return (seeds > 1 && gossip.members().size() > 1) || !meetings_.is_contacting_a_seed();
  if (settings_.is_persistent || !has_most_members ||
      2 * present.responding_seeds <= present.seeds) {
    majority_since_us_.reset();
    return false;
  }
  const uint64_t since_us = majority_since_us_.value_or(now_us());
  majority_since_us_ = since_us;
  return now_us() >= std::max(started_us_ + kLateSeedUs, since_us + kStableMajorityUs);
}

// Half of the seeds are enough to deny the others a majority. A single seed may name all nodes.
bool SeedWait::has_most_seeds(const cluster::Gossip& gossip) const {
  const Presence present = presence(gossip);
  return 2 * present.responding_members > present.seeds &&
         (present.seeds <= 1 || 2 * present.responding_seeds >= present.seeds);
}

// Several seeds may name one node, and a node that was sent DYN.LEAVE is not expected back.
SeedWait::Presence SeedWait::presence(const cluster::Gossip& gossip) const {
  const cluster::MemberList& members = gossip.members();
  const auto is_expected = [&](const object::NodeId& node) {
    const cluster::Member* const member = members.find(node);
    return member == nullptr || member->belongs() || was_removed(*member);
  };
  Presence present{.seeds = awaited_seeds().size()};
  present.seeds += static_cast<size_t>(std::ranges::count_if(meetings_.seed_nodes(), is_expected));
  for (const auto& [id, member] : members.members()) {
    if (!member.belongs() || gossip.liveness(id) >= cluster::Liveness::suspected) continue;
    ++present.responding_members;
    if (members.setting(seed_mark_of(id)) != nullptr) ++present.responding_seeds;
  }
  return present;
}

std::vector<cluster::MembershipNotes::Note> SeedWait::awaited_seeds() const {
  if (is_waived_) return {};
  return meetings_.unmet_seeds();
}

void SeedWait::log_wait() {
  if (now_us() < (logged_us_ ? *logged_us_ + kLogEveryUs : started_us_ + kFirstLogUs)) return;
  std::vector<std::string> seeds;
  for (const auto& [seed, failure] : awaited_seeds()) {
    seeds.push_back(fmt::format("{} ({})", seed, failure));
  }
  if (seeds.empty() && !settings_.has_been_member) return;
  logged_us_ = now_us();
  if (seeds.empty()) {
    return spdlog::warn(
        "This node has set its damaged files aside, and waits for a member that has the cluster's "
        "data. If there is none, DYN.BOOTSTRAP founds an empty cluster");
  }
  spdlog::warn(
      "This node is empty, and waits for {} seeds, which may have the cluster's data. It has not "
      "met "
      "{}. If none of them has data, DYN.BOOTSTRAP founds a cluster without them",
      settings_.is_persistent ? "all its" : "a majority of its", fmt::join(seeds, ", "));
}

}  // namespace quorate::server
