#include "quorate/membership/cluster_control.h"

#include <algorithm>
#include <cerrno>
#include <set>
#include <utility>

#include "quorate/engine/cluster_mode.h"
#include "quorate/membership/own_record.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/log.h"

#include "membership/clock_watch.h"
#include "membership/departures.h"
#include "membership/gossip_lane.h"
#include "membership/incumbency.h"
#include "membership/introductions.h"
#include "membership/link_stats.h"
#include "membership/meetings.h"
#include "membership/member_file.h"
#include "membership/peer_credentials.h"
#include "membership/reconfiguration.h"
#include "membership/refusal_log.h"
#include "membership/restore_watch.h"
#include "membership/seed_conflict.h"
#include "membership/seed_wait.h"
#include "membership/stall_watch.h"
#include "membership/vacancies.h"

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
constexpr const char* kYetToJoin = "This node has yet to join its cluster";
constexpr unsigned kIncarnationShift = 32, kRestartShift = 16;

class ClusterControlImpl final : public ClusterControl,
                                 private cluster::PeerLinksOwner,
                                 private cluster::GossipTransport,
                                 private cluster::GossipObserver {
 public:
  ClusterControlImpl(Parts parts, Settings settings)
      : parts_(parts),
        settings_(std::move(settings)),
        file_(parts.loop, parts.disk, parts.files, settings_.file),
        promise_file_(parts.loop, parts.disk, parts.files, settings_.promise_file),
        key_(settings_.cluster_key),
        links_({parts.loop, parts.connector, parts.random, *this},
               {.hello = {}, .proof = {}, .retry_max_us = kReconnectMaxUs}),
        meetings_({parts.loop, parts.host, settings_.node, settings_.address,
                   [this]() -> cluster::PeerLinks& {
                     update_link_credentials();
                     return links_;
                   },
                   [this](const NodeId& node) { introductions_.introduce(node); },
                   [this](const NodeId& node) { return has_met(node); }}) {}

  runtime::Status open();

  void start() override;
  void accept(std::unique_ptr<runtime::Stream> stream) override;
  void end_turn() override;
  void transferred(unsigned shard, uint64_t ring_digest) override {
    reconfiguration_.note_transferred(*view_, shard, ring_digest);
  }
  // During recovery no member can be reached. A node that started with all of them suspected would
  // have none to catch up with.
  void doubt(const NodeId& node) override {
    if (started_) gossip_->doubt(node);
  }
  void set_liveness(unsigned shard, Liveness own) override {
    QUORATE_ASSERT(shard < own_.size() && own <= Liveness::impaired);
    own_[shard] = own;
    gossip_->set_own_liveness(own_liveness());
  }
  void elected(uint64_t round) override { incumbency_.on_elected(*gossip_, *view_, round); }
  void step_down() override { set_liveness(0, Liveness::impaired); }
  void send_history(const NodeId& to, std::string_view message) override {
    if (started_) links_.send(to, kHistoryMessage, message);
  }
  const MemberList& members() const override { return gossip_->members(); }
  const std::shared_ptr<const cluster::ClusterView>& view() const override { return view_; }
  void update_peer_credentials() override { credentials_.announce(*gossip_, parts_.random); }
  cluster::PeerProof proof() const override { return credentials_.proof(members(), key_); }

  // redis::ClusterAdmin
  runtime::Status meet(const std::string& host, uint16_t peer_port) override {
    meetings_.attempt(meetings_.add(Meetings::Kind::command, {host, peer_port}));
    return {};
  }
  void forget(const std::vector<std::string>& nodes, bool is_forced,
              redis::SettingsChanged done) override {
    departures_.forget(*view_, nodes, is_forced, std::move(done));
  }
  void change_quorum(const cluster::Quorum& quorum, redis::SettingsChanged done) override {
    if (yet_to_join_) return done(runtime::fail(kYetToJoin));
    reconfiguration_.change_quorum(quorum, std::move(done));
  }
  runtime::Status bootstrap() override;
  void note_password(std::string_view password) override { credentials_.note_password(password); }
  runtime::Status leave() override;
  void change_settings(const redis::SettingsChange& change, redis::SettingsChanged done) override;
  void announce_all(const std::vector<cluster::Setting>& settings) override {
    for (const cluster::Setting& setting : settings) gossip_->announce(setting);
  }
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
  void on_up(const NodeId& node) override {
    refusals_.link_established(node);
    introductions_.on_connected(node);
    if (belongs(node) && !has_met(node)) gossip_->exchange_with(node);
    clocks_.on_connected(node);
    restores_.compare_with(node);
  }
  void on_down(const NodeId& node, const runtime::Error& why) override {
    doubt(node);
    // The shards must present the last watermark if the member returns.
    if (started_ && view_->watermarks() != restores_.watermarks().get()) list_changed_ = true;
    refusals_.link_ended(node, name_of(node), why);
  }
  void on_incompatible(const NodeId* node, const std::string& peer_address,
                       const std::string& reason) override {
    refusals_.note_incompatible(node, peer_address, reason);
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
  bool admits(const NodeId& stranger, std::span<const Member> theirs,
              std::span<const cluster::Setting> their_settings) override {
    return introductions_.admits(stranger, theirs, their_settings);
  }

  PeerHello hello();
  // Sets the hello and the credentials for new peer connections.
  void update_link_credentials() {
    links_.set_hello(hello());
    links_.set_proof(proof());
  }
  const Member& own() const { return *members().find(settings_.node); }
  bool belongs(const NodeId& node) const { return members().belongs(node); }
  // A third member's rumors can bring a node's record before the cluster key under which it has
  // data.
  bool has_met(const NodeId& node) {
    return belongs(node) && (key_is_fixed() || !peers_with_data_.contains(node));
  }
  const cluster::Configuration& configuration() const { return reconfiguration_.current(); }
  std::string name_of(const NodeId& node) const { return name_in(members(), node); }
  Liveness own_liveness() const {
    if (stalls_.is_stalled()) return Liveness::impaired;
    return std::max(std::ranges::max(own_), clocks_.best_liveness());
  }

  void make_gossip(MemberList list);
  bool holds_data() const { return parts_.host.holds_data() || has_data_settings(members()); }
  // Whether this node or another member has data.
  bool cluster_has_data() { return has_fixed_key(members()) || (holds_data() && !is_new_member()); }
  // Whether the cluster key can no longer change. Only a lone, empty node joins another cluster.
  bool key_is_fixed() {
    return cluster_has_data() ||
           (members().size() > 1 && members().setting(cluster::kConfigurationSetting) != nullptr);
  }
  // Whether this node has not served yet, or has just given up its slots. Whatever it stores then
  // is a copy of its members' data, which may have arrived before their key.
  bool is_new_member() const { return (yet_to_join_ && !expelled_) || is_joining_; }
  void fix_key();
  void adopt_key();
  void give_up_slots();
  void expect_data();
  void note_restore(std::function<void()> done);
  void abandon_cluster();
  // Gives this node a new random cluster key. Its data may include keys that the cluster deletes
  // later, so it must not be able to rejoin with that data.
  void replace_cluster_key() {
    (void)parts_.host.adopt_cluster_key(key_ = parts_.random.next(), true);
  }
  void become_lone_node();
  void begin_to_serve();
  void watch_seeds();
  void watch_members();

  Parts parts_;
  const Settings settings_;
  MemberFile file_, promise_file_;
  uint64_t key_;
  cluster::PeerLinks links_;
  Meetings meetings_;
  const std::function<cluster::Gossip&()> present_gossip_ = [this]() -> auto& { return *gossip_; };
  ClockWatch clocks_{parts_.loop, links_, settings_.node};
  StallWatch stalls_{parts_.loop, settings_.disk_waits};
  Incumbency incumbency_{parts_.loop, settings_.node};
  SeedWait seed_wait_{parts_.loop, meetings_, settings_};
  Reconfiguration reconfiguration_{
      {parts_.loop, parts_.random, links_, file_, promise_file_, settings_, key_, present_gossip_,
       [this] { return seed_wait_.may_found(*gossip_); },
       [this](const NodeId& node) { return !vacancies_.awaits_removal(members(), node); }}};
  Departures departures_{{parts_.loop, settings_.node, reconfiguration_, present_gossip_}};
  Vacancies vacancies_{parts_.loop, parts_.host, seed_wait_, configuration(), settings_};
  RestoreWatch restores_{{parts_.loop, links_, promise_file_, settings_,
                          std::bind_front(&ClusterControlImpl::note_restore, this),
                          [this] { list_changed_ = true; }}};
  PeerCredentials credentials_{settings_, parts_.host};
  RefusalLog refusals_{parts_.loop};
  SeedConflict conflict_;
  Introductions introductions_{{settings_.node, links_, meetings_, refusals_, present_gossip_,
                                [this] { fix_key(); }, [this] { give_up_slots(); }}};
  std::unique_ptr<cluster::Gossip> gossip_;
  uint64_t restarts_ = 0;  // how often gossip_ was created
  OwnAddress address_;
  std::set<NodeId> peers_with_data_;  // those that connected while the cluster key was not fixed
  bool started_ = false, was_alone_ = true, leaving_ = false, leave_requested_ = false;
  bool yet_to_join_ = false, list_changed_ = false, liveness_changed_ = false;
  // Whether this node was removed from its cluster. It must not serve its data then, because its
  // clients expect the cluster.
  bool expelled_ = false;
  bool is_joining_ = false;        // It has given up its slots, and has no cluster key yet.
  bool awaited_founding_ = false;  // It has waited in a cluster that was not founded yet.
  // The host has yet to be told that this node has caught up, and how it has become a member.
  enum class Arrival : uint8_t { join, restart, upgrade };
  std::optional<Arrival> arrival_ = Arrival::join;
  std::unique_ptr<runtime::Timer> drain_, join_timeout_;
  // These tasks run once a view of the current member list has been published.
  std::vector<runtime::Task> when_published_;
  std::shared_ptr<const cluster::ClusterView> view_;
  std::vector<Liveness> own_;  // this node's liveness, per shard
};

// ---- starting

PeerHello ClusterControlImpl::hello() {
  PeerHello hello = hello_of(settings_, own().address);
  if (key_is_fixed())
    hello.cluster_key_digest = credentials_.proof_of_cluster_key(members(), key_).key_digest();
  return hello;
}

runtime::Status ClusterControlImpl::open() {
  auto loaded = file_.load();
  if (!loaded) return std::unexpected(loaded.error());
  if (const auto promises = promise_file_.load(); !promises)
    return std::unexpected(promises.error());
  restores_.open();
  const Member* const own = *loaded ? (*loaded)->find(settings_.node) : nullptr;
  const bool removed = own != nullptr && !own->belongs();
  if (removed) replace_cluster_key();
  expelled_ = removed && !settings_.seeds.empty();
  if (own != nullptr && !removed && (*loaded)->size() > 1) {
    arrival_ = has_password_keys(**loaded, settings_.node) ? Arrival::restart : Arrival::upgrade;
  }
  MemberList list = list_at_start(settings_, std::move(*loaded));
  // On a full disk the node starts all the same, and the save is retried in the background.
  auto saved = expelled_ ? runtime::Status() : file_.save_now(list);
  if (!saved && saved.error().errno_value != ENOSPC && saved.error().errno_value != EDQUOT)
    return saved;
  own_.assign(settings_.shards, list.size() > 1 ? Liveness::returning : Liveness::alive);
  make_gossip(std::move(list));
  view_ = cluster::ClusterView::make(
      {members(), settings_.node, vacancies_.usable_liveness(*gossip_)}, nullptr);
  return {};
}

void ClusterControlImpl::make_gossip(MemberList list) {
  const uint64_t incarnation = settings_.incarnation << kIncarnationShift | restarts_++
                                                                                << kRestartShift;
  was_alone_ = list.size() == 1;
  restores_.follow(list);
  gossip_.reset();
  gossip_ = cluster::Gossip::make({parts_.loop, parts_.random, *this, *this}, settings_.gossip,
                                  std::move(list), settings_.node, incarnation, own_liveness());
  reconfiguration_.reset();
}

void ClusterControlImpl::start() {
  QUORATE_ASSERT(!started_ && gossip_ != nullptr);
  started_ = true;
  leave_requested_ = own().wants_to_leave();
  if (!was_alone_) warn_of_differences(settings_, members());
  list_changed_ = true;
  for (const ClusterSeed& seed : settings_.seeds) {
    meetings_.attempt(meetings_.add(Meetings::Kind::seed, seed));
  }
  yet_to_join_ = expelled_ || !holds_data();
  const bool must_meet_seeds =
      was_alone_ && !settings_.seeds.empty() && !configuration().is_chosen();
  if (yet_to_join_ && !expelled_ && must_meet_seeds) give_up_slots();
  if (!yet_to_join_) begin_to_serve();
  end_turn();
  gossip_->start();
  members_changed();
}

// ---- the cluster key

// Announces the key once this node has data, so that nodes that meet it adopt the key. The last
// member of a cluster has tombstones, and its clients may still expect a Redis Cluster.
void ClusterControlImpl::fix_key() {
  if (members().members().size() == 1 && cluster_has_data())
    gossip_->announce(redis::standalone_mark());
  if (!has_fixed_key(members()) && cluster_has_data())
    gossip_->announce(fixed_key_setting(key_, settings_.node));
}

void ClusterControlImpl::adopt_key() {
  if (const std::optional<uint64_t> key = cluster_key_of(members())) {
    if (*key != key_ && !parts_.host.adopt_cluster_key(*key, is_new_member()))
      return abandon_cluster();
    key_ = *key;
    is_joining_ = false;
  }
  if (members().size() > 1) fix_key();
}

// ---- meeting

void ClusterControlImpl::accept(std::unique_ptr<runtime::Stream> stream) {
  parts_.host.check_for_data([this, stream = std::move(stream)]() mutable {
    update_link_credentials();
    links_.accept(std::move(stream));
  });
}

runtime::Status ClusterControlImpl::judge(const PeerHello& peer) {
  fix_key();
  const bool is_last_release = peer.databases == 0;
  if (is_last_release && members().find(peer.node) == nullptr)
    return runtime::fail(kUpgradeUnfinished);
  // An empty node would join this one, and the two would serve beside the cluster.
  if (expelled_ && peer.cluster_key_digest == 0 && (holds_data() || !settings_.seeds.empty()))
    return runtime::fail("this node was removed from its cluster, and no node may join it");
  return check_compatible(peer, hello(), credentials_.proof_of_cluster_key(members(), key_));
}

void ClusterControlImpl::on_proved(const PeerHello& peer, const std::string& local_address) {
  if (peer.cluster_key_digest != 0 && !key_is_fixed()) {
    peers_with_data_.insert(peer.node);
    if (members().size() == 1) expect_data();
  }
  update_peer_credentials();
  if (!settings_.address.ip.empty()) return;
  if (const auto changed = address_.learn(own(), local_address)) gossip_->announce(*changed);
}

// An empty node that is about to join nodes with data must not lead slots before it has caught up,
// so it becomes `returning` until its shards report otherwise. If it is still alone after a
// timeout, it becomes `alive` again.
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

void ClusterControlImpl::give_up_slots() {
  QUORATE_ASSERT(members().size() == 1);
  make_gossip(list_to_join(members(), settings_.node));
  is_joining_ = list_changed_ = true;
}

void ClusterControlImpl::note_restore(std::function<void()> done) {
  parts_.host.note_restore([this, done = std::move(done)] {
    reconfiguration_.paxos().set_may_have_forgotten(true, [done](bool is_saved) {
      if (is_saved) done();
    });
  });
}

// ---- joining

runtime::Status ClusterControlImpl::bootstrap() {
  if (!yet_to_join_ && !configuration().active.members.empty())
    return runtime::fail("This node waits for no seeds");
  if (expelled_) return runtime::fail("This node was removed from its cluster, and has its data");
  spdlog::warn("DYN.BOOTSTRAP: this node no longer waits for the seeds that it has not met");
  seed_wait_.waive_unmet_seeds();
  return {};
}

// ---- leaving

runtime::Status ClusterControlImpl::leave() {
  if (members().size() == 1) return runtime::fail("This node is in no cluster");
  if (!configuration().is_chosen())
    return runtime::fail(yet_to_join_ ? kYetToJoin : kUpgradeUnfinished);
  if (!std::exchange(leave_requested_, true)) departures_.leave();
  file_.keep(members(), true);  // A node that restarted without this record would stay.
  return {};
}

void ClusterControlImpl::removed() {
  if (leave_requested_ && !was_removed(own())) return;
  if (std::exchange(leaving_, true)) return;
  expelled_ = true;
  if (!settings_.is_persistent) {
    spdlog::warn("This node was removed from its cluster, and drops its data");
    return parts_.loop.post([this] { parts_.host.start_over(); });
  }
  spdlog::warn(
      "This node was removed from its cluster: it serves no clients until its directory is "
      "emptied, or it is started without cluster-seeds");
  replace_cluster_key();
  parts_.loop.post([this] { become_lone_node(); });
}

void ClusterControlImpl::abandon_cluster() {
  if (std::exchange(leaving_, true)) return;
  spdlog::error("This node leaves its cluster: it holds data of another cluster");
  expelled_ = !settings_.seeds.empty();
  gossip_->announce(left_record(own(), own().version + 1));
  drain_ = parts_.loop.start_timer(kDrainUs, 0,
                                   [this] { parts_.loop.post([this] { become_lone_node(); }); });
}

void ClusterControlImpl::become_lone_node() {
  QUORATE_ASSERT(leaving_);
  const MemberList before = members();
  MemberList alone = list_alone(settings_, &before);
  // Keep the users, because clients are still logged in as them.
  copy_texts(before, alone, cluster::TextKind::user);
  make_gossip(std::move(alone));
  introductions_.forget_all(before);
  leaving_ = leave_requested_ = false;
  yet_to_join_ = expelled_;
  list_changed_ = true;
  gossip_->start();
}

// ---- links

std::optional<cluster::NodeAddress> ClusterControlImpl::address_of(const NodeId& node) {
  const Member* const member = members().find(node);
  auto address = member == nullptr ? introductions_.address_of(node) : member->address;
  if (address && address->ip.empty()) return std::nullopt;
  return address;
}

void ClusterControlImpl::on_message(const NodeId& from, uint8_t type, std::string_view body) {
  if (type == kGossipMessage && belongs(from)) return gossip_->receive(from, body);
  if (type == kHistoryMessage && belongs(from)) return parts_.host.history_received(from, body);
  if (belongs(from) &&
      (reconfiguration_.receive(from, type, body) || restores_.receive(from, type, body)))
    return;
  if (belongs(from) && clocks_.receive(from, type, body)) {
    // A node compares its clock only with those of its members.
    return introductions_.note_mutual(from);
  }
  // The message may make this node join, which only an empty node can do.
  parts_.host.check_for_data(
      [this, from, type, body = std::string(body)] { introductions_.receive(from, type, body); });
}

// ---- changes

void ClusterControlImpl::change_settings(const redis::SettingsChange& change,
                                         redis::SettingsChanged done) {
  if (yet_to_join_) return done(runtime::fail(kYetToJoin));
  file_.when_idle([this, change, done = std::move(done)]() mutable {
    MemberList changed = members();
    std::vector<cluster::Setting> settings = change(changed);
    for (const auto& setting : settings) changed.merge(setting);
    // Save first and fail on an error rather than retry: the caller may be blocking all clients,
    // which must not last for as long as the disk is full.
    file_.save(std::move(changed), [this, settings = std::move(settings),
                                    done = std::move(done)](runtime::Status saved) mutable {
      if (!saved) return done(std::move(saved));
      announce_all(settings);
      when_published_.emplace_back([done = std::move(done)]() mutable { done({}); });
    });
  });
}

void ClusterControlImpl::members_changed() {
  list_changed_ = true;
  meetings_.members_changed();
  restores_.follow(members());
  if (leave_requested_ && !belongs(settings_.node) && !std::exchange(leaving_, true)) {
    drain_ = parts_.loop.start_timer(kDrainUs, 0, [this] { parts_.host.left(); });
  }
  if (!started_ || leaving_ || !belongs(settings_.node)) return;
  expelled_ = expelled_ && members().size() == 1;
  if (std::exchange(was_alone_, members().size() == 1) && !was_alone_)
    announce_all(lasting_settings(members(), settings_.node));
  adopt_key();
  update_peer_credentials();
  if (leaving_) return;
  Member record = configured_record(settings_, members());
  if (was_alone_ && std::exchange(leave_requested_, false)) {  // The others have left first.
    record.status = MemberStatus::normal;
    ++record.version;
  }
  gossip_->announce(record);
}

void ClusterControlImpl::liveness_changed(const NodeId& member, Liveness liveness) {
  liveness_changed_ = true;
  incumbency_.on_liveness(*gossip_, member, liveness);
  if (belongs(member)) spdlog::info("Node {} is {}", name_of(member), liveness_text(liveness));
  if (liveness == Liveness::suspected) links_.renew(member);
  // Do not wait for TCP's timeout, which is longer.
  if (liveness == Liveness::dead) links_.drop(member, "it is dead");
}

void ClusterControlImpl::begin_to_serve() {
  QUORATE_ASSERT(started_);
  const bool is_founder = awaited_founding_ && configuration().active.has(settings_.node);
  const bool is_new = !cluster_has_data() && (is_founder || members().size() == 1);
  yet_to_join_ = false;
  list_changed_ = true;
  announce_all(parts_.host.settings_on_serving(members(), is_new));
}

void ClusterControlImpl::watch_seeds() {
  if (!started_ || yet_to_join_ || leaving_ || settings_.seeds.empty()) return;
  const SeedConflict::Situation now{
      members(), meetings_.seed_states(),  settings_.node,
      key_,      view_->healthy_members(), reconfiguration_.has_founded() && !cluster_has_data()};
  announce_all(SeedConflict::new_marks(now));
  if (!conflict_.update(now)) return;
  list_changed_ = true;
  // A cache needs no operator to end the conflict: it yields to the cluster at its seeds.
  if (conflict_.active() && !settings_.is_persistent) parts_.host.start_over();
}

void ClusterControlImpl::watch_members() {
  QUORATE_ASSERT(started_ && !leaving_);
  announce_all(seed_wait_.missing_marks(members()));
  if (yet_to_join_ && (members().size() > 1 || !expelled_)) {
    awaited_founding_ = awaited_founding_ || configuration().active.members.empty();
    if (seed_wait_.may_serve(*gossip_, configuration())) begin_to_serve();
  }
  if (arrival_ && !yet_to_join_ && members().size() > 1 && own_liveness() == Liveness::alive) {
    const bool may_override =
        arrival_ == Arrival::restart || (arrival_ == Arrival::join && !settings_.seeds.empty());
    arrival_.reset();
    announce_all(parts_.host.settings_on_catching_up(members(), may_override));
  }
  const bool was_cut_off = vacancies_.is_cut_off();
  // A removal depends on the ring, which the view does not have yet after a change.
  if (!list_changed_) {
    const std::vector<NodeId> lost = vacancies_.check(*gossip_, *view_);
    if (!lost.empty())
      departures_.remove(lost, cluster::Departure::Cause::given_up, !settings_.is_persistent, {});
  }
  if (vacancies_.is_cut_off() != was_cut_off) liveness_changed_ = true;
}

void ClusterControlImpl::end_turn() {
  if (started_ && !leaving_ && belongs(settings_.node)) {
    // The list of a lone node is saved at once. If the node were killed now, it would restart
    // without knowing its cluster and serve alone.
    if (list_changed_ && view_->alone() && (members().size() > 1 || !expelled_))
      file_.keep(members(), true);
    if (reconfiguration_.follow_member_list()) list_changed_ = true;
    for (const NodeId& node : departures_.bury()) {
      introductions_.forget(node);
      if (node == settings_.node) removed();
    }
  }
  if (started_ && !leaving_ && belongs(settings_.node)) watch_members();
  watch_seeds();
  cluster::MembershipNotes notes{.seeds = settings_.seeds.size()};
  if (yet_to_join_ && !expelled_) notes.awaited_seeds = seed_wait_.awaited_seeds();
  refusals_.add_to(notes);
  notes.refutations = gossip_->statistics().refutations;
  if (started_ && stalls_.update(*view_)) gossip_->set_own_liveness(own_liveness());
  notes.has_stalled_disk = stalls_.is_stalled() && std::ranges::max(own_) == Liveness::alive;
  if (started_ && notes != view_->notes()) list_changed_ = true;
  if (started_ && clocks_.update(*gossip_, list_changed_ || liveness_changed_)) {
    list_changed_ = true;
    gossip_->set_own_liveness(own_liveness());
  }
  // A removed node publishes no new list until become_lone_node() has run, which happens shortly.
  const bool removed = !belongs(settings_.node);
  // The file must keep the record of a removal, so that the next incarnation knows of it.
  const bool should_save = started_ && (removed || members().size() > 1 || !expelled_);
  if (started_ && list_changed_ && !removed) {
    list_changed_ = liveness_changed_ = false;
    update_link_credentials();
    restores_.keep_raising(members());
    view_ =
        cluster::ClusterView::make({members(), settings_.node, vacancies_.usable_liveness(*gossip_),
                                    yet_to_join_, conflict_.active(), clocks_.check(),
                                    std::move(notes), &configuration(), restores_.watermarks()},
                                   view_.get());
    parts_.host.view_changed(view_);
  } else if (started_ && std::exchange(liveness_changed_, false)) {
    view_ = cluster::ClusterView::make(vacancies_.usable_liveness(*gossip_), *view_);
    parts_.host.view_changed(view_);
  }
  if (started_ && !leaving_ && !removed) reconfiguration_.update(*view_);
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
