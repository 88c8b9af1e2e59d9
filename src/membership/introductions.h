// Introductions decides whose gossip a node accepts besides that of its members
// (docs/internals/membership.md, "Meeting"). Two member lists merge only if at most one of them has
// a ring, or if they belong to the same cluster. A lone, empty node gives up its ring for that.
//
// Thread: the control thread.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/cluster/gossip.h"
#include "quorate/cluster/peer_links.h"
#include "quorate/runtime/error.h"

#include "membership/meetings.h"
#include "membership/refusal_log.h"

namespace quorate::server {

class Introductions {
 public:
  struct Parts {  // all must outlive it
    object::NodeId self;
    cluster::PeerLinks& links;
    Meetings& meetings;
    RefusalLog& refusals;
    std::function<cluster::Gossip&()> gossip;
    // Announces the cluster key as fixed if this node has data.
    std::function<void()> fix_key;
    // Replaces the gossip by one that has not started, and in whose list this node has no slots.
    std::function<void()> give_up_slots;
  };

  explicit Introductions(Parts parts) : parts_(std::move(parts)) {}

  // Begins to merge member lists with a node that was reached.
  void introduce(const object::NodeId& node);
  // Reports that the outgoing connection to the node is ready.
  void on_connected(const object::NodeId& node);
  // Reports that the member has shown that this node is in its list.
  void note_mutual(const object::NodeId& member) { mutual_.insert(member); }
  // Handles a message that may make this node join. REQUIRES: it has just checked for data.
  void receive(const object::NodeId& from, uint8_t type, std::string_view body);
  // Implements GossipObserver::admits().
  bool admits(const object::NodeId& stranger, std::span<const cluster::Member> their_members,
              std::span<const cluster::Setting> their_settings);
  // Returns the address of the last non-member that has sent its list, so that it gets the
  // response.
  std::optional<cluster::NodeAddress> address_of(const object::NodeId& stranger) const;

  void forget(const object::NodeId& node) { met_.erase(node); }
  // Also closes the links to all nodes, so that each has to pass a new handshake.
  void forget_all(const cluster::MemberList& former_members);

 private:
  const cluster::MemberList& members() const { return parts_.gossip().members(); }
  bool is_of_same_cluster(const object::NodeId& stranger, const cluster::MemberList& theirs) const;
  void refuse(const cluster::Member& stranger, const std::string& reason);

  Parts parts_;
  std::set<object::NodeId> met_;  // non-members whose gossip is accepted
  std::set<object::NodeId> mutual_;
  std::pair<object::NodeId, cluster::NodeAddress> stranger_;
  bool must_join_ = false;  // This node has to give up its slots before it merges the last list.
};

}  // namespace quorate::server
