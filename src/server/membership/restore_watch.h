// RestoreWatch notices that this node has started from an older copy of its directory, and keeps
// the epochs by which the other members notice that of themselves (cluster/known_epochs.h).
//
// On each new connection a node names the epoch in which it has last seen the other one. It keeps
// that epoch until the other node has confirmed it, by naming its present one. A node that lacks
// the epoch confirms only when all its parts have durably noted the restore. Until then its shards
// refuse the connections of that member. Thread: the control thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <utility>

#include "quorate/cluster/known_epochs.h"
#include "quorate/cluster/member_list.h"
#include "quorate/cluster/peer_links.h"
#include "quorate/server/membership/cluster_control.h"

namespace quorate::server {

class RestoreWatch {
 public:
  // `on_restore` calls its argument once the restore is noted. `on_change` is called when epochs()
  // has changed. REQUIRES: the references outlive it.
  RestoreWatch(cluster::PeerLinks& links, const ClusterControlSettings& settings,
               std::function<void(std::function<void()>)> on_restore,
               std::function<void()> on_change);

  const std::shared_ptr<const cluster::KnownEpochs>& epochs() const { return epochs_; }
  // Takes the epochs of the members that this node has not seen before from their records.
  void follow(const cluster::MemberList& members);
  void on_connected(const object::NodeId& node);
  // Returns false for a message of another type.
  bool receive(const object::NodeId& from, uint8_t type, std::string_view body);

 private:
  void change(const std::function<void(cluster::KnownEpochs&)>& how);
  void send(const object::NodeId& to, uint8_t type, uint32_t epoch);

  cluster::PeerLinks& links_;
  const uint32_t own_epoch_;
  const std::function<void(std::function<void()>)> on_restore_;
  const std::function<void()> on_change_;
  std::shared_ptr<const cluster::KnownEpochs> epochs_;
};

}  // namespace quorate::server
