// UseReports notifies the other replicas of a key that it was used here, so that LRU and LFU
// eviction, OBJECT IDLETIME and OBJECT FREQ count the commands at all nodes.
//
// Under LRU and LFU all replicas get the reports, because any of them may choose the key for
// eviction. So do the leaders in linked regions, whose evictions remove the key here too. Reports
// are best effort, and a lost one is not sent again.
//
// Thread: the shard's. See docs/internals/eviction.md, "In a cluster".
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/cluster_view.h"
#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/rebalancing/linked_regions.h"
#include "quorate/runtime/loop.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::coordinator {

struct UseReport {
  wire::KeyName key;
  uint64_t uses = 0;  // what the LFU counter has grown by, as a number of uses
  void fields(this auto& self, auto& io) { io(self.key, self.uses); }
};

class UseReports final : private storage::UseObserver {
 public:
  // A batch of reports is sent this long after its first key access, and has each key once.
  static constexpr uint64_t kBatchUs = 50'000;
  // Until a batch has this many keys, every use is reported. After that, a key is added only for
  // its first use in a period of several seconds.
  static constexpr size_t kPromptKeys = 512;
  // Longer keys are not reported.
  static constexpr size_t kKeyBytesMax = size_t{64} << 10;

  // Receives other nodes' reports from now on. REQUIRES: the arguments outlive this object.
  UseReports(runtime::Loop& loop, cluster::PeerCalls& calls, storage::ShardStore& store);
  ~UseReports() override;
  UseReports(const UseReports&) = delete;
  UseReports& operator=(const UseReports&) = delete;

  void receive(std::span<const UseReport> reported);
  void set_view(std::shared_ptr<const cluster::ClusterView> view);
  void set_regions(LinkedRegions* regions) { regions_ = regions; }

 private:
  struct Use {
    size_t name_offset = 0, name_bytes = 0;  // in names_
    uint64_t uses = 0;
    uint16_t slot = 0;
    uint32_t location = 0;
    bool is_for_all = false;  // If false, only the leader gets it, for OBJECT IDLETIME.
  };

  // storage::UseObserver
  void used(const object::Key& key, uint32_t access_before, uint32_t access_after) override;

  void add(const object::Key& key, uint64_t uses, bool is_for_all);
  void send_batch();

  runtime::Loop& loop_;
  cluster::PeerCalls& calls_;
  storage::ShardStore& store_;
  std::shared_ptr<const cluster::ClusterView> view_;
  LinkedRegions* regions_ = nullptr;
  std::vector<Use> batch_;
  std::string names_;
  boost::unordered_flat_map<uint64_t, size_t> indexes_;  // in batch_, by hash and database
  size_t prompt_keys_ = kPromptKeys;
  uint64_t created_keys_ = 0;  // the store's count when the last batch was sent
  std::unique_ptr<runtime::Timer> timer_;
};

}  // namespace quorate::coordinator
