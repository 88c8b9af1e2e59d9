#include "scenarios/region_history.h"

#include <array>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <map>
#include <optional>

#include "simulator/sim_regions.h"

namespace quorate::sim {
namespace {

// The arguments are a key's number and a value. The hashes are large enough to move in ranges.
constexpr std::array<std::string_view, 20> kRegionWrites{
    "SET {{a}}s{} {}",
    "SET {{a}}s{} {} PX 1500",
    "DEL {{a}}s{}",
    "APPEND {{a}}s{} {}",
    "MSET s{0} {1} t{0} {1}",
    "RENAME s{0} t{0}",
    "HSET h{0} f{1} {1}",
    "HDEL h{} f{}",
    "HINCRBY h{} f{} 1",
    "RPUSH l{} {}",
    "LPUSH l{} {}",
    "LPOP l{}",
    "ZADD z{0} {1} m{1}",
    "ZINCRBY z{} 0.5 m{}",
    "ZPOPMIN z{}",
    "PEXPIRE z{} 1500",
    "SADD {{a}}e{} {}",
    "DEL {{a}}e{}",
    "XADD x{} * field {}",
    "COPY s{0} s{1} DB 1 REPLACE",
};
constexpr std::array<std::string_view, 8> kRegionReads{
    "GET {{a}}s{}",  "GET s{}",         "GET t{}",
    "HLEN h{}",      "LRANGE l{} 0 -1", "ZRANGE z{} 0 -1 WITHSCORES",
    "SORT {{a}}e{}", "XRANGE x{} - +",
};

class RegionHistory {
 public:
  explicit RegionHistory(uint64_t seed) : regions_(seed, {3, 1, seed % 4 == 0 ? 3U : 1U}) {
    for (unsigned region = 0; region < kRegions; ++region) {
      SimNode::Options& options = regions_[region].options();
      options.policy = storage::SyncPolicy::always;
      options.store.large_collection_bytes = 8 << 10;
      options.store.checkpoint_bytes_min = 16 << 10;
      options.ranges.page_bytes = 4 << 10;
      options.source.page_keys = 16;
      if (seed % 2 == 1) options.replicator.recent_dots = 16;
      if (seed % 3 == 2) options.store.memory_bytes_max = 256 << 10;
    }
  }

  void run() {
    regions_.start();
    for (unsigned key = 0; key < kKeys; ++key) {
      std::string fields;
      for (unsigned i = 0; i < kValues; ++i) fields += fmt::format(" f{0} {0}", i);
      ASSERT_EQ(regions_.run(0, fmt::format("HSET h{}{}", key, fields)).front(), ':');
    }
    ASSERT_TRUE(regions_.link()) << regions_.describe();
    for (unsigned phase = 0; phase < 12; ++phase) {
      inject_fault();
      const uint64_t pause_us = below(3) == 0 ? 60 * kMs : 5 * kMs;
      for (unsigned i = 0; i < 60; ++i) {
        regions_.world().run_for(pause_us);
        write(below(kRegions));
      }
    }
    repair();
    regions_.world().run_for(3 * kSecond);
    ASSERT_TRUE(regions_.settle()) << regions_.describe();
    regions_.world().run_for(3 * kSecond);
    for (unsigned region = 0; region < kRegions; ++region) check(region);
  }

 private:
  static constexpr unsigned kRegions = 3, kKeys = 3, kValues = 600;
  struct Counter {
    int64_t acknowledged = 0, uncertain = 0;
  };

  unsigned below(size_t end) { return static_cast<unsigned>(regions_.world().random().below(end)); }
  // Few slots, so that tombstones are worth purging.
  static std::string unique_key(size_t number) {
    return fmt::format("{{{}}}u{}", number % 2, number);
  }

  void write(unsigned region) {
    Counter& counter = counters_.at(below(kKeys));
    const std::string reply =
        regions_.run(region, fmt::format("INCR c{}", &counter - counters_.data()));
    if (reply.starts_with(':')) ++counter.acknowledged;
    if (reply.empty() || reply.starts_with("-UNCERTAIN")) ++counter.uncertain;
    const std::string_view pattern = kRegionWrites.at(below(kRegionWrites.size()));
    regions_.run(region, fmt::format(fmt::runtime(pattern), below(kKeys), below(kValues)));
    if (below(60) == 0) in_database_1(region, "FLUSHDB");
    exists_.empty() || below(2) == 0 ? create_key(region) : delete_key(region);
  }

  std::string in_database_1(unsigned region, const std::string& command) {
    regions_.run(region, "SELECT 1");
    std::string reply = regions_.run(region, command);
    regions_.run(region, "SELECT 0");
    return reply;
  }

