#include "dispatch/messages/message_stream.h"

#include <algorithm>

namespace quorate::redis {
namespace {

constexpr uint64_t kPacketTimeoutUs = 2'000'000;
constexpr uint64_t kPacketRetryUs = 20'000;

// A time travels as its age. The decoded time is never too early, even if the sender's clock runs
// faster.
auto as_age(auto& time_us, uint64_t now_us) {
  return wire::Field{[&time_us, now_us](auto& io) {
    uint64_t age_us = now_us - time_us;
    io(age_us);
    io.assign(time_us, now_us - std::min(age_us - age_us / 32, now_us));
  }};
}

// Lists a packet's fields. The entry is a separate argument, so that the sender need not copy it.
void packet_fields(auto& packet, auto& entry, auto& io, uint64_t now_us) {
  io(packet.origin, wire::fixed(packet.stream), wire::up_to(packet.first, uint64_t{INT64_MAX}),
     packet.stable, packet.lost_end, as_age(packet.lost_us, now_us));
  if (!io.has_more(packet.number != 0)) return;
  io(packet.number, as_age(entry.sent_us, now_us), entry.wanted_by, entry.recipients,
     wire::size_of(entry.dependencies));
  for (auto& [stream, number, sent_us, recipients] : entry.dependencies) {
    io(wire::fixed(stream), number, as_age(sent_us, now_us), recipients);
  }
  io(entry.skipped, entry.is_acknowledged, wire::rest(entry.records));
}

size_t memory_of(const BroadcastEntry& entry) { return sizeof entry + entry.records.capacity(); }

}  // namespace

bool BroadcastEntry::has_messages() const {
  bool has_any = false;
  decode_each<MessageRecord>(records, [&](const MessageRecord& record) {
    has_any |= !record.messages.empty() || record.source == MessageRecord::Source::successor;
  });
  return has_any;
}

std::optional<BroadcastPacket> BroadcastPacket::decode(std::string_view bytes, uint64_t now_us) {
  object::ByteReader in(bytes);
  wire::Reader reader(in);
  BroadcastPacket packet;
  packet_fields(packet, packet.entry, reader, now_us);
  if (!in.ok()) return std::nullopt;
  return packet;
}

std::string MessageStream::encode(const object::NodeId& to, uint64_t number) const {
  const uint64_t now = now_us();
  const uint64_t lost_us = lost_us_ == 0 ? now - UINT64_MAX : lost_us_;  // the greatest age
  const BroadcastPacket packet{origin_, id_, first_, stable_, lost_.of(to), lost_us, number};
  std::string bytes;
  wire::Writer writer(bytes);
  packet_fields(packet, number == 0 ? packet.entry : entries_[number - first_], writer, now);
  return bytes;
}

// ---- the entries

Audience MessageStream::recipients_for(Audience wanted_by) const {
  if (wanted_by.is_everyone() || stable_ >= end()) return wanted_by;
  for (const cluster::ClusterView::Node& member : env_.cluster().view().members()) {
    const auto peer = peers_.find(member.id);
    const uint64_t delivered = peer == peers_.end() ? 1 : peer->second.delivered;
    if (is_receiver(member.id) && delivered < wanted_.of(member.id)) wanted_by.add(member.id);
  }
  return wanted_by;
}

void MessageStream::append(BroadcastEntry entry) {
  wanted_.note(entry.wanted_by, end() + 1);
  addressed_.note(entry.recipients, end() + 1);
  bytes_ += memory_of(entries_.emplace_back(std::move(entry)));
}

void MessageStream::note_delivered(const ReceiverCounts& counts) {
  QUORATE_ASSERT(delivered_ < end());
  const auto reply = std::exchange(entries_[delivered_ - first_].reply, std::nullopt);
  ++delivered_;
  if (reply) (*reply)(response(counts));
}

std::string MessageStream::response(const ReceiverCounts& counts) const {
  std::string bytes;
  wire::Writer{bytes}(end(), delivered_, wire::rest(counts));
  return bytes;
}

void MessageStream::skip_to(uint64_t first, uint64_t lost_us) {
  QUORATE_ASSERT(delivered_ == end() && first > end());
  trim(0);
  first_ = delivered_ = first;
  if (first > stable_) lost_.note(Audience::everyone(), first);
  lost_us_ = std::max(lost_us_, lost_us);
}

void MessageStream::trim(size_t bytes_max, uint64_t keep_from) {
  keep_from = std::min(keep_from, delivered_);
  for (; first_ < keep_from && (first_ < stable_ || bytes_ > bytes_max); ++first_) {
    const BroadcastEntry& oldest = entries_.front();
    decode_each<MessageRecord>(oldest.records, [&](const MessageRecord& record) {
      if (record.messages.empty()) return;
      lost_us_ = std::max(lost_us_, oldest.sent_us);
      lost_.note(oldest.wanted_by, first_ + 1);
    });
    bytes_ -= memory_of(oldest);
    entries_.pop_front();
  }
}

// ---- sending

bool MessageStream::is_receiver(const object::NodeId& node) const {
  return node != origin_ && node != env_.cluster().view().self_id();
}

// Returns the state of a member, and creates it if needed. In this node's own stream, the entries
// dropped before then count as lost for the new member, because it may have wanted them.
MessageStream::Peer& MessageStream::peer_of(const object::NodeId& node) {
  const auto [at, is_new] = peers_.try_emplace(node);
  if (is_new && origin_ == env_.cluster().view().self_id()) {
    Audience member;
    member.add(node);
    lost_.note(member, first_);
  }
  return at->second;
}

// Returns the number of the first entry from `stable_` on that the node might want and has not
// delivered, or end().
uint64_t MessageStream::first_lacked_by(const object::NodeId& node, const Peer& peer) const {
  uint64_t number = std::max(peer.delivered, stable_);
  if (number >= std::max(wanted_.of(node), lost_.of(node))) return end();
  while (number >= first_ && number < end() && !entries_[number - first_].wanted_by.contains(node))
    ++number;
  return number;
}

bool MessageStream::send(const std::function<bool(const object::NodeId&)>& is_chosen) {
  bool has_work = false;
  uint64_t stable = end();
  for (const cluster::ClusterView::Node& member : env_.cluster().view().members()) {
    if (!is_receiver(member.id)) continue;
    Peer& peer = peer_of(member.id);
    stable = std::min(stable, first_lacked_by(member.id, peer));
    if (peer.delivered >= addressed_.of(member.id) || !member.responds()) continue;
    if (is_chosen && !is_chosen(member.id)) continue;
    has_work = true;
    send_to(member.id, peer);
  }
  note_stable(stable);
  return has_work;
}

void MessageStream::send_to(const object::NodeId& node, Peer& peer) {
  if (peer.next != 0) peer.next = std::max(peer.next, first_);
  while (peer.next != 0 && peer.next < addressed_.of(node)) call(node, peer, peer.next++);
  if (peer.calls != 0 || now_us() < peer.retry_us) return;
  peer.retry_us = now_us() + kPacketRetryUs;
  call(node, peer, 0);
}

// Sends entry `number` to the node, or a probe if `number` is 0. An entry that is too large for a
// message is not sent: trim() drops it later, and the receivers report lost messages.
void MessageStream::call(const object::NodeId& node, Peer& peer, uint64_t number) {
  const std::string packet = encode(node, number);
  if (packet.size() > cluster::kMessageBodyBytesMax - 1024) return;
  ++peer.calls;
  env_.shard_cluster()->calls().call(
      node, cluster::PeerService::messages, packet,
      cluster::CallTimeout::while_healthy(kPacketTimeoutUs),
      [this, node, number, attempt = peer.attempt](cluster::PeerCalls::Response response) {
        on_response(peers_.at(node), number, attempt, response.value_or(std::string_view()));
      });
}

void MessageStream::on_response(Peer& peer, uint64_t number, uint64_t attempt,
                                std::string_view response) {
  object::ByteReader in(response);
  const uint64_t expected = in.varint(), delivered = in.varint();
  if (attempt == peer.attempt && in.ok() && expected > number) {
    --peer.calls;
    if (number == 0 && peer.calls == 0) peer.next = std::min(expected, end());
  } else if (attempt == peer.attempt) {
    peer = {.delivered = peer.delivered, .attempt = attempt + 1, .retry_us = peer.retry_us};
  }
  if (!in.ok()) return;
  peer.delivered = std::max(peer.delivered, std::min(delivered, end()));
  responded_(number, in.raw(in.remaining()));
}

bool MessageStream::is_lacked_by(const object::NodeId& node, uint64_t number) const {
  const auto peer = peers_.find(node);
  return peer != peers_.end() && peer->second.delivered <= number;
}

MessageStream::Coverage MessageStream::coverage(uint64_t number) const {
  Coverage coverage;
  for (const cluster::ClusterView::Node& member : env_.cluster().view().members()) {
    const auto peer = peers_.find(member.id);
    if (peer == peers_.end()) continue;
    if (peer->second.delivered > number) {
      ++coverage.have;
    } else if (member.responds()) {
      ++coverage.lack;
    }
  }
  return coverage;
}

}  // namespace quorate::redis
