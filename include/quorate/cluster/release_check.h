// ReleaseCheck refuses members of release 0.2.0, whose hello is the same as that of this release.
//
// It sends an empty request for PeerService::ranges on each new connection of the data lane. Every
// release since 0.12.1 responds to it. A member that does not know the service is disconnected, and
// is refused until it has another epoch, which an upgraded member takes at its start. Requests that
// arrive before the response are still served. Thread: the loop's.
#pragma once

#include <cstdint>
#include <map>

#include "quorate/cluster/peer_calls.h"

namespace quorate::cluster {

class ReleaseCheck {
 public:
  // REQUIRES: the arguments outlive the loop's last turn, and so does this object.
  ReleaseCheck(runtime::Loop& loop, PeerCalls& data, PeerCalls& bulk)
      : loop_(loop), data_(data), bulk_(bulk) {}

  // `epoch` is the member's epoch in the current view. If it is out of date, an old member is
  // accepted once more and checked again.
  void on_connected(const object::NodeId& node, uint32_t epoch);
  runtime::Status judge(const PeerHello& peer) const;

 private:
  void refuse(const object::NodeId& node, uint32_t epoch);

  runtime::Loop& loop_;
  PeerCalls& data_;
  PeerCalls& bulk_;
  std::map<object::NodeId, uint32_t> refused_epochs_;
};

}  // namespace quorate::cluster