  void create_key(unsigned region) {
    const std::string key = unique_key(exists_.size());
    const bool is_set = regions_.run(region, "SET " + key + " v") == "+OK\r\n";
    exists_.push_back(is_set ? std::optional(true) : std::nullopt);
    if (!is_set || below(10) != 0) return;
    const std::string confirmed = regions_.run(region, "DYN.WAIT 2 200");
    int64_t lacking = 0;
    for (unsigned other = 0; other < kRegions; ++other) {
      lacking += regions_.run(other, "EXISTS " + key) == ":0\r\n" ? 1 : 0;
    }
    EXPECT_LE(std::stoll(confirmed.substr(1)) + lacking, 2) << "DYN.WAIT for " << key;
  }

  void delete_key(unsigned region) {
    const size_t number = below(exists_.size());
    const std::string reply = regions_.run(region, "DEL " + unique_key(number));
    if (reply == ":1\r\n") exists_[number] = false;
    if (!reply.starts_with(':') && exists_[number] != false) exists_[number].reset();
  }

  void inject_fault() {
    const unsigned region = below(kRegions), other = (region + 1 + below(2)) % kRegions;
    SimCluster& cluster = regions_[region];
    const unsigned node = below(std::max(cluster.size() - 1, 1U));
    switch (below(9)) {
      case 0:
        return regions_.cut(region, other);
      case 1:
        return regions_.block(region, other);
      case 2:
        return regions_.isolate(region);
      case 3:
        if (std::exchange(has_joined_, true)) return;
        return regions_[0].join(3);
      case 4:
        repair();
        regions_.world().run_for(below(1500) * kMs);  // into the catch-up
        [[fallthrough]];
      case 5:
        if (!down_.try_emplace(region, node).second) return;
        cluster.crash(node);
        return cluster.node(node).disk().lose_power();
      case 6:
        for (unsigned i = 0; i < regions_[other].size(); ++i) {
          regions_.network().cut(cluster.node(node).number(), regions_[other].node(i).number());
        }
        return;
      default:
        return repair();
    }
  }

  void repair() {
    regions_.heal();
    for (const auto& [region, node] : std::exchange(down_, {})) regions_[region].start(node);
  }

  void check(unsigned region) {
    SCOPED_TRACE(SimRegions::name_of(region));
    for (unsigned key = 0; key < kKeys; ++key) {
      const std::string reply = regions_.run(region, fmt::format("GET c{}", key));
      const int64_t count = std::stoll(reply.substr(reply.find('\n') + 1));
      EXPECT_GE(count, counters_.at(key).acknowledged);
      EXPECT_LE(count, counters_.at(key).acknowledged + counters_.at(key).uncertain);
      std::string fields = fmt::format("HMGET h{}", key);
      for (unsigned i = 0; i < kValues; ++i) fields += fmt::format(" f{}", i);
      EXPECT_TRUE(regions_.run(region, fields) == regions_.run(0, fields)) << "h" << key;
      for (const std::string_view pattern : kRegionReads) {
        const std::string read = fmt::format(fmt::runtime(pattern), key);
        EXPECT_EQ(regions_.run(region, read), regions_.run(0, read)) << read;
      }
    }
    for (size_t number = 0; number < exists_.size(); ++number) {
      const std::string read = "EXISTS " + unique_key(number);
      EXPECT_EQ(regions_.run(region, read), exists_[number]
                                                ? fmt::format(":{:d}\r\n", *exists_[number])
                                                : regions_.run(0, read))
          << read;
    }
    EXPECT_EQ(in_database_1(region, "DBSIZE"), in_database_1(0, "DBSIZE"));
    check_replicas(regions_[region]);
  }

  // Reads would repair a replica, or not use it at all.
  void check_replicas(SimCluster& cluster) {
    for (unsigned i = 0; i < cluster.size(); ++i) {
      for (SimNode::Shard& shard : cluster.node(i).shards()) {
        const cluster::ClusterView& view = *shard.cluster->view();
        for (uint16_t slot = 0; slot < object::kSlots; ++slot) {
          if (!shard.store->shape().owns(slot) || !view.holds(slot, view.self())) continue;
          const uint64_t live = shard.store->table().counts(0, slot).live;
          EXPECT_EQ(live_keys_.try_emplace(slot, live).first->second, live) << "slot " << slot;
          shard.store->table().visit_slot(0, slot, 0, [&](uint64_t, const storage::Entry* entry) {
            const uint64_t digest = storage::is_visible(entry) ? shard.store->digest_of(*entry) : 0;
            EXPECT_EQ(digests_.emplace(entry->key(), digest).first->second, digest) << entry->key();
            return true;
          });
        }
      }
    }
  }

  SimRegions regions_;
  std::array<Counter, kKeys> counters_;
  std::vector<std::optional<bool>> exists_;  // for each key that is written once; none: uncertain
  std::map<unsigned, unsigned> down_;        // at most one node of each region
  bool has_joined_ = false;
  std::map<uint16_t, uint64_t> live_keys_;
  std::map<std::string, uint64_t> digests_;
};

}  // namespace

void run_region_history(uint64_t seed) {
  SCOPED_TRACE(fmt::format("QUORATE_SEED={}", seed));
  RegionHistory(seed).run();
}

}  // namespace quorate::sim
