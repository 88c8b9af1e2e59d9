#include "scenarios/search_history.h"

#include <algorithm>
#include <array>
#include <fmt/format.h>
#include <memory>
#include <vector>

#include "quorate/protocol/resp/reply_reader.h"

#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

// Each key has one writer, which gives it ascending versions. A version that is a multiple of
// kRemovalEvery is a DEL.
class SearchHistory {
 public:
  explicit SearchHistory(uint64_t seed)
      : random_(runtime::make_seeded_random(seed)),
        cluster_(seed, kFounders, {}, {.delay = {0, seed % 2 == 0 ? 1'000U : 8'000U}}, 1) {
    cluster_.options().compress_in_some(seed);
  }

  std::string run() {
    cluster_.start();
    if (cluster_.run(0, {"FT.CREATE", "i", "SCHEMA", "version", "NUMERIC"}) != redis::kOk) {
      return "the index was not created";
    }
    for (unsigned i = 0; i < 2 * kFounders; ++i) clients_.push_back({.number = i});
    wait_for_searches();
    for (int i = 0; i < 2; ++i) inject_fault();
    cluster_.join(members_++);
    run_until("the join", [&] { return cluster_.joined(kFounders); });
    inject_fault();
    cluster_.leave(--members_);
    run_until("the leave", [&] { return cluster_.left(kFounders); });
    wait_for_searches();
    return violation_;
  }

 private:
  static constexpr unsigned kFounders = 3, kKeys = 24, kRemovalEvery = 5;
  using Versions = std::array<unsigned, kKeys>;

  // Each founder has one client that writes, and one that searches.
  struct Client {
    unsigned number = 0;
    std::shared_ptr<redis::Wire> wire = nullptr;
    bool waits = false;
    unsigned searches = 0;
    std::vector<unsigned> written = {};
    Versions acknowledged_before = {};

    unsigned node() const { return number % kFounders; }
    bool is_writer() const { return number < kFounders; }
  };

  unsigned below(uint64_t bound) { return static_cast<unsigned>(random_->below(bound)); }

  void inject_fault() {
    const unsigned victim = below(members_), kind = below(4);
    const uint64_t duration_us = 200'000 + below(2'000'000);
    std::vector<unsigned> others;
    for (unsigned i = 1; i < members_; ++i) others.push_back((victim + i) % members_);
    if (kind == 0) cluster_.crash(victim);
    if (kind == 1) cluster_.pause(victim, duration_us);
    if (kind == 2) cluster_.part({victim}, others);
    if (kind == 3) cluster_.part({victim}, {others[0]});
    const uint64_t end_us = cluster_.world().now_us() + duration_us;
    run_until("the fault", [&] { return cluster_.world().now_us() >= end_us; });
    kind == 0 ? cluster_.start(victim) : cluster_.heal();
    wait_for_searches();
  }

  void wait_for_searches() {
    for (Client& client : clients_) client.searches = 0;
    run_until("the searches through all nodes", [&] {
      return std::ranges::all_of(
          clients_, [](const Client& each) { return each.is_writer() || each.searches >= 60; });
    });
  }

  void run_until(std::string_view what, const std::function<bool()>& is_done) {
    const uint64_t deadline_us = cluster_.world().now_us() + 120'000'000;
    while (violation_.empty() && !is_done()) {
      cluster_.world().run_for(500);
      for (Client& client : clients_) step(client);
      if (cluster_.world().now_us() > deadline_us) violation_ = fmt::format("{} timed out", what);
    }
  }

  void step(Client& client) {
    if (!cluster_.node(client.node()).running()) {
      client.wire = nullptr;
      if (std::exchange(client.waits, false)) end_write(client, false);
      return;
    }
    if (client.wire == nullptr) client.wire = cluster_.connect(client.node());
    if (client.waits && redis::reply_bytes(client.wire->to_client) != 0) {
      client.waits = false;
      const std::string reply = std::exchange(client.wire->to_client, {});
      if (client.is_writer()) return end_write(client, !redis::is_error(reply));
      if (!redis::is_error(reply)) check(client, reply);
    }
    if (client.waits || below(30) != 0) return;
    client.waits = true;
    client.acknowledged_before = acknowledged_;
    // The sort keys come from the index, and not from the keys.
    const redis::Words search{"FT.SEARCH",    "i",     "*", "NOCONTENT", "SORTBY", "version",
                              "WITHSORTKEYS", "LIMIT", "0", "100"};
    SimNode::send(*client.wire,
                  redis::encode_request(client.is_writer() ? next_write(client) : search));
  }

