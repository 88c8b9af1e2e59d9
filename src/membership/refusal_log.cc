#include "membership/refusal_log.h"

#include <vector>

#include "quorate/cluster/peer_handshake.h"
#include "quorate/membership/own_record.h"
#include "quorate/runtime/log.h"

namespace quorate::server {
namespace {

// A node that runs tries again within a few seconds.
constexpr uint64_t kRecentRefusalUs = 10'000'000;
constexpr size_t kRecentRefusalsMax = 16;

}  // namespace

void RefusalLog::cannot_join(const object::NodeId& node, const std::string& ip,
                             const std::string& reason) {
  note(addresses_, ip, reason);
  if (!limiter_.should_log(object::node_id_text(node))) return;
  spdlog::warn("Node {} cannot join: {}", object::node_id_text(node), reason);
}

void RefusalLog::link_ended(const object::NodeId& node, const std::string& name,
                            const runtime::Error& why) {
  const std::string& reason = why.message;
  const bool is_tls_error = why.code == runtime::ErrorCode::tls_failed;
  if (is_tls_error) note(members_, object::node_id_text(node), reason);
  if (!is_tls_error && !cluster::is_handshake_refusal(why.code)) {
    return spdlog::debug("No connection to node {}: {}", name, reason);
  }
  if (limiter_.should_log(name + reason)) spdlog::warn("Node {}: {}", name, reason);
}

void RefusalLog::connection_refused(const std::string& peer_address, const std::string& reason) {
  if (!limiter_.should_log(ip_of(peer_address) + reason)) return;
  spdlog::warn("Connection from {}: {}", peer_address, reason);
}

void RefusalLog::note_incompatible(const object::NodeId* node, const std::string& peer_address,
                                   const std::string& reason) {
  if (node == nullptr) return note(addresses_, ip_of(peer_address), reason);
  note(members_, object::node_id_text(*node), reason);
}

// A peer keeps its first reason, because each change of the notes builds a view, and an
// unauthenticated peer must not cause that with each connection.
void RefusalLog::note(Refusals& refusals, const std::string& peer, const std::string& reason) {
  if (refusals.size() >= kRecentRefusalsMax && !refusals.contains(peer)) return;
  refusals.try_emplace(peer, reason).first->second.last_us = loop_.clock().monotonic_us();
}

void RefusalLog::add_to(cluster::MembershipNotes& notes) {
  const auto recent = [now_us = loop_.clock().monotonic_us()](Refusals& refusals) {
    std::erase_if(refusals,
                  [&](const auto& of) { return now_us > of.second.last_us + kRecentRefusalUs; });
    std::vector<cluster::MembershipNotes::Note> listed;
    for (const auto& [peer, refusal] : refusals) listed.push_back({peer, refusal.reason});
    return listed;
  };
  notes.refused_members = recent(members_);
  notes.refused_addresses = recent(addresses_);
}

}  // namespace quorate::server
