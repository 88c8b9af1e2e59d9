#include "quorate/dispatch/listeners/tracking_feed.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "quorate/dispatch/listeners/tracking.h"
#include "quorate/engine/remote_keys.h"
#include "quorate/engine/shard_env.h"
#include "quorate/object/codec.h"
#include "quorate/runtime/join.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kRenewalUs = 1'000'000;
// A subscription expires if it is not renewed for this long.
constexpr uint64_t kSubscriptionUs = 5'000'000;
constexpr uint64_t kFeedTimeoutUs = 1'000'000;
// The maximum size of the key names in one message. Beyond it, the message invalidates all keys.
constexpr size_t kNamesBytesMax = size_t{256} << 10;

// Returns the IDs of the members that do not respond.
std::string silent_members(const cluster::ClusterView& view) {
  std::string ids;
  for (const auto& node : view.members()) {
    if (!node.responds()) ids.append(node.id.begin(), node.id.end());
  }
  return ids;
}

// Whether this node believes a member dead that still responds to another node. `silent` is the
// silent_members() of that other node.
bool is_death_disputed(const cluster::ClusterView& view, std::string_view silent) {
  return std::ranges::any_of(view.members(), [silent](const auto& node) {
    return node.liveness == cluster::Liveness::dead &&
           !silent.contains(std::string(node.id.begin(), node.id.end()));
  });
}

}  // namespace

struct TrackingFeed::Invalidation {
  static constexpr auto kService = cluster::PeerService::tracking;
  using Response = wire::Nothing;
  enum class Kind : uint8_t { changed = 0, all_changed = 1, read = 3 };

  Kind kind = Kind::changed;
  uint64_t origin = 0;
  std::vector<std::string_view> names = {};

  static Invalidation of(const ChangedKeys& keys, const std::vector<std::string_view>& names) {
    size_t bytes = 0;
    for (const std::string_view name : names) bytes += name.size();
    if (keys.all || bytes > kNamesBytesMax) return {Kind::all_changed, keys.origin};
    return {keys.were_read ? Kind::read : Kind::changed, keys.origin, names};
  }
  ChangedKeys keys() const {
    return {{names.begin(), names.end()}, kind == Kind::all_changed, origin, kind == Kind::read};
  }
  void fields(this auto& self, auto& io) {
    io(self.kind, wire::fixed(self.origin), wire::rest(self.names));
    io.require(self.kind <= Kind::all_changed || self.kind == Kind::read);
  }
};

struct TrackingFeed::Subscription {
  static constexpr auto kService = cluster::PeerService::tracking;
  struct Response {
    uint64_t number = 0;
    std::string silent_members;
    void fields(this auto& self, auto& io) {
      io(wire::fixed(self.number), wire::rest(self.silent_members));
    }
  };

  object::SlotSet slots;

  void fields(this auto& self, auto& io) { io(wire::tag(uint8_t{2}), self.slots); }
};

// ---- local subscribers

void TrackingFeed::add_shard(unsigned shard, const object::SlotSet& slots, Done done) {
  const bool anew = !has_shards_;
  slots_.add(slots);
  shards_.resize(env_.shards());
  shards_[shard] = has_shards_ = true;
  listen();
  subscribe_to_nodes(anew, std::move(done));
  if (renewal_ != nullptr || env_.shard_cluster() == nullptr) return;
  renewal_ = env_.loop().start_timer(kRenewalUs, kRenewalUs,
                                     [this] { subscribe_to_nodes(false, nullptr); });
}

void TrackingFeed::remove_shard(unsigned shard) {
  shards_[shard] = false;
  has_shards_ = std::ranges::contains(shards_, true);
  if (has_shards_) return;
  renewal_ = nullptr;
  numbers_.clear();
  slots_ = {};
  listen();
}

