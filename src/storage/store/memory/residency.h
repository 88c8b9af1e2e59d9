// Residency decides which keys of a shard are in memory.
//
// It loads cold keys when a command needs them. Under memory pressure it demotes clean entries to
// disk with the CLOCK (second chance) algorithm, unless the Evictor removes keys instead. After a
// start it warms memory with cold keys while there is room, and a cache does so whenever it has
// cold rows. The work per turn is bounded. Thread: the shard's. See docs/internals/storage.md.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <boost/unordered/unordered_flat_set.hpp>
#include <deque>
#include <functional>
#include <memory>
#include <vector>

#include "quorate/storage/store/removal/key_pools.h"
#include "quorate/storage/store/shard_store.h"

#include "storage/store/memory/row_unpacker.h"
#include "storage/store/removal/tombstone_dropper.h"

namespace quorate::storage {

class Residency {
 public:
  explicit Residency(ShardStore& store);

  using Done = std::move_only_function<void(runtime::Status)>;
  void load(const object::Key& key, Done done);
  // Loads the key synchronously, which blocks the shard.
  runtime::Status load_blocking(const object::Key& key);
  bool loading() const { return !loading_.empty(); }  // whether any key is being loaded
  bool loading(const object::Key& key) const {
    return !loading_.empty() && loading_.contains({key.slot, key.db, key.hash});
  }
  // Loads the keys of a row that recovery has read.
  runtime::Status load_to_replay(const ColdResult& row);
  // The same, but only if the context of one of the keys is ahead of the slot clock.
  runtime::Status load_ahead(const RowStore::Row& row);
  // Starts the turn's reads, and demotes keys if memory is short.
  void end_turn();
  // Whether the memory of any pool (key_pools.h) is so short that keys are demoted.
  bool must_demote() const;
  // Demotes keys until memory is not short, or none can be demoted. It blocks the shard meanwhile.
  void demote_excess();
  void start_warming();
  // Makes the reads in flight start over, because a flush or the erasure of its rows outdates them.
  void invalidate_reads() { ++flushes_; }
  // Whether a common pool that is no cache exceeds its memory limit with what cannot be demoted.
  bool is_out_of_memory() const;

 private:
  struct RowKeyHash {
    size_t operator()(const RowKey& key) const {
      return key.hash ^ key.slot ^ size_t{key.db} << 32;
    }
  };

  void read_wanted();
  void process_arrived();
  void loaded(ColdResult& result);
  runtime::Status admit_result(ColdResult& result);
  runtime::Status admit(const RowKey& key, std::string_view row);
  void admit(const RowKey& at, std::vector<OwnedEntry> entries);
  void admit(const object::Key& key, OwnedEntry entry);
  ColdReader::Prepare unpacking();
  uint64_t common_bytes() const;
  uint64_t memory_limit() const;
  bool must_demote(const KeyPool& pool) const;
  bool release_segments();
  void demote_some();
  bool demote_slot(uint16_t db, uint16_t slot, size_t& budget);
  bool demotes_keys(uint16_t db, uint16_t slot) const;
  bool demotable(const Entry* entry, uint16_t db, uint16_t slot) const;
  void end_warming();
  bool has_free_memory(const KeyPool& pool) const;
  bool evicts_to_warm(const KeyPool& pool) const;
  bool is_to_be_warmed(uint16_t db, uint16_t slot) const;
  void warm();

  ShardStore& store_;
  StoreCore& core_;
  TombstoneDropper dropper_{store_};
  boost::unordered_flat_map<RowKey, std::vector<Done>, RowKeyHash> loading_;
  std::vector<RowKey> wanted_;
  // Rows whose keys were in memory at some time during their load, and so may have changed.
  boost::unordered_flat_set<RowKey, RowKeyHash> maybe_outdated_;
  struct Arrived {
    std::vector<ColdResult> results;
    uint64_t flushes;  // flushes_ when the read began
    size_t taken = 0;
  };
  uint64_t flushes_ = 0;         // calls of invalidate_reads()
  std::deque<Arrived> arrived_;  // results that are not processed yet
  std::shared_ptr<const RowUnpacker> unpacker_;

  RowKey hand_;                 // the clock hand of demotion
  uint64_t hand_until_us_ = 0;  // when this turn's demotion must end
  bool may_demote_ = false;     // whether the hand has met an entry that it can demote now or later
  uint64_t nothing_until_us_ = 0, nothing_since_ = 0;  // no demotion before this time or checkpoint
  std::vector<std::pair<uint64_t, Entry*>> victims_;

  // Warming.
  bool warming_ = false;
  bool warmed_once_ = false;
  uint64_t warm_again_us_ = UINT64_MAX;  // no warming during recovery
  RowKey warm_from_;
};

}  // namespace quorate::storage
