// Client-side caching in a cluster: a client of any node hears of changes through any other, and
// when it may have missed some, that all it has read is invalid.
#include <deque>
#include <gtest/gtest.h>
#include <iterator>
#include <map>

#include "redis/reply_text.h"
#include "simulator/seeds.h"
#include "simulator/sim_client.h"
#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

using redis::bulk;

std::string invalidation(const std::string& key) {
  return ">2\r\n" + bulk("invalidate") + "*1\r\n" + bulk(key);
}
const std::string kAllInvalid = ">2\r\n" + bulk("invalidate") + "_\r\n";

class ClusterTracking : public testing::Test {
 protected:
  void SetUp() override {
    cluster_.start();
    cluster_.world().run_for(5'000'000);
    client_ = cluster_.connect(0);
    run({"HELLO", "3"});
  }

  // Everything that the client gets within a second.
  std::string run(const redis::Words& words) {
    SimNode::send(*client_, redis::encode_request(words));
    return received();
  }
  std::string received() {
    cluster_.world().run_for(1'000'000);
    return std::exchange(client_->to_client, {});
  }
  void change(unsigned node, const std::string& key) {
    EXPECT_EQ(cluster_.run(node, {"SET", key, "v"}), redis::kOk);
  }

  SimCluster cluster_{1, 3};
  std::shared_ptr<redis::Wire> client_;
};

TEST_F(ClusterTracking, HearsOfChangesThroughAnyNode) {
  EXPECT_EQ(run({"CLIENT", "TRACKING", "ON", "NOLOOP"}), redis::kOk);
  for (int i = 0; i < 9; ++i) {
    run({"GET", key_of(i)});
    run({"SET", key_of(i), "own"});
    change(static_cast<unsigned>(i) % 3, key_of(i));
    EXPECT_EQ(received(), invalidation(key_of(i)));
  }
  EXPECT_EQ(cluster_.run(1, {"FLUSHALL"}), redis::kOk);
  EXPECT_EQ(received(), kAllInvalid);
  EXPECT_EQ(run({"CLIENT", "TRACKING", "OFF"}), redis::kOk);
  change(1, key_of(0));
  EXPECT_EQ(received(), "");
}

TEST_F(ClusterTracking, RedirectsInvalidationsToAClientOfAnotherNode) {
  SimClient listener(cluster_, 1);
  const std::string id = listener.run({"CLIENT", "ID"});
  listener.run({"SUBSCRIBE", "__redis__:invalidate"});
  EXPECT_EQ(run({"CLIENT", "TRACKING", "ON", "REDIRECT", id.substr(1, id.size() - 3)}), redis::kOk);
  run({"GET", "key"});
  change(2, "key");
  EXPECT_EQ(received(), "");
  const std::string message =
      redis::array({bulk("message"), bulk("__redis__:invalidate"), redis::array({bulk("key")})});
  EXPECT_EQ(listener.messages(), SimClient::Replies{message});
}

// With the reply, or a client might use what it has cached before it hears of its own change.
TEST_F(ClusterTracking, HearsOfItsOwnChangeWithTheReply) {
  run({"CLIENT", "TRACKING", "ON"});
  for (int i = 0; i < 9; ++i) {
    run({"GET", key_of(i)});
    SimNode::send(*client_, redis::encode_request({"SET", key_of(i), "own"}));
    const auto answered = [&] { return !client_->to_client.empty(); };
    EXPECT_TRUE(cluster_.world().run_until(answered, cluster_.world().now_us() + 1'000'000));
    EXPECT_EQ(std::exchange(client_->to_client, {}), redis::kOk + invalidation(key_of(i)));
    EXPECT_EQ(received(), "");
  }
}

TEST_F(ClusterTracking, IsNotToldOfItsOwnScripts) {
  run({"CLIENT", "TRACKING", "ON", "NOLOOP"});
  for (int i = 0; i < 9; ++i) {
    run({"GET", key_of(i)});
    EXPECT_EQ(run({"EVAL", "return redis.call('SET', KEYS[1], 1)", "1", key_of(i)}), redis::kOk);
  }
}

TEST_F(ClusterTracking, HearsOfWholeOperationsWhenTheyAreDone) {
  run({"CLIENT", "TRACKING", "ON"});
  cluster_.run(1, {"RPUSH", key_of(0), "a", "b", "c"});
  received();
  for (const char* const left : {"2", "1"}) {
    run({"LLEN", key_of(0)});
    cluster_.run(2, {"LMOVE", key_of(0), key_of(1), "LEFT", "LEFT"});
    EXPECT_EQ(received(), invalidation(key_of(0))) << left << " left";
    EXPECT_EQ(run({"LLEN", key_of(0)}), ":" + std::string(left) + "\r\n");
  }
}