  // A write of two keys is a distributed transaction.
  redis::Words next_write(Client& client) {
    const unsigned first = client.number + kFounders * below(kKeys / kFounders);
    client.written = {first};
    if (below(4) == 0) client.written.push_back((first + kFounders) % kKeys);
    redis::Words words{"EVAL",
                       fmt::format("for i, key in ipairs(KEYS) do if ARGV[i] % {} == 0 then "
                                   "redis.call('DEL', key) else "
                                   "redis.call('HSET', key, 'version', ARGV[i]) end end",
                                   kRemovalEvery),
                       std::to_string(client.written.size())};
    for (const unsigned key : client.written) words.push_back(std::to_string(key));
    for (const unsigned key : client.written) words.push_back(std::to_string(++sent_[key]));
    return words;
  }

  void end_write(const Client& client, bool succeeded) {
    for (const unsigned key : client.written) {
      succeeded ? void(acknowledged_[key] = sent_[key]) : uncertain_[key].push_back(sent_[key]);
    }
  }

  void check(Client& client, std::string_view reply) {
    ++client.searches;
    redis::ReplyReader in(reply);
    in.number('*');
    Versions found{};  // 0: absent
    for (uint64_t left = in.number(':'); left > 0; --left) {
      const size_t key = std::stoul(std::string(in.bulk()));
      if (found.at(key) != 0) violation_ = fmt::format("the key {} was found twice", key);
      found[key] = static_cast<unsigned>(std::stoul(std::string(in.bulk().substr(1))));
    }
    for (unsigned key = 0; key < kKeys; ++key) {
      const auto explains = [&](unsigned version) {
        return found[key] == (version % kRemovalEvery == 0 ? 0 : version);
      };
      // A write that has failed may take effect at any later time.
      bool is_explained = std::ranges::any_of(uncertain_[key], explains);
      const unsigned least = client.acknowledged_before[key];
      for (unsigned version = least; version <= sent_[key]; ++version) {
        is_explained = is_explained || explains(version);
      }
      if (is_explained) continue;
      violation_ = fmt::format("at {} us node {} found version {} of the key {}, and not {}",
                               cluster_.world().now_us(), client.node(), found[key], key, least);
    }
  }

  std::unique_ptr<runtime::Random> random_;
  SimCluster cluster_;
  unsigned members_ = kFounders;
  std::vector<Client> clients_;
  Versions sent_{}, acknowledged_{};
  std::array<std::vector<unsigned>, kKeys> uncertain_;
  std::string violation_;
};

}  // namespace

std::string search_under_faults(uint64_t seed) { return SearchHistory(seed).run(); }

std::string search_at_a_distant_holder(uint64_t seed) {
  SimCluster cluster(seed, 3, {}, {.delay = {100, 500}});
  cluster.set_up({.coordinators = cluster::Coordinators::single});
  cluster.start();
  cluster.world().run_for(3 * kSecond);
  const unsigned leader = cluster.leader_of(0, "key"), holder = (leader + 1) % 3;
  cluster.run(leader, {"FT.CREATE", "i", "SCHEMA", "version", "NUMERIC"});
  cluster.set_delay(holder, {4 * kMs, 4 * kMs});
  const redis::Words count{"FT.SEARCH", "i", "*", "LIMIT", "0", "0"};
  for (int i = 0; i < 200; ++i) {
    cluster.run(holder, count);
    cluster.world().run_for(10 * kMs);
  }
  for (int keys = 1; keys <= 20; ++keys) {
    cluster.run(leader, {"HSET", std::to_string(keys), "version", "1"});
    const std::string reply = cluster.run(holder, count);
    if (reply != fmt::format("*1\r\n:{}\r\n", keys))
      return fmt::format("of {} keys, a search finds {}", keys, reply);
  }
  return {};
}

}  // namespace quorate::sim
