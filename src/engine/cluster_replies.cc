#include "quorate/engine/cluster_replies.h"

#include <fmt/format.h>
#include <utility>
#include <vector>

#include "quorate/engine/slot_ranges.h"
#include "quorate/protocol/resp/reply_writer.h"

namespace quorate::redis {
namespace {

using cluster::ClusterView;
using cluster::EndpointType;
using cluster::Liveness;
using MemberPlace = ClusterView::Place;

std::string_view ip_of(const ClusterView& view, MemberPlace place, const std::string& own_ip) {
  const std::string& known = view.member(place).address.ip;
  return known.empty() && place == view.self() ? own_ip : known;
}

void write_endpoint(ReplyWriter& reply, const ClusterView::Node& node, std::string_view ip,
                    EndpointType type) {
  if (type == EndpointType::unknown) return reply.null();
  const std::string& host = node.host_for(type);
  reply.bulk(host.empty() ? ip : host);
}

// Writes the names of the node that are not its endpoint.
void write_other_names(ReplyWriter& reply, const ClusterView::Node& node, std::string_view ip,
                       EndpointType type) {
  const bool has_ip = type != EndpointType::ip;
  const bool has_hostname = type != EndpointType::hostname && !node.hostname.empty();
  reply.map((has_ip ? 1 : 0) + (has_hostname ? 1 : 0));
  if (has_ip) {
    reply.bulk("ip");
    reply.bulk(ip);
  }
  if (has_hostname) {
    reply.bulk("hostname");
    reply.bulk(node.hostname);
  }
}

void write_slots(ReplyWriter& reply, const ClusterView& view, Listed listed,
                 const std::string& own_ip, bool tls, EndpointType type) {
  const auto ranges = slot_ranges(view, listed);
  reply.array(ranges.size());
  for (const SlotRange& range : ranges) {
    reply.array(2 + range.members.size());
    reply.integer(range.first);
    reply.integer(range.last);
    for (const MemberPlace place : range.members) {
      const ClusterView::Node& node = view.member(place);
      const std::string_view ip = ip_of(view, place, own_ip);
      reply.array(4);
      write_endpoint(reply, node, ip, type);
      reply.integer(node.port_for(tls));
      reply.bulk(object::node_id_text(node.id));
      write_other_names(reply, node, ip, type);
    }
  }
}

void write_shard_node(ReplyWriter& reply, const ClusterView& view, MemberPlace place, bool first,
                      const std::string& own_ip, EndpointType type) {
  const ClusterView::Node& node = view.member(place);
  const std::string_view ip = ip_of(view, place, own_ip);
  const bool beside = node.tls_port != 0 && node.tls_port != node.address.port;
  reply.map(7 + (beside ? 1 : 0) + (node.hostname.empty() ? 0 : 1));
  reply.bulk("id");
  reply.bulk(object::node_id_text(node.id));
  reply.bulk(node.tls_port == node.address.port ? "tls-port" : "port");
  reply.integer(node.address.port);
  if (beside) {
    reply.bulk("tls-port");
    reply.integer(node.tls_port);
  }
  reply.bulk("ip");
  reply.bulk(ip);
  reply.bulk("endpoint");
  if (type == EndpointType::unknown) {
    reply.bulk("");  // Unlike CLUSTER SLOTS, this reply has no null.
  } else {
    write_endpoint(reply, node, ip, type);
  }
  if (!node.hostname.empty()) {
    reply.bulk("hostname");
    reply.bulk(node.hostname);
  }
  reply.bulk("role");
  reply.bulk(first ? "master" : "replica");
  reply.bulk("replication-offset");
  reply.integer(0);
  reply.bulk("health");
  reply.bulk(node.liveness == Liveness::dead && !is_cut_off(view) ? "fail" : "online");
}

// In CLUSTER SHARDS, a shard consists of the slots that have the same members in the same order.
void write_shards(ReplyWriter& reply, const ClusterView& view, Listed listed,
                  const std::string& own_ip, EndpointType type) {
  std::map<Places, std::vector<SlotRange>> shards;
  for (SlotRange& range : slot_ranges(view, listed)) {
    shards[range.members].push_back(std::move(range));
  }
  reply.array(shards.size());
  for (const auto& [members, ranges] : shards) {
    reply.map(2);
    reply.bulk("slots");
    reply.array(ranges.size() * 2);
    for (const SlotRange& range : ranges) {
      reply.integer(range.first);
      reply.integer(range.last);
    }
    reply.bulk("nodes");
    reply.array(members.size());
    for (const MemberPlace place : members) {
      write_shard_node(reply, view, place, place == members.front(), own_ip, type);
    }
  }
}

// Returns the slots for which the node is listed first. Redis lists slots only for masters, and an
// unreachable node has none here.
std::string slots_text(const ClusterView& view, MemberPlace place) {
  if (view.preference_list(0).empty()) return {};  // All members are joining.
  const bool cut_off = is_cut_off(view);
  const auto is_first = [&](unsigned number) {
    const auto slot = static_cast<uint16_t>(number);
    return place == (cut_off ? view.preference_list(slot).front() : view.leader(slot));
  };
  std::string text;
  for (unsigned slot = 0; slot < object::kSlots; ++slot) {
    if (!is_first(slot)) continue;
    const unsigned first = slot;
    while (slot + 1 < object::kSlots && is_first(slot + 1)) ++slot;
    text += first == slot ? fmt::format(" {}", first) : fmt::format(" {}-{}", first, slot);
  }
  return text;
}

// A node that is cut off cannot be certain that others have failed.
std::string_view failure_flag(Liveness liveness, bool cut_off) {
  if (liveness <= Liveness::impaired) return "";
  return liveness == Liveness::dead && !cut_off ? ",fail" : ",fail?";
}

// Returns the member whose replica this one is shown to be, or kNobody if it is shown as a master.
MemberPlace master_of(const ClusterView& view, MemberPlace place) {
  if (!view.has_one_leader() || !view.holds(0, place)) return ClusterView::kNobody;
  const MemberPlace master = is_cut_off(view) ? view.preference_list(0).front() : view.leader(0);
  return master == place ? ClusterView::kNobody : master;
}

std::string node_line(const ClusterView& view, MemberPlace place, const std::string& own_ip,
                      bool tls) {
  const ClusterView::Node& node = view.member(place);
  cluster::NodeAddress address = node.address;
  address.ip = ip_of(view, place, own_ip);
  address.port = node.port_for(tls);
  const MemberPlace master = master_of(view, place);
  const bool is_master = master == ClusterView::kNobody;
  std::string names = node_address_text(address);
  if (!node.hostname.empty()) names += "," + node.hostname;
  return fmt::format("{} {} {}{}{} {} 0 0 {} {}{}", object::node_id_text(node.id), names,
                     place == view.self() ? "myself," : "", is_master ? "master" : "slave",
                     failure_flag(node.liveness, is_cut_off(view)),
                     is_master ? "-" : object::node_id_text(view.member(master).id), node.epoch,
                     node.healthy() ? "connected" : "disconnected", slots_text(view, place));
}

std::string nodes_text(const ClusterView& view, const std::string& own_ip, bool tls) {
  std::string text;
  for (MemberPlace place = 0; place < view.members().size(); ++place) {
    text += node_line(view, place, own_ip, tls) + "\n";
  }
  return text;
}

}  // namespace

const ClusterView::Node* listed_master(const ClusterView& view) {
  const MemberPlace master = master_of(view, view.self());
  return master == ClusterView::kNobody ? nullptr : &view.member(master);
}

ClusterReplies::Text ClusterReplies::slots(const Requester& requester) const {
  return cached(Kind::slots, requester);
}

ClusterReplies::Text ClusterReplies::shards(const Requester& requester) const {
  return cached(Kind::shards, requester);
}

ClusterReplies::Text ClusterReplies::nodes(const Requester& requester) const {
  return cached(Kind::nodes, requester);
}

std::vector<std::string> ClusterReplies::replicas(MemberPlace master,
                                                  const Requester& requester) const {
  std::vector<std::string> lines;
  for (MemberPlace place = 0; place < view_->members().size(); ++place) {
    if (master_of(*view_, place) != master) continue;
    lines.push_back(node_line(*view_, place, std::string(requester.own_ip), requester.tls));
  }
  return lines;
}

ClusterReplies::Text ClusterReplies::cached(Kind kind, const Requester& requester) const {
  const MemberPlace self = view_->self();
  const bool ip_unknown = self != ClusterView::kNobody && view_->member(self).address.ip.empty();
  const std::string ip(ip_unknown ? requester.own_ip : std::string_view());
  const std::scoped_lock lock(mutex_);
  Text& text = texts_[{kind, requester.resp3, requester.tls, ip, requester.redirects,
                       requester.endpoint_type}];
  if (text) return text;
  OutputBuffer buffer;
  ReplyWriter reply(buffer, requester.resp3 ? 3 : 2);
  const bool has_replicas = view_->has_one_leader() || !requester.redirects;
  switch (kind) {
    case Kind::slots:
      write_slots(reply, *view_, has_replicas ? Listed::reachable : Listed::scheduler, ip,
                  requester.tls, requester.endpoint_type);
      break;
    case Kind::shards:
      write_shards(reply, *view_, has_replicas ? Listed::everyone : Listed::scheduler, ip,
                   requester.endpoint_type);
      break;
    case Kind::nodes:
      reply.verbatim("txt", nodes_text(*view_, ip, requester.tls));
      break;
  }
  text = std::make_shared<const std::string>(buffer.view());
  return text;
}

}  // namespace quorate::redis
