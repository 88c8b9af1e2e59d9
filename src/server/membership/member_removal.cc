#include "server/membership/member_removal.h"

#include <string>
#include <tuple>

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
  return remove(gossip, *known, cluster::Liveness::dead, "CLUSTER FORGET");
}

void MemberRemoval::vacate(cluster::Gossip& gossip, const object::NodeId& node) {
  std::ignore = remove(gossip, *gossip.members().find(node), cluster::Liveness::suspected,
                       "Automatic replacement");
}

// A member counts as dead if its liveness is `dead_from` or worse.
runtime::Status MemberRemoval::remove(cluster::Gossip& gossip, const cluster::Member& member,
                                      cluster::Liveness dead_from, std::string_view cause) {
  const auto is_dead = [&](const object::NodeId& id) { return gossip.liveness(id) >= dead_from; };
  auto changed = removed_record(gossip.members(), member, self_, is_dead);
  if (!changed) return std::unexpected(changed.error());
  if (*changed == member) return {};
  spdlog::info("{}: removing node {}", cause, name_in(gossip.members(), member.id));
  changed->version += kRemovalVersionStep;
  before_removal_(member.id);
  gossip.announce(*std::move(changed));
  return {};
}

}  // namespace quorate::server
