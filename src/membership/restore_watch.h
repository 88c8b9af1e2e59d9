// RestoreWatch notices that this node has started from an older copy of its directory, and keeps
// the watermarks by which the other members notice that of themselves (cluster/watermarks.h).
//
// On each new connection, and periodically, a node names the last watermark that it has seen of the
// other one. It keeps that until the other node has confirmed it, by naming its present one. A node
// that lacks the watermark confirms only when all its parts have durably noted the restore. Until
// then its shards refuse the connections of that member. Thread: the control thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/cluster/member_list.h"
#include "quorate/cluster/peer_links.h"
#include "quorate/cluster/watermarks.h"
#include "quorate/membership/cluster_control.h"

#include "membership/member_file.h"

namespace quorate::server {

class RestoreWatch {
 public:
  struct Parts {  // all must outlive it
    runtime::Loop& loop;
    cluster::PeerLinks& links;
    MemberFile& file;
    const ClusterControlSettings& settings;
    // Calls its argument once the restore is noted.
    std::function<void(std::function<void()>)> on_restore;
    // Called when the shards must get watermarks() at once.
    std::function<void()> on_change;
  };

  explicit RestoreWatch(Parts parts) : parts_(std::move(parts)) {}

  // REQUIRES: the file is loaded.
  void open();
  const std::shared_ptr<const cluster::Watermarks>& watermarks() const { return watermarks_; }
  // A member that this node has not seen before begins with the epoch of its record.
  void follow(const cluster::MemberList& members);
  // Raises the watermark periodically while the cluster has a configuration. REQUIRES: the links
  // may be used.
  void keep_raising(const cluster::MemberList& members);
  // Call it for each new connection.
  void compare_with(const object::NodeId& node);
  // Returns false for a message of another type.
  bool receive(const object::NodeId& from, uint8_t type, std::string_view body);

 private:
  void change(const std::function<void(cluster::Watermarks&)>& how);
  void confirm(const object::NodeId& member);
  void raise();

  Parts parts_;
  std::shared_ptr<const cluster::Watermarks> watermarks_ = std::make_shared<cluster::Watermarks>();
  uint32_t counter_ = 0;  // the last one that is synced
  std::vector<object::NodeId> others_;
  std::unique_ptr<runtime::Timer> timer_;
};

}  // namespace quorate::server
