// RefusalLog reports why this node and another one refuse each other. Both keep trying, so each
// reason is logged only now and then. Thread: the control thread.
#pragma once

#include <string>

#include "quorate/cluster/peer_links.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/tls.h"

#include "server/membership/own_record.h"
#include "server/process/log_limiter.h"

namespace quorate::server {

class RefusalLog {
 public:
  explicit RefusalLog(runtime::Loop& loop) : limiter_(loop) {}

  void cannot_join(const object::NodeId& node, const std::string& name, const std::string& reason) {
    if (!limiter_.should_log(object::node_id_text(node))) return;
    spdlog::warn("Node {} cannot join: {}", name, reason);
  }
  void link_ended(const std::string& name, const std::string& reason) {
    const bool is_refusal =
        reason.starts_with(cluster::kRefusedPrefix) || reason.starts_with(runtime::kTlsErrorPrefix);
    if (!is_refusal) return spdlog::debug("No connection to node {}: {}", name, reason);
    if (limiter_.should_log(name + reason)) spdlog::warn("Node {}: {}", name, reason);
  }
  void connection_refused(const std::string& peer_address, const std::string& reason) {
    if (!limiter_.should_log(ip_of(peer_address) + reason)) return;
    spdlog::warn("Connection from {}: {}", peer_address, reason);
  }

 private:
  LogLimiter limiter_;
};

}  // namespace quorate::server
