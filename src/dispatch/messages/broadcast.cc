#include "dispatch/messages/broadcast.h"

#include <algorithm>
#include <utility>

#include "quorate/dispatch/messages/outbox.h"

namespace quorate::redis {
namespace {

// A node keeps this many bytes of its own stream for members that do not respond. Its copies of all
// other streams share a second allowance of the same size.
constexpr size_t kKeptStreamBytes = size_t{8} << 20;
// The limit for a stream's entries that are on their way to responding members, or that wait for
// causally earlier ones.
constexpr size_t kActiveStreamBytes = size_t{64} << 20;
// A publisher waits 1 s for all responding members, or 5 s while fewer than W have its message.
constexpr uint64_t kAllMembersUs = 1'000'000, kQuorumOfMembersUs = 5'000'000;
constexpr uint64_t kHoldBackUs = 5'000'000;
constexpr uint64_t kStalledUs = 200'000;
constexpr uint64_t kBroadcastTickUs = 25'000;

}  // namespace

Broadcast::Broadcast(ShardEnv& env, Sharded<Outbox> outboxes, Subscriptions& subscriptions,
                     Sharded<Tracking> tracking)
    : env_(env), outboxes_(outboxes), delivery_(env, subscriptions, tracking) {
  env.shard_cluster()->calls().serve(cluster::PeerService::messages,
                                     std::bind_front(&Broadcast::receive, this));
  env.shard_cluster()->calls().serve<InterestRevocation>(
      [this](const object::NodeId& from, InterestRevocation, auto reply) {
        on_revocation(from, reply);
      });
}

// ---- this node's stream

void Broadcast::send(std::string records, Done done) {
  if (own_ == nullptr) {
    own_ =
        std::make_unique<MessageStream>(env_, env_.cluster().view().self_id(), env_.random().next(),
                                        std::bind_front(&Broadcast::on_response, this));
  }
  Result result{delivery_.deliver(records, MessageDelivery::Sender::this_node, now_us())};
  Audience wanted_by = interests_.audience_of(records);
  append({now_us(), {}, std::move(records), std::move(wanted_by)}, std::move(result),
         std::move(done));
  advance_own();
}

// The node `from` has a new subscriber, so this node gives up the lease that let it skip that node
// for some channels (interest_leases.h). It responds only once `from` has delivered an entry
// without messages, which is sent after all earlier ones, so that the subscriber does not get just
// some of those. That entry also says how far this node has sent its messages as a leader.
void Broadcast::on_revocation(const object::NodeId& from, cluster::Responder<wire::Nothing> reply) {
  interests_.give_up(from);
  if (own_ == nullptr) return reply({});
  BroadcastEntry barrier{now_us(), {}, delivery_.own_progress(), Audience()};
  barrier.wanted_by.add(from);
  append(std::move(barrier), {}, [reply](const Result&) { reply({}); });
}

void Broadcast::append(BroadcastEntry entry, Result result, Done done) {
  if (std::exchange(has_new_view_, false) || !behind_.empty())
    entry.wanted_by = Audience::everyone();
  entry.recipients = own_->recipients_for(entry.wanted_by);
  const bool has_messages = entry.has_messages(), is_for_everyone = entry.wanted_by.is_everyone();
  for (const cluster::ClusterView::Node& member : env_.cluster().view().members()) {
    if (has_messages && !member.responds()) entry.skipped.push_back(member.id);
  }
  const uint64_t since_us =
      env_.loop().clock().latest_us() + cluster::CallTimeout::travel_us(entry.records.size());
  pending_.push_back({own_->end(), since_us, has_messages, is_for_everyone, entry.skipped,
                      std::move(result), std::move(done)});
  if (!entry.wanted_by.empty()) {
    for (const auto& [stream, dependency] : dependencies_) entry.dependencies.push_back(dependency);
  }
  if (is_for_everyone) dependencies_.clear();
  own_->append(std::move(entry));
  own_->note_delivered({});
  if (own_->send()) tick_later();
}

void Broadcast::on_response(uint64_t number, std::string_view counts) {
  if (!pending_.empty() && number >= pending_.front().number) {
    object::ByteReader in(counts);
    Result& result = pending_[number - pending_.front().number].result;
    for (uint64_t& receivers : result.receivers) receivers += static_cast<uint32_t>(in.varint());
  }
  advance_own();
}

void Broadcast::advance_own() {
  if (own_->send()) tick_later();
  std::erase_if(behind_, [this](const auto& member) {
    if (own_->is_lacked_by(member.first, member.second)) return false;
    tell_outboxes(&Outbox::note_caught_up, member.first);
    return true;
  });
  while (!pending_.empty() && has_ended(pending_.front())) {
    Pending ended = std::move(pending_.front());
    pending_.pop_front();
    if (ended.has_messages && ended.awaits_everyone) note_skipped_members(ended);
    if (ended.done) ended.done(std::move(ended.result));
  }
  own_->trim(kActiveStreamBytes);
  own_->trim(kKeptStreamBytes, pending_.empty() ? own_->end() : pending_.front().number);
}

// Whether the publishers of the oldest pending entry may get their replies. If a recipient is late,
// the entry is sent to all nodes instead. They then keep copies of it, and their own later entries
// cannot overtake it.
bool Broadcast::has_ended(Pending& first) {
  const cluster::ClusterView& view = env_.cluster().view();
  if (!first.awaits_everyone) {
    first.result.nodes = static_cast<unsigned>(view.members().size());
    if (first.number < own_->stable()) return true;
    tick_later();
    if (now_us() < first.since_us + kStalledUs) return false;
    first.awaits_everyone = true;
    own_->address_everyone();
    own_->send();
  }
  const MessageStream::Coverage coverage = own_->coverage(first.number);
  first.result.nodes = 1 + coverage.have;
  const bool has_quorum = first.result.nodes >= view.quorum().write;
  const uint64_t timeout_us = has_quorum ? kAllMembersUs : kQuorumOfMembersUs;
  if (coverage.lack != 0 && now_us() < first.since_us + timeout_us) return false;
  if (first.has_messages && has_quorum) own_->note_acknowledged(first.number);
  return true;
}

// Marks the members that lack an entry although its publishers now get their replies. All nodes are
// told, so that none forwards a script to such a member: its messages would overtake the entry.
void Broadcast::note_skipped_members(const Pending& ended) {
  BroadcastEntry notice{now_us()};
  for (const cluster::ClusterView::Node& member : env_.cluster().view().members()) {
    if (!own_->is_lacked_by(member.id, ended.number)) continue;
    note_behind(member.id, ended.number);
    if (std::ranges::count(ended.skipped, member.id) == 0) notice.skipped.push_back(member.id);
  }
  if (!notice.skipped.empty()) append(std::move(notice), {}, nullptr);
}

void Broadcast::note_behind(const object::NodeId& node, uint64_t number) {
  const auto [at, is_new] = behind_.try_emplace(node);
  at->second = std::max(at->second, number);
  if (is_new) tell_outboxes(&Outbox::note_behind, node);
}

void Broadcast::tell_outboxes(void (Outbox::*note)(const object::NodeId&),
                              const object::NodeId& node) {
  outboxes_.run_on_all([note, node](Outbox& each) { (each.*note)(node); });
}

// ---- the streams of other nodes

void Broadcast::receive(const object::NodeId& from, std::string_view bytes,
                        cluster::PeerCalls::Reply reply) {
  auto packet = BroadcastPacket::decode(bytes, now_us());
  if (!packet) return reply({});
  Copy& copy = copy_for(*packet, from);
  MessageStream& stream = *copy.stream;
  if (packet->first > stream.end() || stream.bytes() > kActiveStreamBytes) give_up_order(copy);
  stream.note_stable(packet->stable);
  if (packet->first > stream.end()) {
    if (packet->lost_end > stream.end()) {
      delivery_.report_gap(packet->lost_us, "another node no longer has them");
    }
    stream.skip_to(packet->first, packet->lost_us);
  }
  if (packet->number == stream.end()) {
    packet->entry.reply = reply;
    stream.append(std::move(packet->entry));
  } else {
    reply(stream.response());
  }
  deliver_ready();
  if (is_orphan(copy)) tick_later();
}

Broadcast::Copy& Broadcast::copy_for(const BroadcastPacket& packet, const object::NodeId& from) {
  Copy& copy = copies_[packet.stream];
  if (copy.stream == nullptr) {
    copy.stream = std::make_unique<MessageStream>(env_, packet.origin, packet.stream,
                                                  [](uint64_t, std::string_view) {});
  }
  if (copy.is_latest || from != packet.origin) return copy;
  for (auto& [id, other] : copies_) {
    if (other.stream->origin() == from) other.is_latest = id == packet.stream;
  }
  tick_later();
  return copy;
}

// Whether all entries that causally precede this one have been delivered here. Entries from before
// this node began to listen are not awaited, because nobody sends them again.
bool Broadcast::is_deliverable(const BroadcastEntry& entry) const {
  const object::NodeId& self = env_.cluster().view().self_id();
  if (!entry.wanted_by.contains(self)) return true;
  return std::ranges::all_of(entry.dependencies, [&](const auto& dependency) {
    if (!dependency.recipients.contains(self)) return true;
    const auto copy = copies_.find(dependency.stream);
    if (copy != copies_.end()) return copy->second.stream->delivered() >= dependency.number;
    return (own_ != nullptr && own_->id() == dependency.stream) ||
           dependency.sent_us < delivery_.listening_since_us();
  });
}

void Broadcast::note_dependency(const BroadcastEntry::Dependency& dependency) {
  const auto copy = copies_.find(dependency.stream);
  const bool is_stable =
      copy != copies_.end() && dependency.number <= copy->second.stream->stable();
  if (is_stable || (own_ != nullptr && own_->id() == dependency.stream)) return;
  BroadcastEntry::Dependency& known = dependencies_[dependency.stream];
  if (known.number < dependency.number) known = dependency;
}

void Broadcast::deliver_next(Copy& copy) {
  const BroadcastEntry& entry = *copy.stream->undelivered();
  note_dependency(
      {copy.stream->id(), copy.stream->delivered() + 1, entry.sent_us, entry.recipients});
  // This node's next entry inherits the dependencies of this one. A node that is not sent this
  // entry must still wait for them.
  for (const BroadcastEntry::Dependency& earlier : entry.dependencies) {
    if (!entry.wanted_by.is_everyone() && now_us() < earlier.sent_us + kHoldBackUs)
      note_dependency(earlier);
  }
  // Treat the entry as lost if this node, as a new leader, has already delivered later messages of
  // the previous term. It could not know that this entry preceded them.
  if (entry.is_acknowledged && entry.sent_us < delivery_.adopted_us()) {
    delivery_.report_gap(entry.sent_us, "later ones have overtaken them");
  }
  // The sender did not wait for the members in `skipped`, so they count as lagging here too, until
  // they have delivered this node's next entry, which depends on `entry`. If such a member
  // responds, when_delivered() makes the Outbox send that next entry now, even if it is empty.
  for (const object::NodeId& node : entry.skipped) {
    if (own_ == nullptr || !own_->is_lacked_by(node, own_->end())) continue;
    note_behind(node, own_->end());
    if (responds(node)) outboxes_.local().when_delivered([](uint64_t, unsigned) {});
  }
  copy.stream->note_delivered(
      delivery_.deliver(entry.records, MessageDelivery::Sender::other_node, entry.sent_us));
  copy.stream->trim(kKeptStreamBytes / env_.cluster().view().members().size());
  copy.held_since_us.reset();
}

void Broadcast::deliver_ready() {
  for (bool has_delivered = true; std::exchange(has_delivered, false);) {
    for (auto& [id, copy] : copies_) {
      const BroadcastEntry* const entry = copy.stream->undelivered();
      if (entry == nullptr) continue;
      if (is_deliverable(*entry)) {
        deliver_next(copy);
        has_delivered = true;
      } else if (!copy.held_since_us) {
        copy.held_since_us = now_us();
        tick_later();
      }
    }
  }
}

void Broadcast::give_up_order(Copy& copy) {
  while (const BroadcastEntry* const entry = copy.stream->undelivered()) {
    delivery_.report_gap(entry->sent_us, "they have not arrived in time");
    deliver_next(copy);
  }
}

bool Broadcast::responds(const object::NodeId& node) const {
  const cluster::ClusterView& view = env_.cluster().view();
  const cluster::ClusterView::Place place = view.find(node);
  return place != cluster::ClusterView::kNobody && view.member(place).responds();
}

// Whether the stream's sender is down or has restarted, so that other nodes must forward it.
bool Broadcast::is_orphan(const Copy& copy) const {
  return !responds(copy.stream->origin()) || !copy.is_latest;
}

// ---- retries and timeouts

void Broadcast::follow_view() {
  has_new_view_ = true;
  delivery_.follow_view(env_.cluster().view());
  tick();
}

void Broadcast::tick() {
  if (own_ != nullptr) advance_own();
  // If a member is late with this node's entry, it may be waiting for an entry of a third node, so
  // the other streams are forwarded to it. Forwarding them to all members would cost n³ probes
  // among n nodes.
  const bool is_stalled = !pending_.empty() && now_us() > pending_.front().since_us + kStalledUs;
  const auto is_late = [this](const object::NodeId& node) {
    return !pending_.empty() && own_->is_lacked_by(node, pending_.front().number);
  };
  for (auto& [id, copy] : copies_) {
    if (copy.held_since_us && now_us() > *copy.held_since_us + kHoldBackUs) give_up_order(copy);
    const bool is_forwarding =
        is_orphan(copy) ? copy.stream->send() : is_stalled && copy.stream->send(is_late);
    if (is_forwarding || copy.held_since_us) tick_later();
    copy.stream->trim(kKeptStreamBytes);
  }
  deliver_ready();
}

void Broadcast::tick_later() {
  env_.loop().start_once(timer_, kBroadcastTickUs, [this] { tick(); });
}

}  // namespace quorate::redis
