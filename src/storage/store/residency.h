// Residency: which keys of a shard are in memory.
//
// Loads cold keys when a command needs them, demotes clean entries under memory pressure (a clock
// hand with a second chance), really evicts where a cache policy says so, and warms memory after a
// start while there is room; a cache warms whenever it has cold rows. Work per turn is bounded.
// Thread: the shard's. See docs/internals/storage.md.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <boost/unordered/unordered_flat_set.hpp>
#include <deque>
#include <functional>
#include <memory>
#include <vector>

#include "quorate/storage/store/shard_store.h"

#include "storage/store/coordinator_share.h"
#include "storage/store/row_unpacker.h"

namespace quorate::storage {

class Residency {
 public:
  explicit Residency(ShardStore& store);

  using Done = std::move_only_function<void(runtime::Status)>;
  void load(const object::Key& key, Done done);
  // The same at once: the shard waits for the disk.
  runtime::Status load_here(const object::Key& key);
  bool loading() const { return !loading_.empty(); }  // anything
  bool loading(const object::Key& key) const {
    return !loading_.empty() && loading_.contains({key.slot, key.db, key.hash});
  }
  // For recovery, which has read the row itself.
  runtime::Status load_to_replay(const ColdResult& row);
  // … and whose keys are wanted only if they saw what their slot's clock does not say.
  runtime::Status load_ahead(const RowStore::Row& row);
  // Asks for what the turn wants from disk, and makes room. Before the turn's journal batch is
  // written, so that what is evicted is journaled and replicated with the turn.
  void end_turn();
  void start_warming();
  bool out_of_memory() const { return out_of_memory_; }

 private:
  struct RowKeyHash {
    size_t operator()(const RowKey& key) const {
      return key.hash ^ key.slot ^ size_t { key.db } << 32;
    }
  };

  void read_wanted();
  void take_arrived();
  void loaded(ColdResult& result);
  runtime::Status take(ColdResult& result);
  runtime::Status admit(const RowKey& key, std::string_view row);
  void admit(const RowKey& at, std::vector<OwnedEntry> entries);
  void admit(const object::Key& key, OwnedEntry entry);
  ColdReader::Prepare unpacking();
  bool must_demote() const;
  uint64_t memory_limit() const;
  bool release_segments();
  void demote_some();
  bool demote_slot(uint16_t db, uint16_t slot, size_t& budget);
  bool demotes_keys(uint16_t slot) const;
  bool demotable(const Entry* entry, uint16_t db, uint16_t slot) const;
  bool has_too_much() const;
  void evict_some(uint64_t created);
  enum class Evicted : uint8_t {
    one,
    none,   // the policy admits none
    later,  // perhaps further on, in another turn
  };
  Evicted evict_one();
  uint64_t candidates() const;
  bool has_victims(uint16_t db, uint16_t slot) const;
  void list_databases();
  unsigned count_places() const;
  RowKey behind(const RowKey& place) const;
  void relieve_disk();
  void end_warming();
  bool has_free_memory() const;
  bool evicts_to_warm() const;
  bool is_to_be_warmed(uint16_t db, uint16_t slot, bool free_memory) const;
  void warm();

  ShardStore& store_;
  boost::unordered_flat_map<RowKey, std::vector<Done>, RowKeyHash> loading_;
  std::vector<RowKey> wanted_;
  boost::unordered_flat_set<RowKey, RowKeyHash> read_here_;  // since they are being loaded
  struct Arrived {
    std::vector<ColdResult> results;
    uint64_t flushes;  // when they were asked for
    size_t taken = 0;
  };
  std::deque<Arrived> arrived_;  // and not yet taken
  std::shared_ptr<const RowUnpacker> unpacker_;
  bool out_of_memory_ = false;
  std::vector<uint16_t> databases_;  // in use, other than 0, as list_databases() found them

  uint64_t relief_checkpoint_ = UINT64_MAX;
  uint64_t relief_bytes_ = 0;

  struct Victim {
    Entry* entry = nullptr;
    object::Key key;
    uint64_t score = 0;
  };
  RowKey victims_from_;     // the next to be evicted
  size_t barren_ = 0;       // entries that were looked at since one could go
  bool none_left_ = false;  // when all had been looked at last
  uint64_t barren_us_ = 0;  // what that took
  // It looks again then, or when there are others.
  uint64_t barren_until_us_ = 0, barren_candidates_ = 0;
  CoordinatorShare share_;
  uint64_t created_keys_ = 0;  // of the store, at the end of the last turn

  RowKey hand_;                 // the next to be demoted
  uint64_t hand_until_us_ = 0;  // of the turn
  bool may_demote_ = false;     // something that the hand has met, now or in its next round
  uint64_t nothing_until_us_ = 0, nothing_since_ = 0;  // a time, a number of checkpoints
  std::vector<std::pair<uint64_t, Entry*>> victims_;

  // Warming.
  bool warming_ = false;
  bool warmed_once_ = false;
  uint64_t warm_again_us_ = UINT64_MAX;  // not during recovery
  RowKey warm_from_;
};

}  // namespace quorate::storage
