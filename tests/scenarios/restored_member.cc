#include "scenarios/restored_member.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <map>
#include <utility>
#include <vector>

#include "quorate/coordinator/rebalancing/slot_sweep.h"

#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

class RestoreHistory {
 public:
  explicit RestoreHistory(uint64_t seed)
      : cluster_(seed, kNodes, {}, {.delay = {50, 3000}}),
        old_(static_cast<unsigned>(seed % kNodes)),
        other_((old_ + 1) % kNodes) {
    if (seed % 2 == 0) cluster_.options().source.page_keys = 7;
    cluster_.options().compress_in_some(seed);
  }

  std::string run(Restored how) {
    cluster_.start();
    wait_s(3);
    write_keys_to_remove();
    write_round();
    std::map<unsigned, SimNode::Snapshot> copies;
    copies[old_] = copy_old_member(how);
    write_round();
    if (how == Restored::all_disks) copies[other_] = cluster_.node(other_).snapshot();
    write_round();
    remove_keys_and_reap();
    const unsigned third = (other_ + 1) % kNodes;
    if (how == Restored::all_disks) copies[third] = cluster_.node(third).snapshot();
    for (const auto& [node, copy] : copies) cluster_.crash(node);
    for (const auto& [node, copy] : copies) cluster_.node(node).restore(copy);
    wait_s(2);
    for (const auto& [node, copy] : copies) cluster_.start(node);
    wait_s(10);
    check("after the restore");
    write_round();
    check("after new writes");
    cluster_.run(other_, {"DYN.REPAIR", std::to_string(cluster_.slot_of("{gone}"))});
    cluster_.crash(old_);
    cluster_.start(old_);
    wait_s(5);
    check("after DYN.REPAIR and a restart");
    return violation_;
  }

 private:
  static constexpr unsigned kNodes = 3;
  static constexpr int kChanged = 12, kRemoved = 40;

  static std::string bulk_of(const std::string& text) {
    return fmt::format("${}\r\n{}\r\n", text.size(), text);
  }
  static std::string removed_key(int i) { return "{gone}" + std::to_string(i); }
  void wait_s(uint64_t seconds) { cluster_.world().run_for(seconds * kSecond); }
  void fail(const std::string& what) {
    if (violation_.empty()) violation_ = what;
  }
  void write(const redis::Words& words) {
    const std::string reply = cluster_.run(other_, words);
    if (reply.empty() || reply[0] == '-') fail(fmt::format("{}: {}", fmt::join(words, " "), reply));
  }

  void write_keys_to_remove() {
    for (int i = 0; i < kRemoved; ++i) {
      const std::string key = removed_key(i);
      const std::vector<redis::Words> ways = {
          {"SET", key, "old"}, {"INCRBY", key, "7"}, {"HSET", key, "f", "v"}, {"RPUSH", key, "e"}};
      write(ways[static_cast<size_t>(i) % ways.size()]);
    }
    write({"SET", "{gone}stays", "here"});
    expected_[{"GET", "{gone}stays"}] = bulk_of("here");
  }

  void write_round() {
    const std::string round = std::to_string(++rounds_);
    for (int i = 0; i < kChanged; ++i) {
      const std::string counter = "counter-" + std::to_string(i);
      write({"SET", key_of(i), round});
      write({"INCR", counter});
      expected_[{"GET", key_of(i)}] = expected_[{"GET", counter}] = bulk_of(round);
    }
    wait_s(2);
  }

  SimNode::Snapshot copy_old_member(Restored how) {
    if (how == Restored::cold && !cluster_.node(old_).stop_cleanly()) fail("no clean stop");
    SimNode::Snapshot copy = cluster_.node(old_).snapshot();
    if (how == Restored::cold || how == Restored::crashed) {
      cluster_.crash(old_);
      cluster_.start(old_);
      wait_s(5);
    }
    return copy;
  }

  void remove_keys_and_reap() {
    for (int i = 0; i < kRemoved; ++i) {
      write({"DEL", removed_key(i)});
      expected_[{"EXISTS", removed_key(i)}] = ":0\r\n";
    }
    for (int round = 0; round < 5; ++round) {
      for (unsigned node = 0; node < kNodes; ++node) cluster_.run(node, {"BGREWRITEAOF"});
      cluster_.world().run_for(coordinator::SlotSweep::kEveryUs);
    }
    for (unsigned node = 0; node < kNodes; ++node) {
      if (cluster_.node(node).find(removed_key(0)) != nullptr) fail("no tombstone was reaped");
    }
    // A counter that begins anew must not get its old total back.
    write({"INCR", removed_key(1)});
    expected_.erase({"EXISTS", removed_key(1)});
    expected_[{"GET", removed_key(1)}] = bulk_of("1");
    wait_s(2);
  }

  void check(const char* when) {
    for (unsigned node = 0; node < kNodes; ++node) {
      // Before any read repairs it.
      for (int i = 2; i < kRemoved; ++i) {
        if (!storage::is_visible(cluster_.node(node).find(removed_key(i)))) continue;
        fail(fmt::format("{}, node {} has {} again", when, node, removed_key(i)));
      }
      for (const auto& [words, expected] : expected_) {
        const std::string reply = cluster_.run(node, words);
        if (reply == expected) continue;
        fail(fmt::format("{}, {} at node {}: {}", when, fmt::join(words, " "), node, reply));
      }
    }
  }

  SimCluster cluster_;
  const unsigned old_, other_;
  int rounds_ = 0;
  std::map<redis::Words, std::string> expected_;  // replies by request
  std::string violation_;
};

}  // namespace

std::string restore_members(uint64_t seed, Restored how) { return RestoreHistory(seed).run(how); }

}  // namespace quorate::sim