void TrackingFeed::listen() {
  const bool wanted = has_shards_ || !nodes_.empty();
  if (wanted == std::exchange(listening_, wanted)) return;
  read_slots_ = {};
  coordinator::KeySpace& keys = env_.scheduler().keys();
  if (wanted) {
    keys.add_listener(*this);
  } else {
    keys.remove_listener(*this);
  }
}

// ---- changes

void TrackingFeed::changed(const object::Key& key) {
  if (changed_.empty() || changed_.back() != key.name) changed_.emplace_back(key.name);
}

void TrackingFeed::command_ended(uint64_t origin) { add(std::exchange(changed_, {}), origin); }

void TrackingFeed::flushed() {
  if (listening_) turn_.push_back({.all = true});
}

// Keys that were only copied here from another shard are skipped, because that shard reports the
// read. A key that another node leads is also reported as changed, because that node's next
// invalidation could overtake the report of the read.
void TrackingFeed::note_reads(const Request& request) {
  const CommandSpec& spec = *request.spec;
  const bool is_script = spec.has(command_flag::kNoMandatoryKeys);
  if (!listening_ || !spec.has(command_flag::kReadonly) || is_script) return;
  for (size_t i = 0; i < request.keys.size(); ++i) {
    if (request.remote_keys != nullptr && request.remote_keys->away(i)) continue;
    const object::Key& key = request.keys[i];
    add({std::string(key.name)}, request.origin, true);
    if (!env_.clustered()) continue;
    if (env_.cluster().view().self_leads(key.slot)) {
      read_slots_.add(key.slot);
    } else {
      note(key);
    }
  }
}

void TrackingFeed::add(std::vector<std::string> names, uint64_t origin, bool were_read) {
  if (turn_.empty() || turn_.back().all || turn_.back().origin != origin ||
      turn_.back().were_read != were_read) {
    turn_.push_back({.names = std::move(names), .origin = origin, .were_read = were_read});
  } else {
    std::ranges::move(names, std::back_inserter(turn_.back().names));
  }
}

void TrackingFeed::publish_turn() {
  for (ChangedKeys& keys : std::exchange(turn_, {})) {
    publish(std::make_shared<ChangedKeys>(std::move(keys)));
  }
}

// On a lone node, the changes are posted to the shards before the writer gets its reply.
void TrackingFeed::publish(const Shared& keys) {
  if (!env_.clustered()) return send_to_shards(keys);
  auto send = [this, keys] {
    send_to_shards(keys);
    send_to_nodes(*keys);
  };
  if (keys->were_read) return send();
  env_.scheduler().after_turn(env_.loop(), std::move(send));
}

void TrackingFeed::send_to_shards(const Shared& keys) {
  for (unsigned shard = 0; shard < shards_.size(); ++shard) {
    if (!shards_[shard]) continue;
    tracking_.post(shard, [keys](Tracking& there) {
      if (keys->were_read) return there.remember_reads(*keys);
      there.invalidate(*keys);
    });
  }
}

// ---- other nodes

void TrackingFeed::serve(cluster::PeerCalls& calls) {
  calls.serve<Invalidation, Subscription>(
      [this]<class Message>(const object::NodeId& from, const Message& request, auto reply) {
        if constexpr (std::same_as<Message, Subscription>) {
          reply({renew_subscription(from, request.slots), silent_members(env_.cluster().view())});
        } else {
          send_to_shards(std::make_shared<ChangedKeys>(request.keys()));
          reply({});
        }
      });
}

uint64_t TrackingFeed::renew_subscription(const object::NodeId& id, const object::SlotSet& slots) {
  if (nodes_.empty()) wanted_ = {};
  wanted_.add(slots);
  Node& node = nodes_[id];
  if (node.until_us < now_us()) node.number = env_.random().next();
  node.slots.add(slots);
  node.until_us = now_us() + kSubscriptionUs;
  listen();
  return node.number;
}

