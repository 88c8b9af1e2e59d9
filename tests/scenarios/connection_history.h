// ConnectionHistory checks what applications build around keys, while nodes fail:
//
// - A subscriber whose connection stays open gets each committed message and keyspace event once,
//   the messages of one publisher in order, and nothing of a discarded turn.
// - No cached value stays stale.
// - WATCH aborts if and only if its key has come and gone.
// - A blocked worker gets each job once, and after the job's data.
//
// The seed decides everything. SPDLOG_LEVEL=info shows the faults.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "quorate/runtime/random.h"

#include "simulator/sim_client.h"

namespace quorate::sim {

class ConnectionHistory {
 public:
  struct Options {
    unsigned nodes = 3, shards = 1;
    // With a single fault, the clients of the other nodes must notice nothing but a delay.
    // Otherwise the faults are those of FaultSchedule, and may overlap.
    bool has_single_fault = false;
    // Only two nodes have subscribers, which begin at a random time.
    bool has_few_subscribers = false;
  };

  ConnectionHistory(uint64_t seed, Options options);

  // Returns the first violation, or an empty string.
  std::string run();
  size_t checked_messages() const { return checked_messages_; }

 private:
  using Replies = SimClient::Replies;
  using Then = std::function<void(const Replies&)>;
  struct CachedValue {
    int64_t value = 0;
    unsigned stale_uses = 0;
  };
  struct Client {
    unsigned node = 0;
    void (ConnectionHistory::*role)(Client&) = nullptr;  // It begins the client's next request.
    uint32_t epoch = 0;                                  // of the node when the client connected
    std::unique_ptr<SimClient> connection = {};
    Then then = nullptr;  // null between requests
    size_t expected = 0;
    Replies replies = {};
    uint64_t next_us = 0;
    std::function<void()> next = nullptr;  // It replaces the role once.
    uint64_t listening_since_us = 0;       // It is 0 before SUBSCRIBE or CLIENT TRACKING.
    std::vector<std::string> received = {};
    std::map<std::string, CachedValue> cache = {};
  };
  struct Message {
    const Client* publisher = nullptr;
    uint64_t epoch = 0;  // of the publisher's node
    uint64_t sent_us = 0;
    bool has_key = false;  // Its transaction creates a key, which raises an event too.
    bool is_acknowledged = false;
  };

  uint64_t below(uint64_t bound) { return random_->below(bound); }
  uint64_t now_us() { return cluster_.world().now_us(); }
  void fail(const std::string& violation);
  bool must_not_notice(const Client& client) const { return victim_ && client.node != *victim_; }
  bool must_stay_connected(const Client& client) const;
  void inject_single_fault(unsigned victim);
  void inject_random_faults();
  void run_clients(uint64_t duration_us);
  void step(Client& client);
  void receive(Client& client, const std::string& reply);
  static void call(Client& client, const std::vector<redis::Words>& requests, Then then);
  void start_listening(Client& client, const redis::Words& request);

  void subscribe(Client& client);
  void publish(Client& client);
  void read_through_cache(Client& client);
  void write_cached_key(Client& client);
  void watch(Client& client);
  void produce(Client& client);
  void work(Client& client);

  void check_messages();
  void check_subscriber(const Client& client, const std::vector<bool>& is_committed);
  void check_jobs();

  const Options options_;
  const std::unique_ptr<runtime::Random> random_;
  SimCluster cluster_;
  std::optional<unsigned> victim_;       // of a single fault
  std::set<unsigned> subscribed_nodes_;  // They had a subscriber when that fault began.
  bool is_ending_ = false;
  std::deque<Client> clients_;
  std::vector<Message> messages_;
  std::set<std::string> ever_received_;
  std::map<std::string, int64_t> counters_;  // the last acknowledged value of each cached key
  std::set<std::string> pushed_, popped_, without_data_;
  size_t names_ = 0, uncertain_pops_ = 0, checked_messages_ = 0;
  uint64_t last_start_us_ = 0;  // when a node was last down
  std::string violation_;
};

}  // namespace quorate::sim
