#include "scenarios/founding_history.h"

#include <algorithm>
#include <array>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <utility>

namespace quorate::sim {
namespace {

constexpr unsigned kFoundingCounters = 16, kFoundingFaults = 4, kProbedKeys = 200;
constexpr uint64_t kClientStepUs = 200 * kMs, kClientTimeoutUs = 10 * kSecond;
constexpr uint64_t kServesAgainUs = 60 * kSecond;

// Whether the node's view has exactly the nodes' present identities as normal members.
bool has_present_members(SimCluster& cluster, unsigned node) {
  const cluster::ClusterView& view = *cluster.node(node).view();
  if (view.yet_to_join() || view.members().size() != cluster.size()) return false;
  for (unsigned other = 0; other < cluster.size(); ++other) {
    const auto place = view.find(cluster.node(other).identity().node);
    if (place == cluster::ClusterView::kNobody) return false;
    if (view.member(place).status != cluster::MemberStatus::normal) return false;
  }
  return true;
}

}  // namespace

std::string members_seen_by(SimCluster& cluster, unsigned node) {
  const cluster::ClusterView& view = *cluster.node(node).view();
  std::string text = fmt::format("\nnode {}{} sees", node, view.yet_to_join() ? " waits and" : "");
  for (const auto& member : view.members()) {
    text +=
        fmt::format(" {}:{}:{}/{}", member.address.ip, object::node_id_text(member.id).substr(0, 4),
                    member_status_text(member.status), liveness_text(member.liveness));
  }
  return text;
}

bool is_whole(SimCluster& cluster) {
  for (unsigned node = 0; node < cluster.size(); ++node) {
    if (!cluster.node(node).running() || !has_present_members(cluster, node)) return false;
    if (cluster.node(node).view()->healthy_members() != cluster.size()) return false;
  }
  return true;
}

bool serves_all_keys(SimCluster& cluster, unsigned node) {
  if (!cluster.node(node).running()) return false;
  const cluster::ClusterView& view = *cluster.node(node).view();
  if (view.yet_to_join()) return false;
  std::vector<redis::Words> writes;
  writes.reserve(kProbedKeys);
  for (unsigned i = 0; i < kProbedKeys; ++i)
    writes.push_back({"SET", fmt::format("probe-{}", i), "x"});
  SimClient client(cluster, node);
  client.send(writes);
  cluster.world().run_until([&] { return client.has_all_replies(); },
                            cluster.world().now_us() + 3 * kSecond);
  return client.take_replies() == SimClient::Replies(kProbedKeys, "+OK\r\n");
}

FoundingHistory::FoundingHistory(uint64_t seed, Options options)
    : options_(options),
      cluster_(seed, options.nodes),
      random_(runtime::make_seeded_random(seed)),
      clients_(options.nodes) {
  cluster_.set_up({.membership = MembershipKind::gossip,
                   .coordinators = cluster::Coordinators::single,
                   .is_persistent = options.is_persistent});
  for (unsigned node = 0; node < options.nodes; ++node) stopped_.insert(node);
}

std::string FoundingHistory::run() {
  start_all();
  for (unsigned i = 0; i < kFoundingFaults && violation_.empty(); ++i) {
    inject_fault();
    work_for(duration_us());
  }
  if (violation_.empty()) await_recovery();
  if (violation_.empty()) return {};
  for (unsigned node = 0; node < options_.nodes; ++node) {
    if (cluster_.has_started(node)) events_ += members_seen_by(cluster_, node);
  }
  return violation_ + events_;
}

// The longer ones outlast the failure detector, the wait for late seeds, and the time for which a
// minority keeps its data.
uint64_t FoundingHistory::duration_us() {
  constexpr std::array<uint64_t, 12> kMilliseconds{0,    100,  500,  1000, 2000,  2000,
                                                   4000, 4000, 8000, 8000, 42000, 70000};
  const uint64_t ms = kMilliseconds.at(random_->below(kMilliseconds.size()));
  return ms * kMs + random_->below(kClientStepUs);
}

void FoundingHistory::note(const std::string& event) {
  events_ += fmt::format("\n{:7.2f} s: {}", static_cast<double>(now_us()) / kSecond, event);
}

// ---- faults

void FoundingHistory::start_all() {
  if (random_->below(4) == 0) cut_off();
  const uint64_t late = random_->below(uint64_t{4} * options_.nodes);
  for (unsigned node = 0; node < options_.nodes; ++node) {
    if (node != late) start(node);
    work_for(random_->below(2) * random_->below(kSecond));
  }
  if (is_cut_ || !stopped_.empty()) work_for(duration_us());
  if (is_cut_) heal();
  if (!stopped_.empty()) start(*stopped_.begin());
  for (unsigned i = 0; i < 60 && violation_.empty() && !is_whole(cluster_); ++i) work_for(kSecond);
  work_for(kSecond);
}

void FoundingHistory::inject_fault() {
  const auto node = static_cast<unsigned>(random_->below(options_.nodes));
  const uint64_t kind = random_->below(8);
  if (kind < 2) return is_cut_ ? heal() : cut_off();
  if (kind < 4 && !stopped_.empty()) return start(*stopped_.begin());
  if (kind < 4 && options_.is_persistent) return stop(node);
  if (stopped_.contains(node) || !may_wipe()) return is_cut_ ? heal() : cut_off();
  stop(node);
  ++wipes_;
  note(fmt::format("wipe {}", node));
  cluster_.wipe(node);
  if (kind == 7 && !is_cut_) {  // The new node cannot reach its seeds.
    std::vector<unsigned> others;
    for (unsigned other = 0; other < options_.nodes; ++other) {
      if (other != node) others.push_back(other);
    }
    note(fmt::format("cut off {}", node));
    cluster_.part({node}, others);
    is_cut_ = true;
    if (first_cut_us_ == 0) first_cut_us_ = now_us();
  }
  if (kind >= 4) start(node);
}

// A node counts as replaced when its successor has all its keys, and all nodes know that.
bool FoundingHistory::may_wipe() {
  for (unsigned node = 0; node < options_.nodes; ++node) {
    if (!has_present_members(cluster_, node)) return false;
    if (!cluster_.node(node).running()) {
      if (!options_.is_persistent) return false;
    } else if (!cluster_.node(node).shards()[0].cluster->has_joined()) {
      return false;
    }
  }
  return true;
}

void FoundingHistory::cut_off() {
  std::array<std::vector<unsigned>, 2> sides;
  const uint64_t members = 1 + random_->below((uint64_t{1} << options_.nodes) - 2);
  for (unsigned node = 0; node < options_.nodes; ++node)
    sides.at(members >> node & 1).push_back(node);
  note(fmt::format("cut {} from {}", sides[0], sides[1]));
  cluster_.part(sides[0], sides[1]);
  is_cut_ = true;
  if (first_cut_us_ == 0) first_cut_us_ = now_us();
}

void FoundingHistory::heal() {
  note("heal");
  cluster_.heal();
  is_cut_ = false;
}

void FoundingHistory::stop(unsigned node) {
  if (!stopped_.insert(node).second) return;
  note(fmt::format("stop {}", node));
  clients_[node] = {};
  if (cluster_.node(node).running()) cluster_.crash(node);
}

void FoundingHistory::start(unsigned node) {
  stopped_.erase(node);
  known_members_.erase(node);
  clients_[node] = {};
  cluster_.start(node);
  note(fmt::format("start {} as {}", node,
                   object::node_id_text(cluster_.node(node).identity().node).substr(0, 4)));
}

void FoundingHistory::await_recovery() {
  if (is_cut_) heal();
  while (!stopped_.empty()) start(*stopped_.begin());
  const uint64_t last_fault_us = now_us();
  const auto await = [&](uint64_t us, const auto& holds, const std::string& otherwise) {
    while (violation_.empty() && !holds()) {
      if (now_us() > last_fault_us + us) violation_ = otherwise;
      work_for(kSecond);
    }
  };
  for (unsigned node = 0; node < options_.nodes; ++node) {
    await(
        kServesAgainUs, [&] { return serves_all_keys(cluster_, node); },
        fmt::format("node {} does not serve a minute after the last fault", node));
  }
  await(
      2 * kServesAgainUs, [&] { return is_whole(cluster_); },
      "the cluster lacks a member two minutes after the last fault");
  // This shows whether the last increments have survived.
  for (unsigned counter = 0; counter < kFoundingCounters && violation_.empty(); ++counter) {
    const uint64_t key = cluster_.node(0).identity().cluster_key;
    const Increment increment{counter, now_us(), key, counters_[{key, counter}].highest};
    const std::string reply = cluster_.run(0, {"INCR", key_of(static_cast<int>(counter))});
    if (reply.starts_with(':')) check(0, increment, std::stoll(reply.substr(1)));
  }
}

// ---- clients

void FoundingHistory::work_for(uint64_t us) {
  for (const uint64_t end_us = now_us() + us; now_us() < end_us && violation_.empty();) {
    cluster_.world().run_for(std::min(kClientStepUs, end_us - now_us()));
    for (unsigned node = 0; node < options_.nodes; ++node) {
      if (stopped_.contains(node)) continue;
      if (!cluster_.node(node).running()) {
        note(fmt::format("{} has dropped its data", node));
        may_lose_keys_ = true;
        start(node);
      }
      if (has_removed_a_running_node(node) && !may_remove_running_nodes()) {
        violation_ = fmt::format("node {} removes a running node at {} ms", node, now_us() / kMs);
      }
      step_client(node);
    }
  }
}

void FoundingHistory::step_client(unsigned node) {
  Client& client = clients_[node];
  if (client.pending && client.connection->has_all_replies()) {
    const std::string reply = client.connection->take_replies().front();
    if (reply.starts_with(':')) check(node, *client.pending, std::stoll(reply.substr(1)));
    client.pending.reset();
  }
  if (client.pending && now_us() < client.pending->sent_us + kClientTimeoutUs) return;
  if (client.pending || client.connection == nullptr) {
    client.connection = std::make_unique<SimClient>(cluster_, node);
  }
  const auto counter = static_cast<unsigned>(random_->below(kFoundingCounters));
  const uint64_t key = cluster_.node(node).identity().cluster_key;
  client.pending = {counter, now_us(), key, counters_[{key, counter}].highest};
  client.connection->send({{"INCR", key_of(static_cast<int>(counter))}});
}

bool FoundingHistory::has_removed_a_running_node(unsigned node) {
  const cluster::ClusterView& view = *cluster_.node(node).view();
  std::set<object::NodeId>& known = known_members_[node];
  for (const auto& member : view.members()) known.insert(member.id);
  for (unsigned other = 0; other < options_.nodes; ++other) {
    if (stopped_.contains(other) || !cluster_.node(other).running()) continue;
    const object::NodeId& id = cluster_.node(other).identity().node;
    const cluster::ClusterView::Place place = view.find(id);
    const bool is_gone = place == cluster::ClusterView::kNobody;
    if (is_gone ? known.contains(id) : view.member(place).is_given_up) return true;
  }
  return false;
}

// The others may count the minute from an earlier partition than the node itself does, and so
// remove it before it drops its data.
bool FoundingHistory::may_remove_running_nodes() {
  return !options_.is_persistent && first_cut_us_ != 0 && now_us() >= first_cut_us_ + 60 * kSecond;
}

void FoundingHistory::check(unsigned node, const Increment& increment, int64_t value) {
  ++acknowledged_;
  const uint64_t key = cluster_.node(node).identity().cluster_key;
  auto own = std::ranges::find(clusters_, key, &std::pair<uint64_t, uint64_t>::first);
  if (own == clusters_.end()) {
    own = clusters_.insert(own, {key, now_us()});
    note(
        fmt::format("cluster {} acknowledges its first write, at node {}", clusters_.size(), node));
  }
  const auto next = std::next(own);
  const bool has_rival = next != clusters_.end() && next->second < increment.sent_us;
  if (has_rival || (options_.is_persistent && clusters_.size() > 1)) {
    violation_ = fmt::format("node {} acknowledges a write in a second cluster", node);
  }
  Counter& counter = counters_[{key, increment.counter}];
  const bool is_repeated = !counter.values.insert(value).second;
  const bool is_stale = key == increment.cluster_key && value <= increment.floor;
  counter.highest = std::max(counter.highest, value);
  const bool has_given_up_keys =
      is_cut_ && may_remove_running_nodes() && has_removed_a_running_node(node);
  if ((is_repeated || is_stale) && !may_lose_keys_ && !has_given_up_keys) {
    violation_ = fmt::format("counter {} is {} at node {} after it was {}, at {} ms",
                             increment.counter, value, node, counter.highest, now_us() / kMs);
  }
}

}  // namespace quorate::sim
