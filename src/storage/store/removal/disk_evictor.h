// DiskEvictor keeps a cache within its disk budget (disk_budget.h), by removing the keys whose rows
// the eviction policy ranks highest.
//
// The effect of an eviction on the disk shows only after a checkpoint. So evictions are paced by
// the writes: each journaled byte adds to a *debt*, the more so the fuller the disk is. Rows beyond
// the budget, as after a change of the limit, are removed in rounds, with a checkpoint after each.
//
// Rows of all strata (strata.h) are scanned on a cold-read thread, and the best eighth of them are
// loaded and removed. A victim that another node leads is left to that node (eviction_request.h).
// One that is hotter than those of another shard stays, and that shard takes over its part of the
// debt. Only the common pool (key_pools.h) has victims. Thread: the shard's. See
// docs/internals/eviction.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "quorate/storage/store/checkpoints/disk_budget.h"
#include "quorate/storage/store/removal/memory_shares.h"
#include "quorate/storage/store/shard_store.h"

#include "storage/store/removal/key_usage.h"
#include "storage/store/removal/strata.h"

namespace quorate::storage {

class DiskEvictor {
 public:
  explicit DiskEvictor(ShardStore& store);

  // Returns false if the rows exceed `max-disk`, and the policy admits no victim.
  bool end_turn();
  // Whether the debt is so large that writers must wait.
  bool is_behind() const { return state_ != State::barren && debt_bytes_ > debt_bytes_max_; }
  void add_debt(uint64_t bytes) { debt_bytes_ += static_cast<int64_t>(bytes); }

 private:
  enum class State : uint8_t {
    idle,
    scanning,
    removing,
    barren,  // A whole round has found no candidate, so the evictor rests.
  };
  enum class Excess : uint8_t { unknown, evicting, erasing };
  struct Candidate {
    RowKey row;
    std::string name;
    object::Hlc written = 0;
    EvictionRank rank;
    uint64_t bytes = 0;  // the size of its row

    object::Key key() const { return {name, row.hash, row.slot, row.db}; }
  };

  uint64_t take_written_bytes();
  void follow_writes(const DiskBudget& budget, uint64_t written_bytes);
  bool is_due() const { return debt_bytes_ > 0 || excess_ == Excess::evicting; }
  DiskDebts* other_shards() const;
  bool is_filling(const DiskBudget& budget) const;
  void collect_debt();
  void publish_coldness(const std::vector<Candidate>& victims);
  void scan();
  void scan_part(const Strata::Part& part);
  void add_rows(const Strata::Part& part, const std::vector<ColdResult>& rows);
  void add_candidates(const ColdResult& row, Census census);
  void part_scanned(const Strata::Part& part);
  void remove_best();
  bool passes_on(const Candidate& victim);
  void request_eviction(const Candidate& victim);
  void remove(const Candidate& victim);
  void note_victim(const RowKey& row, uint64_t bytes);
  void pay(uint64_t bytes);
  void rest();

  ShardStore& store_;
  StoreCore& core_;
  const KeyPool& pool_;
  State state_ = State::idle;
  Strata strata_;
  bool scans_whole_table_ = false;  // because the strata have given no candidate
  size_t scanning_ = 0;             // parts of the current sample
  // The size of the current sample, less the fraction that the limit on bytes has cut from a part.
  size_t sample_rows_ = 0, wanted_rows_ = 0;
  std::vector<Candidate> candidates_;
  size_t passed_places_ = 0;     // by scans of the whole table, since the last victim
  size_t loading_ = 0;           // victims that are being loaded
  uint64_t rest_until_us_ = 0;   // when State::barren ends
  bool none_left_ = false;       // whether the last whole round found no candidate
  uint64_t waits_until_us_ = 0;  // for another shard to collect what was passed on
  uint64_t outdated_us_ = 0;     // when the coldness must be published again
  std::unique_ptr<runtime::Timer>
      wake_up_;  // causes turns, which collect what other shards pass on

  uint64_t counted_journal_bytes_ = 0;
  int64_t debt_bytes_ = 0, debt_bytes_max_ = 0;
  uint64_t collected_bytes_ = 0;  // from other shards, since it last began a checkpoint for them
  uint64_t victim_bytes_ = 1024;  // a moving average
  Excess excess_ = Excess::unknown;
  uint64_t excess_bytes_ = 0;  // what the current round has yet to evict
};

}  // namespace quorate::storage
