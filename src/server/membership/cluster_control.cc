#include "quorate/server/membership/cluster_control.h"

#include <algorithm>
#include <fmt/format.h>
#include <set>
#include <utility>

#include "quorate/runtime/log.h"

#include "server/membership/clock_watch.h"
#include "server/membership/gossip_lane.h"
#include "server/membership/incumbency.h"
#include "server/membership/joining.h"
#include "server/membership/link_stats.h"
#include "server/membership/meetings.h"
#include "server/membership/member_file.h"
#include "server/membership/member_removal.h"
#include "server/membership/move_wait.h"
#include "server/membership/own_record.h"
#include "server/membership/peer_credentials.h"
#include "server/membership/refusal_log.h"
#include "server/membership/seed_conflict.h"
#include "server/membership/vacancies.h"

namespace quorate::server {
namespace {

using cluster::Liveness;
using cluster::Member;
using cluster::MemberList;
using cluster::MemberStatus;
using cluster::PeerHello;
using object::NodeId;

constexpr uint64_t kReconnectMaxUs = 1'000'000;  // the longest backoff for an unreachable node
constexpr uint64_t kDrainUs = 2'000'000;         // time for this node's departure to be gossiped
constexpr unsigned kIncarnationShift = 32, kRestartShift = 16;

class ClusterControlImpl final : public ClusterControl,
                                 private cluster::PeerLinksOwner,
                                 private cluster::GossipTransport,
                                 private cluster::GossipObserver {
 public:
  ClusterControlImpl(Parts parts, Settings settings)
      : parts_(parts),
        settings_(std::move(settings)),
        file_({parts.loop, parts.disk, parts.files}, settings_.file),
        key_(settings_.cluster_key),
        links_({parts.loop, parts.connector, parts.random, *this},
               {.hello = {}, .proof = {}, .retry_max_us = kReconnectMaxUs}),
        meetings_({parts.loop, parts.host, settings_.node,
                   [this]() -> cluster::PeerLinks& {
                     update_link_credentials();
                     return links_;
                   },
                   [this](const NodeId& node) { introduce(node); },
                   [this](const NodeId& node) { return belongs(node); }}) {}

  runtime::Status open();

  void start() override;
  void accept(std::unique_ptr<runtime::Stream> stream) override;
  void end_turn() override;
  void transferred(unsigned shard, uint64_t ring_digest) override;
  void doubt(const NodeId& node) override { gossip_->doubt(node); }
  void set_liveness(unsigned shard, Liveness own) override {
    own_[shard] = own;
    gossip_->set_own_liveness(own_liveness());
  }
  void elected(uint64_t round) override { incumbency_.on_elected(*gossip_, *view_, round); }
  void step_down() override { set_liveness(0, Liveness::impaired); }
  const MemberList& members() const override { return gossip_->members(); }
  const std::shared_ptr<const cluster::ClusterView>& view() const override { return view_; }
  void update_peer_credentials() override {
    if (auto due = proof_setting(members(), settings_.node, proof())) gossip_->announce(*due);
  }
  cluster::PeerProof proof() const override {
    return proof_of(settings_, members(), key_, parts_.host.requirepass());
  }

  // redis::ClusterAdmin
  runtime::Status meet(const std::string& host, uint16_t peer_port) override {
    meetings_.attempt(meetings_.add(Meetings::Kind::command, {host, peer_port}));
    return {};
  }
  runtime::Status forget(std::string_view node) override { return removal_.forget(*gossip_, node); }
  runtime::Status leave() override;
  void change_settings(const redis::SettingsChange& change, redis::SettingsChanged done) override;
  std::vector<redis::ClusterLinkStats> links() const override {
    return stats_of(links_, parts_.loop.clock());
  }
  redis::ClusterTraffic traffic() const override {
    return {gossip_->statistics().sent, gossip_->statistics().received};
  }

 private:
  // cluster::PeerLinksOwner
  std::optional<cluster::NodeAddress> address_of(const NodeId& node) override;
  runtime::Status judge(const PeerHello& peer) override;
  void on_message(const NodeId& from, uint8_t type, std::string_view body) override;
  void handle_message(const NodeId& from, uint8_t type, std::string_view body);
  void on_up(const NodeId& node) override {
    if (to_reach_ == node) introduce(std::exchange(to_reach_, {}));
    clocks_.on_connected(node);
  }
  void on_down(const NodeId& node, const std::string& reason) override {
    gossip_->doubt(node);
    refusals_.link_ended(name_of(node), reason);
  }
  void on_proved(const PeerHello& peer, const std::string& local_address) override;
  void on_refused(const std::string& peer_address, const std::string& reason) override {
    refusals_.connection_refused(peer_address, reason);
  }

  // cluster::GossipTransport
  void send(const NodeId& to, std::string message) override {
    links_.send(to, kGossipMessage, message);
  }

  // cluster::GossipObserver
  void members_changed() override;
  void liveness_changed(const NodeId& member, Liveness liveness) override;
  void removed() override;
  bool admits(const NodeId& stranger, std::span<const Member> theirs) override;

  PeerHello hello();
  // Sets the hello and the credentials for new peer connections.
  void update_link_credentials() {
    links_.set_hello(hello());
    links_.set_proof(proof());
  }
  const Member& own() const { return *members().find(settings_.node); }
  bool belongs(const NodeId& node) const {
    const Member* const member = members().find(node);
    return member != nullptr && member->belongs();
  }
  runtime::Status make_joining(std::span<const NodeId> nodes);
  void refuse(const NodeId& stranger, std::span<const Member> theirs, const std::string& reason);
  bool wants_to_move() {
    return started_ && (needs_ring_move(settings_, own()) || all_are_joining(members()));
  }
  void wait_to_move() { move_.begin(members(), wants_to_move()); }
  void advance_move();
  std::string name_of(const NodeId& node) const { return name_in(members(), node); }
  std::function<Liveness(const NodeId&)> liveness() const {
    return [this](const NodeId& node) { return gossip_->liveness(node); };
  }
  Liveness own_liveness() const {
    return std::max(std::ranges::max(own_), clocks_.best_liveness());
  }

  void make_gossip(MemberList list);
  bool holds_data() { return parts_.host.holds_data() || has_data_settings(members()); }
  // Whether the cluster key can no longer change, because this node or another member has data. A
  // key that empty nodes have agreed on can still change when they meet other nodes.
  bool key_is_fixed() { return has_fixed_key(members()) || holds_data(); }
  void fix_key();
  void agree_on_key();
  void introduce(const NodeId& node);
  void expect_data();
  void join();
  void abandon_cluster(const std::string& reason);
  // Gives this node a new random cluster key. Its data may include keys that the cluster deletes
  // later, so it must not be able to rejoin with that data.
  void replace_cluster_key() {
    (void)parts_.host.adopt_cluster_key(key_ = parts_.random.next(), true);
  }
  void become_lone_node();
  bool may_serve() const;
  void watch_seeds();

  Parts parts_;
  const Settings settings_;
  MemberFile file_;
  uint64_t key_;
  cluster::PeerLinks links_;
  Meetings meetings_;
  ClockWatch clocks_{parts_.loop, links_, settings_.node};
  Incumbency incumbency_{parts_.loop, settings_.node};
  Vacancies vacancies_{parts_.loop, parts_.host, settings_};
  RefusalLog refusals_{parts_.loop};
  SeedConflict conflict_;
  std::set<NodeId> empty_peers_;  // peers whose cluster had no data when they last connected
  std::set<NodeId> met_;          // non-members whose gossip is accepted
  MemberRemoval removal_{settings_.node, [this](const NodeId& node) { met_.erase(node); }};
  // The last non-member that was turned away. Its address is kept in order to send it the response.
  std::pair<NodeId, cluster::NodeAddress> refused_;
  // A non-member that is introduced again once the outgoing connection to it is up.
  NodeId to_reach_{};
  std::unique_ptr<cluster::Gossip> gossip_;
  uint64_t restarts_ = 0;  // how often gossip_ was created
  OwnAddress address_;
  bool started_ = false, was_alone_ = true, leaving_ = false, leave_requested_ = false;
  bool yet_to_join_ = false, list_changed_ = false, liveness_changed_ = false;
  // Whether this node was removed from its cluster. It must not serve its data then, because its
  // clients expect the cluster.
  bool expelled_ = false;
  std::unique_ptr<runtime::Timer> drain_, join_timeout_;
  MoveWait move_{parts_.loop, [this] { advance_move(); }};
  // These tasks run once a view of the current member list has been published.
  std::vector<runtime::Task> when_published_;
  std::shared_ptr<const cluster::ClusterView> view_;
  uint64_t transferred_ring_ = 0;
  std::set<unsigned> transferred_;  // the shards that are done under transferred_ring_
  std::vector<Liveness> own_;       // this node's liveness, per shard
};

// ---- starting

PeerHello ClusterControlImpl::hello() {
  PeerHello hello = hello_of(settings_, own().address);
  if (key_is_fixed()) hello.cluster_key_digest = proof().key_digest();
  return hello;
}

runtime::Status ClusterControlImpl::open() {
  auto loaded = file_.load();
  if (!loaded) return std::unexpected(loaded.error());
  const Member* const own = *loaded ? (*loaded)->find(settings_.node) : nullptr;
  const bool removed = own != nullptr && !own->belongs();
  if (removed) replace_cluster_key();
  expelled_ = removed && !settings_.seeds.empty();
  MemberList list = list_at_start(settings_, std::move(*loaded));
  if (auto saved = expelled_ ? runtime::Status() : file_.save_now(list); !saved) return saved;
  own_.assign(settings_.shards, list.size() > 1 ? Liveness::returning : Liveness::alive);
  make_gossip(std::move(list));
  view_ = cluster::ClusterView::make({members(), settings_.node, liveness()}, nullptr);
  return {};
}

void ClusterControlImpl::make_gossip(MemberList list) {
  const uint64_t incarnation = settings_.incarnation << kIncarnationShift | restarts_++
                                                                                << kRestartShift;
  was_alone_ = list.size() == 1;
  gossip_.reset();
  gossip_ = cluster::Gossip::make({parts_.loop, parts_.random, *this, *this}, settings_.gossip,
                                  std::move(list), settings_.node, incarnation, own_liveness());
}

void ClusterControlImpl::start() {
  started_ = true;
  leave_requested_ = own().status > MemberStatus::normal && !own().returns;
  if (!was_alone_) warn_of_differences(settings_, members());
  list_changed_ = true;
  for (const ClusterSeed& seed : settings_.seeds) {
    meetings_.attempt(meetings_.add(Meetings::Kind::seed, seed));
  }
  yet_to_join_ = expelled_ || !holds_data();
  end_turn();
  gossip_->start();
  agree_on_key();
  wait_to_move();
  advance_move();
}

// ---- the cluster key

// Announces the key as fixed once this node has data, so that nodes that meet it learn the key.
void ClusterControlImpl::fix_key() {
  if (!has_fixed_key(members()) && holds_data())
    gossip_->announce(fixed_key_setting(key_, settings_.node));
}

// Adopts the cluster's key. If all members are empty, the one with the lowest id chooses it.
void ClusterControlImpl::agree_on_key() {
  if (members().size() > 1) fix_key();
  const cluster::Setting* const setting = members().setting(kClusterKeySetting);
  if (setting == nullptr) {
    if (members().size() > 1 && has_lowest_id(members(), settings_.node)) {
      gossip_->announce(cluster_key_setting(key_, settings_.node));
    }
    return;
  }
  const auto key = cluster_key_of(*setting);
  if (!key || *key == key_) return;
  if (!parts_.host.adopt_cluster_key(*key, false))
    return abandon_cluster("it holds data of another cluster");
  key_ = *key;
}

// ---- meeting

void ClusterControlImpl::introduce(const NodeId& node) {
  met_.insert(node);
  fix_key();
  links_.send(node, kMeetMessage, {});
  gossip_->exchange_with(node);
}

// Decides whether to merge the list of a non-member. If the merged cluster would have more than N
// members, one side must first become `joining`, and then joins in stages.
bool ClusterControlImpl::admits(const NodeId& stranger, std::span<const Member> theirs) {
  const auto record = std::ranges::find(theirs, stranger, &Member::id);
  if (record == theirs.end()) return false;  // a valid list contains its sender
  // A lone node with data first verifies that it can reach the other node. An unreachable member
  // would leave it without a quorum.
  if (members().size() == 1 && holds_data() && !links_.up(stranger)) {
    refused_ = {to_reach_ = stranger, record->address};
    links_.send(stranger, kMeetMessage, {});
    return false;
  }
  const OwnerDiff owners = compare_owners(members(), theirs);
  const auto& [only_theirs, only_ours, here] = owners;
  // If no member here owns slots, this node is already `joining` and now learns of the cluster.
  if (here == 0 || only_theirs.empty() ||
      here + only_theirs.size() <= quorum_of(members()).replicas)
    return true;
  const Joiner joiner =
      who_joins(owners, settings_.node, stranger, key_is_fixed(), !empty_peers_.contains(stranger));
  if (joiner == Joiner::none) {
    refuse(stranger, theirs,
           "both are clusters, and would have more members than there are copies of a key: only "
           "single nodes can join then");
    return false;
  }
  if (joiner == Joiner::they) {
    refused_ = {stranger, record->address};
    links_.send(stranger, kJoinFirst, encode_nodes(only_theirs));
    return false;
  }
  const auto joining = make_joining(only_ours);
  if (!joining) refuse(stranger, theirs, joining.error().message);
  return joining && joiner == Joiner::this_node;  // otherwise they have to meet again
}

// Makes these members of this node's cluster `joining`, because they are to join another cluster
// that already has enough members. Fails if this node is one of them and has data.
runtime::Status ClusterControlImpl::make_joining(std::span<const NodeId> nodes) {
  const bool includes_self = own().status != MemberStatus::joining &&
                             std::ranges::find(nodes, settings_.node) != nodes.end();
  if (includes_self && holds_data()) {
    return runtime::fail(
        "a node that holds data cannot join a cluster that has as many members as there are copies "
        "of a key");
  }
  for (const NodeId& node : nodes) {
    if (node != settings_.node && belongs(node)) {
      links_.send(node, kJoinFirst, encode_nodes({{node}}));
    }
  }
  if (includes_self) gossip_->announce(joining_record(own()));
  return {};
}

void ClusterControlImpl::refuse(const NodeId& stranger, std::span<const Member> theirs,
                                const std::string& reason) {
  refusals_.cannot_join(stranger, name_of(stranger), reason);
  met_.erase(stranger);
  const auto record = std::ranges::find(theirs, stranger, &Member::id);
  if (record == theirs.end()) return;
  refused_ = {stranger, record->address};
  links_.send(stranger, kRefusal, reason);
  meetings_.refused(stranger, reason);
}

void ClusterControlImpl::accept(std::unique_ptr<runtime::Stream> stream) {
  parts_.host.check_for_data([this, stream = std::move(stream)]() mutable {
    update_link_credentials();
    links_.accept(std::move(stream));
  });
}

runtime::Status ClusterControlImpl::judge(const PeerHello& peer) {
  fix_key();
  return check_compatible(peer, hello());
}

void ClusterControlImpl::on_proved(const PeerHello& peer, const std::string& local_address) {
  empty_peers_.erase(peer.node);
  if (peer.cluster_key_digest == 0) empty_peers_.insert(peer.node);
  if (peer.cluster_key_digest != 0 && members().size() == 1 && !holds_data()) expect_data();
  update_peer_credentials();
  if (!settings_.address.ip.empty()) return;
  if (const auto changed = address_.learn(own(), local_address)) gossip_->announce(*changed);
}

// An empty node that is about to join nodes with data must not coordinate slots before it has
// caught up, so it becomes `returning` until its shards report otherwise. If it is still alone
// after a timeout, it becomes `alive` again.
void ClusterControlImpl::expect_data() {
  constexpr uint64_t kJoinTimeoutUs = 3'000'000;
  const auto replace = [this](Liveness from, Liveness to) {
    std::ranges::replace(own_, from, to);
    gossip_->set_own_liveness(own_liveness());
  };
  replace(Liveness::alive, Liveness::returning);
  join_timeout_ = parts_.loop.start_timer(kJoinTimeoutUs, 0, [this, replace] {
    if (members().size() == 1) replace(Liveness::returning, Liveness::alive);
  });
}

void ClusterControlImpl::join() {
  for (const auto& setting : lasting_settings(members(), settings_.node)) {
    gossip_->announce(setting);
  }
  auto changed = record_among_others(members(), settings_.node);
  if (changed) gossip_->announce(*std::move(changed));
}

// ---- joining in stages

void ClusterControlImpl::advance_move() {
  if (members().size() == 1) leave_requested_ = false;  // the others have left first
  if (leaving_ || members().size() == 1) return;
  const bool moves = own().returns || (move_.is_over() && may_move(members(), liveness()));
  Leaves leaves = moves ? Leaves::to_return : Leaves::no;
  if (leave_requested_) leaves = Leaves::for_good;
  auto changed = joining_step(members(), settings_.node, leaves);
  // A seed that is no member may belong to the cluster that all members are waiting to join.
  const bool knows_seeds = !meetings_.has_unmet_seed() ||
                           (!settings_.is_persistent && vacancies_.has_most_seeds(*gossip_));
  if (!changed && move_.is_over() && knows_seeds) {
    changed = founding_record(members(), settings_.node, liveness());
  }
  if (changed) gossip_->announce(*std::move(changed));
}

void ClusterControlImpl::transferred(unsigned shard, uint64_t ring_digest) {
  if (ring_digest != transferred_ring_) transferred_.clear();
  transferred_ring_ = ring_digest;
  transferred_.insert(shard);
  if (view_->ring_digest() != ring_digest || transferred_.size() < settings_.shards || leaving_)
    return;
  auto changed = next_stage(stages_coordinated_by(members(), settings_.node));
  if (!changed) return;
  transferred_.clear();
  if (changed->returns && !changed->belongs()) changed = rejoining_record(settings_, own());
  spdlog::info("Node {} is {} now", name_of(changed->id), member_status_text(changed->status));
  gossip_->announce(*std::move(changed));
}

// ---- leaving

runtime::Status ClusterControlImpl::leave() {
  if (members().size() == 1) return runtime::fail("This node is in no cluster");
  leave_requested_ = true;
  advance_move();
  return {};
}

void ClusterControlImpl::removed() {
  if (std::exchange(leaving_, true)) return;
  expelled_ = true;
  if (!settings_.is_persistent) {
    spdlog::warn("This node was removed from its cluster, and drops its data");
    return parts_.loop.post([this] { parts_.host.start_over(); });
  }
  spdlog::warn(
      "This node was removed from its cluster: it serves no clients until its directory is "
      "emptied, or "
      "it is started without cluster-seeds");
  replace_cluster_key();
  parts_.loop.post([this] { become_lone_node(); });
}

void ClusterControlImpl::abandon_cluster(const std::string& reason) {
  if (std::exchange(leaving_, true)) return;
  spdlog::error("This node leaves its cluster: {}", reason);
  Member changed = own();
  ++changed.version;
  changed.status = MemberStatus::left;
  gossip_->announce(changed);
  drain_ = parts_.loop.start_timer(kDrainUs, 0,
                                   [this] { parts_.loop.post([this] { become_lone_node(); }); });
}

void ClusterControlImpl::become_lone_node() {
  const MemberList before = members();
  MemberList alone = list_alone(settings_, &before);
  // Keep the users, because clients are still logged in as them.
  copy_texts(before, alone, cluster::TextKind::user);
  make_gossip(std::move(alone));
  met_.clear();
  for (const auto& [id, member] : before.members()) links_.drop(id, "this node is alone now");
  leaving_ = leave_requested_ = false;
  yet_to_join_ = expelled_;
  list_changed_ = true;
  gossip_->start();
}

// ---- links

std::optional<cluster::NodeAddress> ClusterControlImpl::address_of(const NodeId& node) {
  const Member* const member = members().find(node);
  const cluster::NodeAddress& address = member == nullptr ? refused_.second : member->address;
  if ((member == nullptr && refused_.first != node) || address.ip.empty()) return std::nullopt;
  return address;
}

void ClusterControlImpl::on_message(const NodeId& from, uint8_t type, std::string_view body) {
  if (type == kGossipMessage && belongs(from)) return gossip_->receive(from, body);
  if (belongs(from) && clocks_.receive(from, type, body)) return;
  // The message may make this node join, which only an empty node can do.
  parts_.host.check_for_data(
      [this, from, type, body = std::string(body)] { handle_message(from, type, body); });
}

void ClusterControlImpl::handle_message(const NodeId& from, uint8_t type, std::string_view body) {
  if (type == kMeetMessage) {
    met_.insert(from);
  } else if (type == kRefusal) {
    met_.erase(from);
    meetings_.refused(from, std::string(body.substr(0, kRefusalBytesMax)));
  } else if (type == kJoinFirst && (met_.contains(from) || belongs(from))) {
    const bool before = own().status == MemberStatus::joining;
    const auto joining = make_joining(decode_nodes(body));
    const bool now = !before && own().status == MemberStatus::joining;
    if (now) gossip_->exchange_with(from);
    if (joining || belongs(from)) return;
    met_.erase(from);
    meetings_.refused(from, joining.error().message);
    links_.send(from, kRefusal, joining.error().message);
  } else if (type == kGossipMessage && (met_.contains(from) || members().find(from) != nullptr)) {
    gossip_->receive(from, body);
  }
}

// ---- changes

void ClusterControlImpl::change_settings(const redis::SettingsChange& change,
                                         redis::SettingsChanged done) {
  if (yet_to_join_) return done(runtime::fail("This node has yet to join its cluster"));
  file_.when_idle([this, change, done = std::move(done)]() mutable {
    MemberList changed = members();
    std::vector<cluster::Setting> settings = change(changed);
    for (const auto& setting : settings) changed.merge(setting);
    // Save first and fail on an error rather than retry: the caller may be blocking all clients,
    // which must not last for as long as the disk is full.
    file_.save(std::move(changed), [this, settings = std::move(settings),
                                    done = std::move(done)](runtime::Status saved) mutable {
      if (!saved) return done(std::move(saved));
      for (const auto& setting : settings) gossip_->announce(setting);
      when_published_.emplace_back([done = std::move(done)]() mutable { done({}); });
    });
  });
}

void ClusterControlImpl::members_changed() {
  list_changed_ = true;
  meetings_.members_changed();
  move_.follow(members(), wants_to_move());
  if (leave_requested_ && !belongs(settings_.node) && !std::exchange(leaving_, true)) {
    drain_ = parts_.loop.start_timer(kDrainUs, 0, [this] { parts_.host.left(); });
  }
  if (!started_ || leaving_ || !belongs(settings_.node)) return;
  expelled_ = expelled_ && members().size() == 1;
  if (std::exchange(was_alone_, members().size() == 1) && !was_alone_) join();
  agree_on_key();
  update_peer_credentials();
  advance_move();
}

void ClusterControlImpl::liveness_changed(const NodeId& member, Liveness liveness) {
  liveness_changed_ = true;
  wait_to_move();
  incumbency_.on_liveness(*gossip_, member, liveness);
  if (belongs(member)) spdlog::info("Node {} is {}", name_of(member), liveness_text(liveness));
  if (liveness == Liveness::suspected) links_.renew(member);
  // Do not wait for TCP's timeout, which is longer.
  if (liveness == Liveness::dead) links_.drop(member, "it is dead");
}

// Whether an empty node may begin to serve clients. Their first write fixes its cluster key.
bool ClusterControlImpl::may_serve() const {
  const bool joined = members().size() > 1;
  const bool agreed = !joined || members().setting(kClusterKeySetting) != nullptr;
  using Joined = Meetings::Joined;
  const Joined others = has_fixed_key(members()) ? Joined::nodes_with_data : Joined::empty_nodes;
  const bool needs_seeds = settings_.has_region_links || !settings_.is_persistent;
  if (!joined && needs_seeds && meetings_.has_unmet_seed()) return false;
  if (!settings_.is_persistent && meetings_.has_unmet_seed() &&
      !vacancies_.has_most_seeds(*gossip_)) {
    return false;
  }
  return agreed && (joined || !expelled_) &&
         !meetings_.may_lead_to_a_cluster(joined ? others : Joined::none);
}

void ClusterControlImpl::watch_seeds() {
  if (!started_ || yet_to_join_ || leaving_ || settings_.seeds.empty()) return;
  const SeedConflict::Situation now{members(), meetings_.seed_states(),  settings_.node,
                                    key_,      view_->healthy_members(), !key_is_fixed()};
  for (const auto& mark : SeedConflict::new_marks(now)) gossip_->announce(mark);
  if (conflict_.update(now)) list_changed_ = true;
}

void ClusterControlImpl::end_turn() {
  if (yet_to_join_ && may_serve()) {
    yet_to_join_ = false;
    list_changed_ = true;
  }
  watch_seeds();
  if (!settings_.is_persistent && started_ && !leaving_ && belongs(settings_.node)) {
    if (const auto failed = vacancies_.check(*gossip_)) removal_.vacate(*gossip_, *failed);
  }
  if (started_ && clocks_.update(*gossip_, list_changed_ || liveness_changed_)) {
    list_changed_ = true;
    gossip_->set_own_liveness(own_liveness());
  }
  // A removed node publishes no new list until become_lone_node() has run, which happens shortly.
  const bool removed = !belongs(settings_.node);
  // The file must keep the record of a removal, so that the next incarnation knows of it.
  const bool should_save = started_ && (removed || members().size() > 1 || !expelled_);
  if (started_ && list_changed_ && !removed) {
    // Save synchronously. If the node were killed now, it would restart without knowing its cluster
    // and serve alone.
    if (should_save && (view_->alone())) file_.keep(members(), true);
    list_changed_ = liveness_changed_ = false;
    update_link_credentials();
    view_ = cluster::ClusterView::make(
        {members(), settings_.node, liveness(), yet_to_join_, conflict_.active(), clocks_.check()},
        view_.get());
    parts_.host.view_changed(view_);
  } else if (started_ && std::exchange(liveness_changed_, false)) {
    view_ = cluster::ClusterView::make(liveness(), *view_);
    parts_.host.view_changed(view_);
  }
  if (started_ && !leaving_) incumbency_.check(*gossip_, *view_);
  // Gossip sends changes at once. They must be in effect here by then, but need not be on disk yet.
  if (should_save) file_.keep(members());
  if (!list_changed_) {
    for (runtime::Task& task : std::exchange(when_published_, {})) task();
  }
  links_.flush();
}

}  // namespace

runtime::Result<std::unique_ptr<ClusterControl>> ClusterControl::make(Parts parts,
                                                                      Settings settings) {
  auto control = std::make_unique<ClusterControlImpl>(parts, std::move(settings));
  if (auto opened = control->open(); !opened) return std::unexpected(opened.error());
  return control;
}

}  // namespace quorate::server
