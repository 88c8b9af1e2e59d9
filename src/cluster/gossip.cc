#include "quorate/cluster/gossip.h"

#include <algorithm>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cmath>
#include <utility>
#include <vector>

#include "quorate/cluster/configuration.h"

#include "cluster/gossip_constants.h"
#include "cluster/gossip_message.h"
#include "cluster/liveness_table.h"
#include "cluster/rumor_queue.h"

namespace quorate::cluster {
namespace {

using object::NodeId;
using Kind = GossipMessage::Kind;

class GossipOfMembers final : public Gossip {
 public:
  GossipOfMembers(Parts parts, const GossipSettings& settings, MemberList members,
                  const NodeId& self, uint64_t incarnation, Liveness own)
      : parts_(parts),
        settings_(settings),
        list_(std::move(members)),
        self_(self),
        incarnation_(incarnation_for(own, incarnation)),
        own_(own) {
    for (const auto& [id, member] : list_.members()) track_member(member);
  }

  void start() override;
  void receive(const NodeId& from, std::string_view bytes) override;
  void doubt(const NodeId& member) override;
  void set_own_liveness(Liveness own) override;
  void exchange_with(const NodeId& peer) override { send_list(peer, Kind::exchange); }
  void announce(const Member& record) override;
  void announce(const Setting& record) override;
  void announce_urgently(const Setting& record) override {
    broadcast({{}, {}, {record}});
    announce(record);
  }

  const MemberList& members() const override { return list_; }
  Liveness liveness(const NodeId& member) const override {
    return member == self_ ? own_ : beliefs_.belief(member).liveness;
  }
  unsigned health() const override { return health_; }
  const Statistics& statistics() const override { return statistics_; }

 private:
  using TimerHandle = std::unique_ptr<runtime::Timer>;
  struct Probe {
    NodeId target{};
    uint64_t sequence = 0;  // 0 if no probe is in flight
    unsigned nacks_due = 0;
  };
  struct Doubt {
    uint64_t sequence = 0;  // of the probe; 0 once the member has responded
    uint64_t due_us = 0;
    TimerHandle timer;
  };
  struct Relay {  // an indirect probe on behalf of another member
    NodeId requester{};
    uint64_t sequence = 0;  // from the requester's message
    TimerHandle timer;
  };
  struct Suspicion {
    uint64_t since_us = 0;
    uint64_t due_us = 0;
    TimerHandle timer;
  };

  uint64_t now_us() const { return parts_.loop.clock().monotonic_us(); }
  TimerHandle after(uint64_t delay_us, runtime::Task task) {
    return parts_.loop.start_timer(delay_us, 0, std::move(task));
  }

  // ---- probing
  void probe_next();
  void conclude_probe(bool stalled);
  // Clients wait for this timeout, so a node that distrusts itself only doubles it.
  uint64_t doubt_timeout_us() const {
    return settings_.doubt_timeout_us + (health_ == 0 ? 0 : settings_.doubt_timeout_us / 2);
  }
  void probe_doubted(const NodeId& member);
  void conclude_doubt(const NodeId& member);
  void accuse(const NodeId& member);
  void probe_indirectly(uint64_t sequence);
  const NodeId* next_target();
  void relay(const NodeId& requester, const GossipMessage& message);
  void end_relay(uint64_t sequence, Kind response);
  void handle_ack(uint64_t sequence);
  void change_health(int by);

  // ---- sending
  void send(const NodeId& to, GossipMessage message);  // piggybacks queued rumors
  void send_only(const NodeId& to, GossipMessage message);
  void broadcast(const News& news);
  // Sends the member list and all liveness beliefs. If `records` is false, it sends only the
  // beliefs.
  void send_list(const NodeId& to, Kind kind, bool records = true);
  void schedule_round();
  void run_round();
  std::vector<NodeId> pick(size_t count, const NodeId& except, Liveness worst) const;
  unsigned transmissions() const;

  // ---- receiving
  void handle_message(const NodeId& from, const GossipMessage& message);
  void apply_rumor(const LivenessRumor& rumor);
  void refute(uint64_t incarnation);
  // Probes a suspected or dead member. send() attaches our belief about it, so the member can
  // refute that, and its ack carries its belief about this node. The probe has this node's record,
  // because the member may be sending its acks to an old address.
  void invite_refutation(const NodeId& suspect) {
    News own;
    if (const Member* const record = list_.find(self_)) own.members.push_back(*record);
    send(suspect, {Kind::probe, ++sequence_, suspect, 0, std::move(own)});
  }
  void merge_member(const Member& record);
  void merge_news(const News& news, bool from_exchange);
  void compare_lists(const NodeId& from, uint64_t digest);
  void track_member(const Member& member);
  void spread_record(const auto& record);
  void spread_own_liveness();

