#include "server/membership/member_removal.h"

#include <string>

#include "quorate/runtime/log.h"

#include "server/membership/joining.h"
#include "server/membership/own_record.h"

namespace quorate::server {
namespace {

// A removal raises the record's version by this much, so that the record supersedes any change that
// the node makes to it while it is cut off.
constexpr uint64_t kRemovalVersionStep = 1 << 20;

}  // namespace

bool was_removed(const cluster::Member& member) { return member.version >= kRemovalVersionStep; }

runtime::Status MemberRemoval::forget(cluster::Gossip& gossip, std::string_view text) {
  const auto node = object::parse_node_id(text);
  const cluster::Member* const known = node ? gossip.members().find(*node) : nullptr;
  if (known == nullptr) return runtime::fail("Unknown node " + std::string(text));
  if (*node == self_) return runtime::fail("I tried hard but I can't forget myself...");
  if (!known->belongs()) return {};
  auto changed = record_for(gossip, *known, cluster::Liveness::dead);
  if (!changed) return std::unexpected(changed.error());
  announce(gossip, *std::move(changed), "CLUSTER FORGET");
  return {};
}

void MemberRemoval::vacate(cluster::Gossip& gossip, const Vacancy& vacancy) {
  const cluster::Member& member = *gossip.members().find(vacancy.member);
  auto changed = vacancy.skips_stages ? left_record(member)
                                      : record_for(gossip, member, cluster::Liveness::suspected);
  if (changed) announce(gossip, *std::move(changed), "Automatic replacement");
}

// A member counts as dead if its liveness is `dead_from` or worse.
runtime::Result<cluster::Member> MemberRemoval::record_for(const cluster::Gossip& gossip,
                                                           const cluster::Member& member,
                                                           cluster::Liveness dead_from) const {
  const auto is_dead = [&](const object::NodeId& id) { return gossip.liveness(id) >= dead_from; };
  return removed_record(gossip.members(), member, self_, is_dead);
}

void MemberRemoval::announce(cluster::Gossip& gossip, cluster::Member changed,
                             std::string_view cause) {
  if (changed == *gossip.members().find(changed.id)) return;
  spdlog::info("{}: removing node {}", cause, name_in(gossip.members(), changed.id));
  changed.version += kRemovalVersionStep;
  before_removal_(changed.id);
  gossip.announce(changed);
}

}  // namespace quorate::server
