// ClusterAdmin: what commands may ask of the cluster's control plane beyond the view they have.
//
// Implemented by the server room. Thread: the control thread only. Errors: the text behind "ERR ".
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/member_list.h"
#include "quorate/object/dot.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

struct ClusterLinkStats {
  object::NodeId node{};
  bool outgoing = false;  // made by this node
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
  // Begins to meet the node at that address; what becomes of it is logged. An error says that
  // this node does not meet others at all.
  virtual runtime::Status meet(const std::string& host, uint16_t peer_port) = 0;
  // `node` as 40 hexadecimal digits.
  virtual runtime::Status forget(std::string_view node) = 0;
  // Begins to hand all slots of this node to others; then it ends.
  virtual runtime::Status leave() = 0;
  // Changes what all nodes have in common to what `change` makes of the list. Calls `done` when
  // that is on disk and on its way to every shard; or with an error, if the disk refuses it.
  virtual void change_settings(const SettingsChange& change, SettingsChanged done) = 0;
  virtual std::vector<ClusterLinkStats> links() const = 0;
  virtual ClusterTraffic traffic() const = 0;
};

}  // namespace quorate::redis
