// RefusalLog reports why this node and another one refuse each other. Both keep trying, so each
// reason is logged only now and then. It also keeps the recent refusals for `--status`.
//
// Thread: the control thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "quorate/cluster/membership_notes.h"
#include "quorate/object/dot.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/log_limiter.h"
#include "quorate/runtime/loop.h"

namespace quorate::server {

class RefusalLog {
 public:
  explicit RefusalLog(runtime::Loop& loop) : loop_(loop), limiter_(loop) {}

  void cannot_join(const object::NodeId& node, const std::string& ip, const std::string& reason);
  // These report the state of the outgoing connection to a member.
  void link_ended(const object::NodeId& node, const std::string& name, const runtime::Error& why);
  void link_established(const object::NodeId& node) { members_.erase(object::node_id_text(node)); }
  void connection_refused(const std::string& peer_address, const std::string& reason);
  // The arguments are those of PeerLinksOwner::on_incompatible().
  void note_incompatible(const object::NodeId* node, const std::string& peer_address,
                         const std::string& reason);

  // Adds the recent refusals to the notes.
  void add_to(cluster::MembershipNotes& notes);

 private:
  struct Refusal {
    std::string reason;
    uint64_t last_us = 0;
  };
  using Refusals = std::map<std::string, Refusal>;

  void note(Refusals& refusals, const std::string& peer, const std::string& reason);

  runtime::Loop& loop_;
  runtime::LogLimiter limiter_;
  Refusals members_, addresses_;
};

}  // namespace quorate::server
