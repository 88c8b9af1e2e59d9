#include "scenarios/lease_histories.h"

#include <algorithm>
#include <charconv>
#include <fmt/format.h>
#include <utility>

namespace quorate::sim {
namespace {

using Register = LeasedRegister;

// Distant, but not so slow that the leader refuses it a lease.
constexpr Delay kDistantLink = {3 * kMs, 9 * kMs};

// The third node has a value that it sends to no other replica but `to`, as a read repair does.
void send_repair(Register& history, unsigned to) {
  SimNode& third = history.cluster().node(Register::kThird);
  const object::NodeId receiver = history.cluster().node(to).identity().node;
  third.shards()[0].loop->post([&history, &third, receiver] {
    storage::ShardStore& store = *third.shards()[0].store;
    coordinator::Replicator& replicator = history.shard(Register::kThird).replicator();
    const object::Key key = third.key(history.key());
    store.unsubscribe(storage::StoreEvent::local_change, replicator);
    store.put(key, store.find(key), {storage::Form::raw, 0, "1"});
    store.subscribe(storage::StoreEvent::local_change, replicator);
    std::string scratch, batch;
    object::ChangeWriter writer(third.identity().actors);
    if (const auto state = store.merger().state_of(key, scratch)) writer.add(*state);
    writer.finish(batch);
    replicator.push(receiver, batch, [](bool) {});
  });
}

std::string repair_only(unsigned to, uint64_t seed) {
  Register history(seed);
  history.cluster().run(Register::kLeader, {"SET", history.key(), "0"});
  history.add_reader(Register::kLeader);
  history.add_reader(Register::kHolder);
  history.await_leases(Register::kHolder);
  send_repair(history, to);
  history.run_for(kSecond);
  if (history.completed() == 0) return "no client has read the repaired value";
  history.await_leases(Register::kHolder);
  return history.violation();
}

}  // namespace

LeasedRegister::LeasedRegister(uint64_t seed) : cluster_(seed, 3, {}, {.delay = {100, 600}}) {
  cluster_.world().speed_up_clock(cluster_.node(static_cast<unsigned>(seed % 3)).number());
  cluster_.start();
  cluster_.world().run_for(3 * kSecond);
  key_ = key_led_by(kLeader);
}

std::string LeasedRegister::key_led_by(unsigned node) {
  int number = 0;
  while (cluster_.leader_of(node, key_of(number)) != node) ++number;
  return key_of(number);
}

void LeasedRegister::add_reader(unsigned node, std::vector<std::string> keys) {
  clients_.push_back({node, cluster_.connect(node), std::move(keys)});
}

void LeasedRegister::add_writer(unsigned node, std::vector<std::string> keys) {
  clients_.push_back({node, cluster_.connect(node), std::move(keys), true});
}

void LeasedRegister::run_for(uint64_t us) {
  constexpr uint64_t kClientStepUs = 500;
  const uint64_t end_us = cluster_.world().now_us() + us;
  while (cluster_.world().now_us() < end_us) {
    for (Client& client : clients_) {
      if (client.replies_missing == 0) begin(client);
    }
    cluster_.world().run_for(kClientStepUs);
    for (Client& client : clients_) take_replies(client);
  }
}

void LeasedRegister::await_leases(unsigned node) {
  const uint16_t slot = cluster_.slot_of(key_);
  const auto& leases = shard(node).replica_reads().leases();
  const cluster::ClusterView& view = *shard(node).view();
  size_t wanted = 0;
  for (unsigned number = 0; number < object::kSlots; ++number) {
    wanted += view.leader(static_cast<uint16_t>(number)) == view.leader(slot) ? 1 : 0;
  }
  for (int attempt = 0; attempt < 500 && leases.held_slots() < wanted; ++attempt) run_for(10 * kMs);
  if (leases.held_slots() < wanted) violation_ = fmt::format("node {} gets no lease", node);
}

void LeasedRegister::begin(Client& client) {
  std::vector<redis::Words> requests;
  if (client.writes) {
    ++written_;
    for (const std::string& key : client.keys) {
      requests.push_back({"SET", key, std::to_string(written_)});
    }
  } else {
    requests.push_back({"GET", client.keys[client.requests++ % client.keys.size()]});
  }
  if (requests.size() > 1) {
    requests.insert(requests.begin(), {"MULTI"});
    requests.push_back({"EXEC"});
  }
  for (const redis::Words& words : requests) {
    SimNode::send(*client.wire, redis::encode_request(words));
  }
  client.replies_missing = requests.size();
  client.began_us = cluster_.world().now_us();
  client.at_least = completed_;
}

void LeasedRegister::take_replies(Client& client) {
  std::string& bytes = client.wire->to_client;
  for (size_t size = redis::reply_bytes(bytes); size != 0; size = redis::reply_bytes(bytes)) {
    const std::string reply = bytes.substr(0, size);
    bytes.erase(0, size);
    if (--client.replies_missing != 0 || reply.starts_with('-')) continue;
    uint64_t value = client.writes ? written_ : 0;
    if (client.writes) {
      const uint64_t took_us = cluster_.world().now_us() - client.began_us;
      if (took_us > 20 * kMs) write_delay_us_ += took_us;
    } else {
      std::from_chars(reply.data() + reply.find('\n') + 1, reply.data() + reply.size(), value);
    }
    if (value < client.at_least && violation_.empty()) {
      violation_ = fmt::format("at {} us node {} returns {}, after {} was seen", client.began_us,
                               client.node, value, client.at_least);
    }
    completed_ = std::max(completed_, value);
  }
}

std::string write_past_a_distant_holder(uint64_t seed) {
  Register history(seed);
  history.cluster().set_delay(Register::kHolder, kDistantLink);
  for (unsigned node = 0; node < 3; ++node) history.add_reader(node);
  history.await_leases(Register::kHolder);
  history.add_writer(static_cast<unsigned>(seed % 3));
  history.run_for(300 * kMs);
  return history.violation();
}

std::string read_a_quorum_past_a_distant_holder(uint64_t seed) {
  Register history(seed);
  history.shard(Register::kThird).replica_reads().set_enabled(false);
  history.cluster().set_delay(Register::kHolder, kDistantLink);
  history.add_reader(Register::kHolder);
  history.add_reader(Register::kThird);
  history.await_leases(Register::kHolder);
  history.add_writer(Register::kLeader);
  history.run_for(300 * kMs);
  return history.violation();
}

std::string slow_down_a_holder(uint64_t seed) {
  Register history(seed);
  history.add_reader(Register::kHolder);
  history.await_leases(Register::kHolder);
  history.add_writer(Register::kLeader);
  history.cluster().set_delay(Register::kHolder, {25 * kMs, 25 * kMs});
  history.run_for(2 * kSecond);
  if (history.write_delay_us() < 500 * kMs) return history.violation();
  return fmt::format("writes waited for {} ms", history.write_delay_us() / kMs);
}

std::string cut_off_a_holder(uint64_t seed) {
  Register history(seed);
  history.add_reader(Register::kHolder);
  history.await_leases(Register::kHolder);
  history.cluster().part({Register::kHolder}, {Register::kLeader, Register::kThird});
  history.add_writer(Register::kLeader);
  history.run_for(kSecond);
  history.cluster().heal();
  history.run_for(kSecond);
  return history.violation();
}

std::string repair_only_the_leader(uint64_t seed) { return repair_only(Register::kLeader, seed); }

std::string repair_only_the_holder(uint64_t seed) { return repair_only(Register::kHolder, seed); }

// The replica gets its lease by reading another key, so no quorum read repairs the register.
std::string lease_to_a_stale_replica(uint64_t seed) {
  Register history(seed);
  send_repair(history, Register::kLeader);
  history.run_for(10 * kMs);
  history.cluster().run(Register::kHolder, {"GET", "{" + history.key() + "}other"});
  history.await_leases(Register::kHolder);
  history.add_reader(Register::kLeader);
  history.add_reader(Register::kHolder);
  history.run_for(10 * kMs);
  return history.completed() == 0 ? "no client has read the repaired value" : history.violation();
}

// The third node has been cut off, so it has leased nothing, and can form a quorum at once.
std::string restart_the_leader_beyond_its_holder(uint64_t seed) {
  Register history(seed);
  SimCluster& cluster = history.cluster();
  cluster.part({Register::kThird}, {Register::kLeader, Register::kHolder});
  cluster.world().run_for(2 * kSecond);
  history.add_reader(Register::kHolder);
  history.run_for(300 * kMs);
  if (history.shard(Register::kHolder).replica_reads().leases().held_slots() == 0) {
    return "the holder gets no lease while the third node is away";
  }
  cluster.crash(Register::kLeader);
  cluster.heal();
  cluster.part({Register::kHolder}, {Register::kLeader, Register::kThird});
  cluster.start(Register::kLeader);
  history.add_writer(Register::kThird);
  history.run_for(2 * kSecond);
  return history.completed() == 0 ? "no write has completed" : history.violation();
}

// Only one voter has granted the leader's lease, and it forgets that as it restarts. It then
// suspects the leader long before the lease ends.
std::string restart_the_voter_of_a_leader_lease(uint64_t seed) {
  constexpr unsigned kVoter = Register::kHolder;
  Register history(seed);
  SimCluster& cluster = history.cluster();
  cluster.part({Register::kThird}, {Register::kLeader});
  cluster.world().run_for(2 * kSecond);
  history.add_reader(Register::kLeader);
  history.run_for(300 * kMs);
  cluster.part({Register::kLeader}, {kVoter, Register::kThird});
  cluster.crash(kVoter);
  cluster.start(kVoter);
  history.add_writer(Register::kThird);
  history.run_for(2 * kSecond);
  return history.completed() == 0 ? "no write has completed" : history.violation();
}

std::string commit_transactions_past_holders(uint64_t seed) {
  Register history(seed);
  const std::vector<std::string> keys = {history.key(), history.key_led_by(Register::kThird)};
  history.cluster().set_delay(Register::kThird, kDistantLink);
  for (unsigned node = 0; node < 3; ++node) {
    history.add_reader(node, {keys[0]});
    history.add_reader(node, {keys[1]});
  }
  history.await_leases(Register::kHolder);
  history.add_writer(static_cast<unsigned>(seed % 3), keys);
  history.run_for(kSecond);
  return history.completed() == 0 ? "no write has completed" : history.violation();
}

}  // namespace quorate::sim
