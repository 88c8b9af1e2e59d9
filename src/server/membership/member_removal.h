// MemberRemoval announces that another member no longer belongs to the cluster, or must leave it
// (removed_record() in joining.h). Thread: the control thread.
#pragma once

#include <functional>
#include <string_view>
#include <utility>

#include "quorate/cluster/gossip.h"
#include "quorate/runtime/error.h"

namespace quorate::server {

// Whether another node has removed the member, which otherwise leaves by DYN.LEAVE.
bool was_removed(const cluster::Member& member);

// A failed member that is removed without an operator.
struct Vacancy {
  object::NodeId member{};
  bool skips_stages = false;  // No normal member is left that could drive them.
};

class MemberRemoval {
 public:
  // `before_removal` is called just before each announcement.
  MemberRemoval(const object::NodeId& self,
                std::function<void(const object::NodeId&)> before_removal)
      : self_(self), before_removal_(std::move(before_removal)) {}

  // Implements CLUSTER FORGET. `text` is the node's id.
  runtime::Status forget(cluster::Gossip& gossip, std::string_view text);
  // Removes a member that Vacancies has named, if the ring allows that at present.
  void vacate(cluster::Gossip& gossip, const Vacancy& vacancy);

 private:
  runtime::Result<cluster::Member> record_for(const cluster::Gossip& gossip,
                                              const cluster::Member& member,
                                              cluster::Liveness dead_from) const;
  void announce(cluster::Gossip& gossip, cluster::Member changed, std::string_view cause);

  const object::NodeId self_;
  const std::function<void(const object::NodeId&)> before_removal_;
};

}  // namespace quorate::server