void TrackingFeed::send_to_nodes(const ChangedKeys& keys) {
  const uint64_t now = now_us();
  boost::unordered::erase_if(nodes_, [now](const auto& of) { return of.second.until_us < now; });
  listen();
  std::vector<std::pair<uint16_t, std::string_view>> wanted;
  for (const std::string& name : keys.names) {
    const uint16_t slot = object::key_slot(name);
    if (wanted_.contains(slot)) wanted.emplace_back(slot, name);
  }
  std::vector<std::string_view> names;
  for (auto at = nodes_.begin(); at != nodes_.end();) {
    const auto& [id, node] = *at++;  // A call that fails at once erases its node.
    names.clear();
    for (const auto& [slot, name] : wanted) {
      if (node.slots.contains(slot)) names.push_back(name);
    }
    if (keys.all || !names.empty())
      send_to_node(object::NodeId(id), node.number, Invalidation::of(keys, names));
  }
}

void TrackingFeed::send_to_node(const object::NodeId& id, uint64_t number,
                                const Invalidation& message) {
  env_.shard_cluster()->calls().call(
      id, message, cluster::CallTimeout::while_healthy(kFeedTimeoutUs),
      [this, id, number](const auto& response) {
        const auto at = nodes_.find(id);
        if (!response && at != nodes_.end() && at->second.number == number) nodes_.erase(at);
      });
}

// Subscribes to the key changes of every other member, or renews the subscriptions. `anew` means
// that no local client has tracked a key yet, so none can have missed a change.
void TrackingFeed::subscribe_to_nodes(bool anew, Done done) {
  if (!done) done = [] {};
  if (!env_.clustered()) return done();
  const runtime::Join calls;
  coordinator::ShardCluster& cluster = *env_.shard_cluster();
  const auto view = cluster.view();
  const Subscription request{slots_};
  for (const auto& node : view->members()) {
    if (node.id == view->self_id()) continue;
    cluster.calls().call(
        node.id, request, cluster::CallTimeout::while_healthy(kFeedTimeoutUs),
        [this, ended = calls.expect(), id = node.id, anew](const auto& response) {
          if (response && !is_death_disputed(env_.cluster().view(), response->silent_members)) {
            on_subscribed(id, response->number, anew);
          } else {
            on_unreachable(id);
          }
          ended();
        });
  }
  calls.then(std::move(done));
}

void TrackingFeed::follow_view(const cluster::ClusterView& view) {
  for (const auto& node : view.members()) {
    if (!node.responds() && numbers_.contains(node.id)) on_unreachable(node.id);
  }
  // Invalidate all keys if a script has read a slot that now has another leader, because that
  // leader's invalidations may have overtaken the report of the read.
  object::SlotSet lost = read_slots_;
  if (view.self() < view.led_slots().size()) lost.remove(view.led_slots()[view.self()]);
  if (lost.empty()) return;
  read_slots_ = {};
  flushed();
}

// Makes the tracking clients here invalidate all keys, unless the node was already unsubscribed and
// is dead or no member. An unreachable node might still commit writes whose invalidations are lost,
// while clients here cache the results of quorum reads.
void TrackingFeed::on_unreachable(const object::NodeId& id) {
  const cluster::ClusterView& view = env_.cluster().view();
  const cluster::ClusterView::Place place = view.find(id);
  const bool may_lead = place != cluster::ClusterView::kNobody &&
                        view.member(place).liveness != cluster::Liveness::dead;
  if (numbers_.erase(id) != 0 || may_lead)
    send_to_shards(std::make_shared<ChangedKeys>(ChangedKeys{.all = true}));
}

void TrackingFeed::on_subscribed(const object::NodeId& id, uint64_t number, bool anew) {
  if (!has_shards_) return;
  const auto [at, first] = numbers_.try_emplace(id, number);
  const bool missed = first ? !anew : std::exchange(at->second, number) != number;
  if (missed) send_to_shards(std::make_shared<ChangedKeys>(ChangedKeys{.all = true}));
}

}  // namespace quorate::redis