TEST_F(ClusterTracking, IsToldWhenItMayHaveMissedChanges) {
  run({"CLIENT", "TRACKING", "ON"});
  for (int i = 0; i < 9; ++i) run({"GET", key_of(i)});
  cluster_.part({0}, {1, 2});
  cluster_.world().run_for(2'000'000);
  for (int i = 0; i < 9; ++i) change(1, key_of(i));
  cluster_.world().run_for(5'000'000);
  EXPECT_TRUE(received().ends_with(kAllInvalid));
  cluster_.heal();
  cluster_.world().run_for(5'000'000);
  EXPECT_TRUE(received().ends_with(kAllInvalid));

  cluster_.crash(2);
  cluster_.world().run_for(2'000'000);
  EXPECT_TRUE(received().ends_with(kAllInvalid));
  cluster_.start(2);
  cluster_.world().run_for(5'000'000);
  EXPECT_EQ(received(), kAllInvalid);
  run({"GET", key_of(0)});
  change(2, key_of(0));
  EXPECT_EQ(received(), invalidation(key_of(0)));
}

// A client that keeps what it has read until it is told otherwise; then it reads that again at
// once.
class CachingClient {
 public:
  explicit CachingClient(std::shared_ptr<redis::Wire> wire) : wire_(std::move(wire)) {
    for (const redis::Words& words : {redis::Words{"HELLO", "3"}, {"CLIENT", "TRACKING", "ON"}}) {
      SimNode::send(*wire_, redis::encode_request(words));
      asked_.emplace_back();
    }
  }

  void read(const std::string& key) {
    SimNode::send(*wire_, redis::encode_request({"GET", key}));
    asked_.push_back(key);
  }
  // Takes in what has come.
  const std::map<std::string, std::string>& cache() {
    while (const size_t size = redis::reply_bytes(wire_->to_client)) {
      const std::string reply = wire_->to_client.substr(0, size);
      wire_->to_client.erase(0, size);
      if (reply.starts_with('>')) {
        forget(reply);
        continue;
      }
      if (!asked_.front().empty()) cache_[asked_.front()] = reply;
      asked_.pop_front();
    }
    return cache_;
  }

 private:
  void forget(const std::string& message) {
    for (auto at = cache_.begin(); at != cache_.end();) {
      const std::string key = at->first;
      const bool invalid = message == kAllInvalid || message == invalidation(key);
      at = invalid ? cache_.erase(at) : std::next(at);
      if (invalid) read(key);
    }
  }

  std::shared_ptr<redis::Wire> wire_;
  std::deque<std::string> asked_;  // no key: another request
  std::map<std::string, std::string> cache_;
};

TEST(ClusterCaching, KeepsNothingThatHasChanged) {
  constexpr int kKeys = 8, kSteps = 400;
  const Seeds seeds = Seeds::from_environment(20);
  size_t cached = 0;
  for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
    SimCluster cluster(seed, 3);
    cluster.start();
    SimWorld& world = cluster.world();
    world.run_for(5'000'000);
    std::vector<CachingClient> clients;
    std::vector<std::shared_ptr<redis::Wire>> writers;
    for (unsigned node = 0; node < 3; ++node) {
      clients.emplace_back(cluster.connect(node));
      writers.push_back(cluster.connect(node));
    }
    for (int step = 0; step < kSteps; ++step) {
      const std::string key = key_of(static_cast<int>(world.draw({0, kKeys - 1})));
      const size_t node = world.draw({0, 2});
      if (world.draw({0, 2}) == 0) {
        SimNode::send(*writers[node], redis::encode_request({"SET", key, std::to_string(step)}));
      } else {
        clients[node].read(key);
      }
      for (int i = 0; i < 5; ++i) {
        world.run_for(world.draw({0, 200}));
        for (CachingClient& client : clients) client.cache();
      }
    }
    world.run_for(3'000'000);
    for (CachingClient& client : clients) client.cache();
    world.run_for(1'000'000);
    for (CachingClient& client : clients) {
      for (const auto& [key, value] : client.cache()) {
        EXPECT_EQ(value, cluster.run(0, {"GET", key})) << key << ", seed " << seed;
        ++cached;
      }
    }
  }
  EXPECT_GT(cached, seeds.count);
}

}  // namespace
}  // namespace quorate::sim