  // ---- suspicion
  double scale() const { return std::max(1.0, std::log10(static_cast<double>(list_.size()))); }
  SuspicionTimes suspicion_times() const;
  void start_suspicion_timer(const NodeId& member, const LivenessTable::Belief& belief);
  void expire_suspicion(const NodeId& member);
  // Whether the member is dead, or has been suspected for a while. A member that is merely slow is
  // suspected only briefly and refutes that without prompting.
  bool seems_gone(const NodeId& member) const {
    const auto at = suspicions_.find(member);
    if (at == suspicions_.end()) return liveness(member) == Liveness::dead;
    return now_us() > at->second.since_us + kBriefSuspicionUs;
  }

  const Parts parts_;
  const GossipSettings settings_;
  MemberList list_;
  const NodeId self_;
  uint64_t incarnation_;
  Liveness own_;
  LivenessTable beliefs_;
  RumorQueue rumors_;
  Statistics statistics_;

  std::vector<NodeId> others_;  // the other members, in this round's probe order
  size_t next_ = 0;
  Probe probe_;
  uint64_t probe_due_us_ = 0;
  uint64_t sequence_ = 0;
  unsigned health_ = 0;
  boost::unordered_flat_map<uint64_t, Relay> relays_;  // by the sequence number of our probe
  boost::unordered_flat_map<NodeId, Doubt, NodeIdHash> doubts_;
  boost::unordered_flat_map<NodeId, Suspicion, NodeIdHash> suspicions_;
  // When this node learned of each member that has sent it nothing since.
  boost::unordered_flat_map<NodeId, uint64_t, NodeIdHash> unheard_since_us_;
  uint64_t list_changed_us_ = 0;
  uint64_t compared_us_ = 0;
  bool list_changed_ = false;  // the observer has yet to be notified of a change
  TimerHandle probe_timer_, indirect_probe_timer_, round_timer_, exchange_timer_, reconnect_timer_;
};

// ---- members

// Keeps others_ in step with the member list. A new member is inserted at a random position of the
// probe order (SWIM, section 4.3).
void GossipOfMembers::track_member(const Member& member) {
  if (member.id == self_ || member.belongs() == beliefs_.watches(member.id)) return;
  if (member.belongs()) {
    const auto place = static_cast<ptrdiff_t>(parts_.random.below(others_.size() + 1));
    others_.insert(others_.begin() + place, member.id);
    beliefs_.watch(member.id);
    return;
  }
  std::erase(others_, member.id);
  beliefs_.forget(member.id);
  suspicions_.erase(member.id);
  doubts_.erase(member.id);
  unheard_since_us_.erase(member.id);
  if (probe_.target == member.id) probe_.sequence = 0;
}

void GossipOfMembers::announce(const Member& record) {
  if (!list_.merge(record)) return;
  track_member(record);
  broadcast({{}, {record}, {}});
  spread_record(record);
}

// Sends to all members that are not dead at once, because commands stall while members disagree
// about a slot's leader. The gossip rounds make up for lost messages.
void GossipOfMembers::broadcast(const News& news) {
  for (const NodeId& peer : others_) {
    if (liveness(peer) != Liveness::dead) send_only(peer, {Kind::news, 0, {}, 0, news});
  }
}

void GossipOfMembers::announce(const Setting& record) {
  if (list_.merge(record)) spread_record(record);
}

void GossipOfMembers::spread_record(const auto& record) {
  list_changed_us_ = now_us();
  rumors_.add(record);
  schedule_round();
  parts_.observer.members_changed();
}

void GossipOfMembers::merge_member(const Member& record) {
  const Member* known = list_.find(record.id);
  if (known != nullptr && *known == record) return;
  if (record.id == self_ && record.belongs()) {
    // Another node has a record of this node from an earlier incarnation, or one that this node did
    // not write. Our record must supersede it.
    if (known == nullptr || record.version < known->version) return;
    Member own = *known;
    own.version = record.version + 1;
    return announce(own);
  }
  if (!list_.merge(record)) return;
  list_changed_us_ = now_us();
  list_changed_ = true;
  if (known == nullptr && record.belongs()) unheard_since_us_[record.id] = now_us();
  track_member(record);
  rumors_.add(record);
  if (record.id == self_) parts_.observer.removed();
}

void GossipOfMembers::merge_news(const News& news, bool from_exchange) {
  for (const Member& record : news.members) merge_member(record);
  for (const Setting& record : news.settings) {
    if (!list_.merge(record)) continue;
    list_changed_us_ = now_us();
    list_changed_ = true;
    rumors_.add(record);
  }
  for (LivenessRumor rumor : news.liveness) {
    // A member that is dead for one side of a partition may be alive on the other side. Treating it
    // as suspected gives it time to refute.
    if (from_exchange && rumor.liveness == Liveness::dead) rumor.liveness = Liveness::suspected;
    apply_rumor(rumor);
  }
  if (std::exchange(list_changed_, false)) parts_.observer.members_changed();
  schedule_round();
}

// ---- probing

void GossipOfMembers::start() {
  spread_own_liveness();
  for (const NodeId& peer : pick(kFirstExchanges, self_, Liveness::dead)) exchange_with(peer);
  // A random delay keeps nodes that start together from probing in lockstep.
  const uint64_t delay_us = parts_.random.below(settings_.probe_interval_us);
  probe_due_us_ = now_us() + delay_us;
  probe_timer_ = after(delay_us, [this] { probe_next(); });
  exchange_timer_ =
      parts_.loop.start_timer(parts_.random.below(settings_.exchange_interval_us) + 1,
                              settings_.exchange_interval_us, [this] {
                                for (const NodeId& peer : pick(1, self_, Liveness::impaired))
                                  exchange_with(peer);
                              });
  reconnect_timer_ = parts_.loop.start_timer(
      settings_.reconnect_interval_us, settings_.reconnect_interval_us, [this] {
        std::vector<NodeId> gone = others_;
        std::erase_if(gone, [this](const NodeId& id) { return !seems_gone(id); });
        if (!gone.empty()) invite_refutation(gone[parts_.random.below(gone.size())]);
      });
}

void GossipOfMembers::probe_next() {
  conclude_probe(now_us() > probe_due_us_ + kLatenessUs);
  const uint64_t interval_us = settings_.probe_interval_us * (health_ + 1);
  probe_due_us_ = now_us() + interval_us;
  probe_timer_ = after(interval_us, [this] { probe_next(); });
  const NodeId* const target = next_target();
  if (target == nullptr) return;
  probe_ = {*target, ++sequence_, 0};
  send(*target, {Kind::probe, sequence_, *target, 0, {}});
  indirect_probe_timer_ = after(settings_.probe_timeout_us * (health_ + 1),
                                [this, sequence = sequence_] { probe_indirectly(sequence); });
}

const NodeId* GossipOfMembers::next_target() {
  for (size_t attempts = 0; attempts < others_.size(); ++attempts) {
    if (next_ >= others_.size()) {
      for (size_t i = others_.size(); i > 1; --i) {
        std::swap(others_[i - 1], others_[parts_.random.below(i)]);
      }
      next_ = 0;
    }
    const NodeId& candidate = others_[next_++];
    if (liveness(candidate) != Liveness::dead) return &candidate;
  }
  return nullptr;
}

void GossipOfMembers::probe_indirectly(uint64_t sequence) {
  if (probe_.sequence != sequence) return;
  const NodeId target = probe_.target;
  for (const NodeId& peer : pick(settings_.indirect_probes, target, Liveness::impaired)) {
    ++probe_.nacks_due;
    send(peer, {Kind::probe_request, sequence, target, 0, {}});
  }
}

void GossipOfMembers::conclude_probe(bool stalled) {
  if (probe_.sequence == 0) return;
  const Probe failed = std::exchange(probe_, {});
  ++statistics_.probes_failed;
  if (stalled) return change_health(1);
  // If the members that were to probe indirectly sent no nack either, the fault may be local.
  const bool probed_indirectly = settings_.indirect_probes > 0 && others_.size() > 1;
  change_health(probed_indirectly ? static_cast<int>(failed.nacks_due) : 1);
  accuse(failed.target);
}

// Members do not respond to a node that has left, or that they do not know yet. If they were
// suspected for that, other members would abandon the writes that they have sent to them.
void GossipOfMembers::accuse(const NodeId& member) {
  const Member* const own = list_.find(self_);
  if (own != nullptr && !own->belongs()) return;
  const auto unheard = unheard_since_us_.find(member);
  if (unheard != unheard_since_us_.end() && now_us() < unheard->second + kIntroductionUs) return;
  apply_rumor(
      LivenessRumor{member, Liveness::suspected, beliefs_.belief(member).incarnation, self_});
  schedule_round();
}

// A doubt lasts for its full timeout even if the member responds. This limits the rate of probes.
void GossipOfMembers::doubt(const NodeId& member) {
  const bool eligible = beliefs_.watches(member) && liveness(member) <= Liveness::impaired;
  if (!eligible || doubts_.contains(member)) return;
  doubts_[member] = {++sequence_, now_us() + doubt_timeout_us(), nullptr};
  probe_doubted(member);
}

// Probes several times, because a node that is just restarting receives only the last probe.
void GossipOfMembers::probe_doubted(const NodeId& member) {
  Doubt& doubt = doubts_[member];
  const uint64_t now = now_us();
  if (now >= doubt.due_us) return conclude_doubt(member);
  const uint64_t pause_us = doubt_timeout_us() / kDoubtProbes;
  doubt.timer = after(std::min(pause_us, doubt.due_us - now), [this, member] {
    const TimerHandle timer = std::move(doubts_[member].timer);
    probe_doubted(member);
  });
  if (doubt.sequence == 0) return;
  send(member, {Kind::probe, doubt.sequence, member, 0, {}});
  for (const NodeId& peer : pick(settings_.indirect_probes, member, Liveness::impaired)) {
    send(peer, {Kind::probe_request, doubt.sequence, member, 0, {}});
  }
}

void GossipOfMembers::conclude_doubt(const NodeId& member) {
  const Doubt doubt = std::move(doubts_[member]);
  doubts_.erase(member);
  if (doubt.sequence == 0 || liveness(member) > Liveness::impaired) return;
  ++statistics_.probes_failed;
  if (now_us() > doubt.due_us + kLatenessUs) return change_health(1);
  accuse(member);
  // An election waits until its voters suspect the leader, and a round reaches only some.
  if (liveness(member) != Liveness::suspected || others_.size() <= settings_.round_peers) return;
  broadcast({{{member, Liveness::suspected, beliefs_.belief(member).incarnation, self_}}, {}, {}});
}

void GossipOfMembers::relay(const NodeId& requester, const GossipMessage& message) {
  if (relays_.size() >= kRelaysMax || !beliefs_.watches(message.target)) return;
  const uint64_t sequence = ++sequence_;
  // The nack must arrive before the requester's own timeout.
  auto nack = [this, sequence] { end_relay(sequence, Kind::nack); };
  const uint64_t timeout_us = std::min(settings_.probe_timeout_us,
                                       settings_.probe_interval_us - settings_.probe_timeout_us) /
                              5 * 4;
  relays_[sequence] = {requester, message.sequence, after(timeout_us, std::move(nack))};
  send(message.target, {Kind::probe, sequence, message.target, 0, {}});
}

void GossipOfMembers::handle_ack(uint64_t sequence) {
  if (sequence == probe_.sequence && sequence != 0) {
    probe_ = {};
    return change_health(-1);
  }
  for (auto& [member, doubt] : doubts_) {
    if (doubt.sequence == sequence && sequence != 0) doubt.sequence = 0;
  }
  end_relay(sequence, Kind::ack);
}

void GossipOfMembers::end_relay(uint64_t sequence, Kind response) {
  const auto at = relays_.find(sequence);
  if (at == relays_.end()) return;
  const Relay ended = std::move(at->second);
  relays_.erase(at);
  send(ended.requester, {response, ended.sequence, {}, 0, {}});
}

void GossipOfMembers::change_health(int by) {
  health_ = static_cast<unsigned>(
      std::clamp(static_cast<int>(health_) + by, 0, static_cast<int>(kHealthMax)));
}

// ---- sending

unsigned GossipOfMembers::transmissions() const {
  const double members = static_cast<double>(list_.size()) + 1;
  return settings_.retransmit_factor * static_cast<unsigned>(std::ceil(std::log10(members)));
}

void GossipOfMembers::send(const NodeId& to, GossipMessage message) {
  const LivenessTable::Belief& belief = beliefs_.belief(to);
  if (belief.liveness != Liveness::alive) {
    message.news.liveness.push_back({to, belief.liveness, belief.incarnation, self_});
  }
  rumors_.take(message.news, settings_.news_bytes_max, transmissions());
  send_only(to, std::move(message));
}

void GossipOfMembers::send_only(const NodeId& to, GossipMessage message) {
  message.digest = list_.digest();
  ++statistics_.sent;
  parts_.transport.send(to, wire::encode(message));
}

void GossipOfMembers::send_list(const NodeId& to, Kind kind, bool records) {
  GossipMessage message;
  message.kind = kind;
  if (records) {
    for (const auto& [id, member] : list_.members()) message.news.members.push_back(member);
    // A former member needs to learn only of its removal. The other settings include credentials.
    const bool has_left = list_.find(to) != nullptr && !list_.find(to)->belongs();
    for (const auto& [name, setting] : list_.settings()) {
      if (!has_left || name == kConfigurationSetting) message.news.settings.push_back(setting);
    }
  }
  for (const auto& [id, belief] : beliefs_.beliefs()) {
    message.news.liveness.push_back({id, belief.liveness, belief.incarnation, self_});
  }
  message.news.liveness.push_back({self_, own_, incarnation_, self_});
  send_only(to, std::move(message));
}

void GossipOfMembers::schedule_round() {
  if (rumors_.empty() || round_timer_ || others_.empty()) return;
  round_timer_ = after(settings_.round_interval_us, [this] { run_round(); });
}

void GossipOfMembers::run_round() {
  round_timer_.reset();
  for (const NodeId& peer : pick(settings_.round_peers, self_, Liveness::suspected)) {
    if (rumors_.empty()) break;
    send(peer, {Kind::news, 0, {}, 0, {}});
  }
  schedule_round();
}

// Returns up to `count` random other members whose liveness is no worse than `worst`.
std::vector<NodeId> GossipOfMembers::pick(size_t count, const NodeId& except,
                                          Liveness worst) const {
  std::vector<NodeId> picked;
  if (others_.empty()) return picked;
  // A scan from a random position is fair over time, because the order is shuffled every round.
  const size_t first = parts_.random.below(others_.size());
  for (size_t i = 0; i < others_.size() && picked.size() < count; ++i) {
    const NodeId& id = others_[(first + i) % others_.size()];
    if (id != except && liveness(id) <= worst) picked.push_back(id);
  }
  return picked;
}

// ---- receiving

void GossipOfMembers::receive(const NodeId& from, std::string_view bytes) {
  const auto message = wire::decode<GossipMessage>(bytes);
  if (!message) {
    ++statistics_.malformed;
    return;
  }
  ++statistics_.received;
  unheard_since_us_.erase(from);
  const auto doubted = doubts_.find(from);
  if (doubted != doubts_.end()) doubted->second.sequence = 0;
  handle_message(from, *message);
}

void GossipOfMembers::handle_message(const NodeId& from, const GossipMessage& message) {
  const bool lists = message.kind == Kind::exchange || message.kind == Kind::exchange_reply;
  if (!lists && !beliefs_.watches(from)) {
    // A node that was removed while it was down must learn of its removal.
    if (list_.find(from) != nullptr) send_list(from, Kind::exchange_reply);
    return;
  }
  if (lists && !beliefs_.watches(from) &&
      !parts_.observer.admits(from, message.news.members, message.news.settings)) {
    return;
  }
  const uint64_t own_digest = list_.digest();
  merge_news(message.news, lists);
  switch (message.kind) {
    case Kind::probe:
      if (message.target == self_) send(from, {Kind::ack, message.sequence, {}, 0, {}});
      break;
    case Kind::probe_request:
      relay(from, message);
      break;
    case Kind::ack:
      handle_ack(message.sequence);
      break;
    case Kind::nack:
      if (message.sequence == probe_.sequence && probe_.nacks_due > 0) --probe_.nacks_due;
      break;
    case Kind::exchange:
      send_list(from, Kind::exchange_reply, message.digest != own_digest);
      break;
    case Kind::news:
    case Kind::exchange_reply:
      break;
  }
  if (!lists) compare_lists(from, message.digest);
}

void GossipOfMembers::compare_lists(const NodeId& from, uint64_t digest) {
  if (digest == list_.digest()) return;
  const uint64_t now = now_us();
  if (now < list_changed_us_ + kDigestTimeoutUs) return;
  if (now < compared_us_ + settings_.probe_interval_us) return;
  compared_us_ = now;
  exchange_with(from);
}

void GossipOfMembers::apply_rumor(const LivenessRumor& rumor) {
  if (rumor.about == self_) {
    const bool wrong = rumor.liveness > own_ && rumor.incarnation >= incarnation_;
    if (wrong || rumor.incarnation > incarnation_) {
      refute(rumor.incarnation);
    } else if (rumor.liveness != own_) {
      spread_own_liveness();  // the sender has missed the refutation
    }
    return;
  }
  const Liveness before = beliefs_.belief(rumor.about).liveness;
  const bool is_accusation = rumor.liveness > Liveness::impaired;
  // A doubted accuser may have been cut off, and have come back before anyone suspected it.
  const auto outcome = is_accusation && before <= Liveness::impaired && doubts_.contains(rumor.from)
                           ? LivenessTable::Outcome::known
                           : beliefs_.apply(rumor, now_us());
  const LivenessTable::Belief& belief = beliefs_.belief(rumor.about);
  if (outcome == LivenessTable::Outcome::known) {
    // The accuser is not trusted yet, so this node finds out for itself.
    if (is_accusation && rumor.incarnation >= belief.incarnation) doubt(rumor.about);
    return;
  }
  if (outcome == LivenessTable::Outcome::changed ||
      belief.accusers.size() <= suspicion_times().accusers_wanted + 1) {
    rumors_.add(rumor);
  }
  if (belief.liveness == Liveness::suspected) {
    start_suspicion_timer(rumor.about, belief);
  } else {
    suspicions_.erase(rumor.about);
    if (probe_.target == rumor.about) probe_.sequence = 0;  // the rumor makes the probe unnecessary
  }
  if (belief.liveness == before) return;
  parts_.observer.liveness_changed(rumor.about, belief.liveness);
}

void GossipOfMembers::refute(uint64_t incarnation) {
  incarnation_ = incarnation_for(own_, incarnation + 1);
  ++statistics_.refutations;
  change_health(1);
  spread_own_liveness();
  // This node may have been cut off, and may wrongly consider others gone. Let them refute that.
  for (const NodeId& id : others_) {
    if (liveness(id) > Liveness::impaired) invite_refutation(id);
  }
}

void GossipOfMembers::spread_own_liveness() {
  rumors_.add(LivenessRumor{self_, own_, incarnation_, self_});
  schedule_round();
}

void GossipOfMembers::set_own_liveness(Liveness own) {
  if (std::exchange(own_, own) == own) return;
  incarnation_ = incarnation_for(own, incarnation_ + 1);
  broadcast({{{self_, own_, incarnation_, self_}}, {}, {}});
  spread_own_liveness();
  parts_.observer.liveness_changed(self_, own_);
}

// ---- suspicion

SuspicionTimes GossipOfMembers::suspicion_times() const {
  const auto min_us = static_cast<uint64_t>(scale() * settings_.suspicion_factor *
                                            static_cast<double>(settings_.probe_interval_us));
  // A small cluster may have too few members, besides the suspect and the first accuser, to
  // confirm.
  const size_t others = list_.size() > 2 ? list_.size() - 2 : 0;
  const unsigned wanted = std::max(settings_.suspicion_factor, 2U) - 2;
  return {min_us, kSuspicionSpan * min_us, static_cast<unsigned>(std::min<size_t>(wanted, others))};
}

void GossipOfMembers::start_suspicion_timer(const NodeId& member,
                                            const LivenessTable::Belief& belief) {
  Suspicion& suspicion = suspicions_[member];
  if (belief.accusers.size() <= 1) suspicion.since_us = now_us();
  suspicion.due_us = suspicion.since_us + suspicion_times().duration_us(belief.accusers.size());
  const uint64_t now = now_us();
  suspicion.timer = after(suspicion.due_us > now ? suspicion.due_us - now : 0,
                          [this, member] { expire_suspicion(member); });
}

void GossipOfMembers::expire_suspicion(const NodeId& member) {
  Suspicion& suspicion = suspicions_[member];
  if (now_us() > suspicion.due_us + kLatenessUs) {
    suspicion.due_us = now_us() + settings_.probe_timeout_us;
    suspicion.timer =
        after(settings_.probe_timeout_us, [this, member] { expire_suspicion(member); });
    return;
  }
  apply_rumor(LivenessRumor{member, Liveness::dead, beliefs_.belief(member).incarnation, self_});
  schedule_round();
}

}  // namespace

std::unique_ptr<Gossip> Gossip::make(Parts parts, const GossipSettings& settings,
                                     MemberList members, const NodeId& self, uint64_t incarnation,
                                     Liveness own) {
  return std::make_unique<GossipOfMembers>(parts, settings, std::move(members), self, incarnation,
                                           own);
}

}  // namespace quorate::cluster
