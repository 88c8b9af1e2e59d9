#include "scenarios/snapshot_history.h"

#include <algorithm>
#include <fmt/format.h>
#include <list>
#include <memory>
#include <vector>

#include "simulator/sim_cluster.h"
#include "simulator/sim_dump.h"

namespace quorate::sim {
namespace {

class SnapshotHistory {
 public:
  // With four nodes, no node stores all slots. With the longer delays, the pause often ends before
  // the barrier has passed.
  explicit SnapshotHistory(uint64_t seed)
      : random_(runtime::make_seeded_random(seed)),
        cluster_(seed, 3 + seed / 2 % 2, {}, {.delay = {0, seed % 2 == 0 ? 2'000u : 8'000u}}) {
    cluster_.options().compress_in_some(seed);
  }

  std::string run() {
    cluster_.start();
    cluster_.world().run_for(3'000'000);
    for (unsigned i = 0; i < kClients; ++i) {
      clients_.push_back({.node = i % cluster_.size(), .row = i < kCountingClients ? i + 1 : 0});
      clients_.back().wire = cluster_.connect(clients_.back().node);
    }
    for (int i = 0; i < 3; ++i) save(below(cluster_.size()), [] {});
    const unsigned saver = below(cluster_.size()), victim = (saver + 1) % cluster_.size();
    // A commit between the other nodes may stall after one of them has applied its part.
    cluster_.part({victim}, {(saver + 2) % cluster_.size()});
    save(saver, [&] {
      run_clients(100'000);
      cluster_.heal();
    });
    save(saver, [&] { cluster_.crash(victim); });
    save(saver, [&] { cluster_.start(victim); });
    return violations_;
  }

 private:
  static constexpr unsigned kClients = 6, kCountingClients = 3, kAccounts = 12, kCounters = 6;
  static constexpr uint64_t kTickUs = 500;

  struct Client {
    unsigned node = 0;
    unsigned row = 0;  // of its counters; 0 for a client that transfers
    std::shared_ptr<redis::Wire> wire = nullptr;
    bool waits = false;
    int64_t acknowledged = 0;
  };

  unsigned below(uint64_t bound) { return static_cast<unsigned>(random_->below(bound)); }
  static std::string counter(const Client& client, int64_t write) {
    return fmt::format("counter{}.{}", client.row, write % kCounters);
  }
  static std::string account(unsigned number) { return fmt::format("account{}", number); }

  void step(Client& client) {
    if (!cluster_.node(client.node).running()) {
      client.node = (client.node + 1) % cluster_.size();
      client.wire = cluster_.connect(client.node);
      client.waits = false;
      return;
    }
    if (client.waits && client.wire->to_client.empty()) return;
    if (client.wire->to_client == redis::kOk) ++client.acknowledged;
    client.wire->to_client.clear();
    client.waits = true;
    const int64_t write = client.acknowledged + 1;
    const redis::Words count{"SET", counter(client, write), std::to_string(write)};
    const redis::Words transfer{"EVAL", "redis.call('DECR', KEYS[1]) redis.call('INCR', KEYS[2])",
                                "2", account(below(kAccounts)), account(below(kAccounts))};
    SimNode::send(*client.wire, redis::encode_request(client.row != 0 ? count : transfer));
  }
  void run_clients(uint64_t us) {
    for (uint64_t ran = 0; ran < us; ran += kTickUs) {
      cluster_.world().run_for(kTickUs);
      for (Client& client : clients_) step(client);
    }
  }

  void save(unsigned node, const std::function<void()>& meanwhile) {
    run_clients(50'000 + below(50'000));
    const std::vector<Client> before = clients_;
    const auto purpose = below(2) == 0 ? redis::DumpFor::tool : redis::DumpFor::replica;
    SimDump& dump = dumps_.emplace_back(*cluster_.node(node).shards()[0].engine, purpose);
    dump.resume();
    run_clients(below(40'000));
    meanwhile();
    for (int ms = 0; ms < 30'000 && !dump.ended(); ++ms) run_clients(1000);
    SimDump::Keys keys = dump.keys();
    if (keys.contains("error")) return report(keys["error"]);
    int64_t sum = 0;
    for (unsigned number = 0; number < kAccounts; ++number) sum += number_in(keys, account(number));
    if (sum != 0) report(fmt::format("the accounts add up to {}", sum));
    for (unsigned i = 0; i < kCountingClients; ++i) check_counters(keys, before[i]);
  }
  void check_counters(const SimDump::Keys& keys, const Client& client) {
    std::vector<int64_t> values(kCounters);
    for (unsigned i = 0; i < kCounters; ++i) values[i] = number_in(keys, counter(client, i));
    const auto [least, most] = std::ranges::minmax(values);
    if (most < client.acknowledged) report("an acknowledged write is missing");
    if (most - least >= kCounters) report("a write is missing although a later one is there");
  }
  static int64_t number_in(const SimDump::Keys& keys, const std::string& name) {
    const auto at = keys.find("0:" + name);
    return at == keys.end() ? 0 : std::stoll(at->second.substr(at->second.find(' ')));
  }
  void report(const std::string& violation) {
    violations_ += fmt::format("dump {}: {}\n", dumps_.size(), violation);
  }

  std::unique_ptr<runtime::Random> random_;
  std::list<SimDump> dumps_;
  SimCluster cluster_;
  std::vector<Client> clients_;
  std::string violations_;
};

}  // namespace

std::string dump_under_load(uint64_t seed) { return SnapshotHistory(seed).run(); }

}  // namespace quorate::sim
