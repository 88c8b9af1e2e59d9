#include "coordinator/replication/change_receiver.h"

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <functional>
#include <string>
#include <utility>

#include "coordinator/election/elections.h"

namespace quorate::coordinator {
namespace {

using Verdict = Replicator::Verdict;

using TurnHeaders = boost::container::small_vector<TurnHeader, 4>;

TurnHeaders decode_headers(object::ByteReader& in) {
  TurnHeaders headers;
  while (in.byte() == kTurnHeaderFollows) headers.push_back(wire::read<TurnHeader>(in));
  return headers;
}

}  // namespace

ChangeReceiver::ChangeReceiver(Replicator& replicator)
    : replicator_(replicator),
      intake_(replicator.parts_.scheduler, replicator.parts_.directory,
              std::bind_front(&ChangeReceiver::applied, this)) {
  intake_.set_admit([this](const object::Change& change, uint64_t, const ChangeSender& from) {
    return admit(change, from);
  });
  cluster::PeerCalls& calls = replicator.parts_.calls;
  calls.serve(cluster::PeerService::replicate, std::bind_front(&ChangeReceiver::serve, this));
  calls.serve(cluster::PeerService::replicate_turn,
              std::bind_front(&ChangeReceiver::serve_turn, this));
}

void ChangeReceiver::when_shareable(const object::NodeId& to, const object::Key& key,
                                    Shareable done) {
  if (replicator_.elections_ == nullptr) return done(true);
  replicator_.elections_->when_shareable(to, key, std::move(done));
}

bool ChangeReceiver::admits(const object::NodeId& from, uint16_t slot) const {
  return replicator_.elections_ == nullptr || replicator_.elections_->admits(from, slot);
}

uint64_t ChangeReceiver::discards() const {
  return replicator_.elections_ == nullptr ? 0 : replicator_.elections_->resolutions();
}

void ChangeReceiver::serve(const object::NodeId& from, std::string_view body,
                           cluster::PeerCalls::Reply reply) {
  auto message = wire::decode<ChangeMessage>(body);
  if (!message) return reply.with_byte(Verdict::malformed);
  if (replicator_.leases_ != nullptr) replicator_.leases_->received(from, message->stamp);
  const ChangeSender sender{from, !message->is_copy, message->stamp};
  intake_.apply_batch(sender, message->batch, responder(*message, reply));
}

void ChangeReceiver::serve_turn(const object::NodeId& from, std::string_view body,
                                cluster::PeerCalls::Reply reply) {
  object::ByteReader in(body);
  const auto is_of_sender = [&](const TurnHeader& header) { return header.ballot.node == from; };
  const bool has_own_ballots = std::ranges::all_of(decode_headers(in), is_of_sender);
  std::string headers(body.substr(0, body.size() - in.remaining()));
  auto message = in.ok() ? wire::decode<ChangeMessage>(in.raw(in.remaining())) : std::nullopt;
  if (!message || !has_own_ballots || replicator_.elections_ == nullptr) {
    return reply.with_byte(Verdict::malformed);
  }
  if (replicator_.leases_ != nullptr) replicator_.leases_->received(from, message->stamp);
  // Check the ballots only after loading the keys, since this node may promise a higher one by
  // then.
  auto accept = [this, reply, headers = std::move(headers)] {
    object::ByteReader kept(headers);
    const TurnHeaders decoded = decode_headers(kept);
    const auto acceptance = replicator_.elections_->accept({decoded.data(), decoded.size()});
    if (acceptance == Voter::Acceptance::accepted) return true;
    reply.with_byte(acceptance == Voter::Acceptance::superseded ? Verdict::superseded
                                                                : Verdict::later);
    return false;
  };
  const ChangeSender sender{from, true, message->stamp, true};
  intake_.apply_whole(sender, message->batch, std::move(accept), responder(*message, reply));
}

ChangeIntake::Done ChangeReceiver::responder(const ChangeMessage& message,
                                             cluster::PeerCalls::Reply reply) {
  const Verdict refusal =
      object::ChangeReader::omits_values(message.batch) ? Verdict::lacks_base : Verdict::later;
  return [this, is_copy = message.is_copy, refusal, reply](Applied applied) {
    if (applied == Applied::malformed) return reply.with_byte(Verdict::malformed);
    if (applied == Applied::later) return reply.with_byte(refusal);
    if (replicator_.leases_ == nullptr) return reply.with_byte(Verdict::applied);
    // Acknowledge a read repair only when the holders of read leases have all of this node's
    // changes. The repair may bring back an uncommitted change of this node, which the reader then
    // returns to its client.
    const uint64_t turn = is_copy ? 0 : replicator_.tracker_.last_turn();
    replicator_.leases_->after_holders(turn, [reply] { reply.with_byte(Verdict::applied); });
  };
}

bool ChangeReceiver::admit(const object::Change& change, const ChangeSender& from) {
  Elections* const elections = replicator_.elections_;
  if (elections == nullptr) return true;
  // Elections::accept() has checked a leader's message already. But the message may also carry
  // writes without a majority quorum for slots that its sender does not lead. So each change is
  // still checked if its slot has uncommitted changes that await an election.
  if (from.is_elected && !elections->is_stale({{}, 0, change.slot, change.db})) return true;
  return elections->admit(change, from.node, from.repairs && !from.is_elected);
}

void ChangeReceiver::applied(const object::Change& change, uint64_t key_hash,
                             const ChangeSender& from, bool is_new) {
  Replicator& of = replicator_;
  ++of.statistics_.changes_applied;
  of.recent_.add(change, key_hash);
  if (of.elections_ != nullptr && is_new && from.repairs) {
    of.elections_->note_applied(change.slot, from.node, from.is_elected);
  }
  if (of.leases_ != nullptr) of.leases_->applied(change, key_hash, from, is_new);
  if (of.regions_ != nullptr && is_new) of.regions_->merged(change.slot);
}

}  // namespace quorate::coordinator
