// ClusterAdmin is the interface through which commands change the cluster's membership and
// settings, and read what the view does not have.
//
// The server module implements it. Thread: the control thread only. Errors: the text after "ERR ".
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/configuration.h"
#include "quorate/cluster/member_list.h"
#include "quorate/object/dot.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

struct ClusterLinkStats {
  object::NodeId node{};
  bool outgoing = false;  // opened by this node
  uint64_t created_ms = 0;
  size_t queued_bytes = 0;
};

struct ClusterTraffic {
  uint64_t messages_sent = 0, messages_received = 0;
};

using SettingsChange = std::function<std::vector<cluster::Setting>(const cluster::MemberList&)>;
using SettingsChanged = std::move_only_function<void(runtime::Status)>;

class ClusterAdmin {
 public:
  virtual ~ClusterAdmin() = default;
  // Begins CLUSTER MEET with the node at that address; the outcome is logged. An error means that
  // this node does not meet others at all.
  virtual runtime::Status meet(const std::string& host, uint16_t peer_port) = 0;
  // These two call `done` when the members have chosen a configuration with the change. The slots
  // move afterwards. `nodes` are IDs of 40 hexadecimal digits.
  virtual void forget(const std::vector<std::string>& nodes, bool is_forced,
                      SettingsChanged done) = 0;
  virtual void change_quorum(const cluster::Quorum& quorum, SettingsChanged done) = 0;
  // Lets this empty node serve without the seeds that it has not met (DYN.BOOTSTRAP).
  virtual runtime::Status bootstrap() = 0;
  // Reports a password that a user may be about to get. Only its digest is stored with the user,
  // which is not enough to authenticate nodes (cluster/peer_proof.h).
  virtual void note_password(std::string_view password) = 0;
  // Begins to move all slots of this node to others. The node stops when that is done.
  virtual runtime::Status leave() = 0;
  // Applies the cluster settings that `change` returns. Calls `done` when they are on disk and
  // posted to every shard, or with an error if they cannot be saved.
  virtual void change_settings(const SettingsChange& change, SettingsChanged done) = 0;
  virtual std::vector<ClusterLinkStats> links() const = 0;
  virtual ClusterTraffic traffic() const = 0;
};

}  // namespace quorate::redis
