// JournalDependencies keeps a power cut from halving a lone node's transaction over several shards
// (docs/internals/storage.md, "Transactions over several shards").
//
// Each shard syncs its own journal, so one journal may keep a transaction's `done` marker while
// another loses its part. The marker therefore follows a record that says how far the journals with
// the other parts were written. Recovery cuts a journal before the first such record that is not
// satisfied, and a checkpoint saves nothing that a cut could remove.
//
//   body of the record (CommitState::dependencies) = (shard, position) …
//
// Thread: the shard's. Other shards read only the published positions.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "quorate/runtime/loop.h"
#include "quorate/storage/journal/journal.h"

namespace quorate::storage {

class ShardStore;
struct RecoveryTask;

class JournalDependencies {
 public:
  explicit JournalDependencies(ShardStore& store) : store_(store) {}

  bool is_connected() const { return !shards_.empty(); }
  // REQUIRES: these are all shards of the process, in order. They outlive the last turn.
  void connect(std::vector<ShardStore*> shards) { shards_ = std::move(shards); }
  // Call this after each write and each sync of the journal.
  void publish();
  // Records that what follows in this journal needs all that those shards have written so far.
  // REQUIRES: is_connected().
  void add(std::span<const unsigned> shards);
  // Calls `done`, perhaps at once, when the other journals are synced as far as this one needs.
  // REQUIRES: no earlier call is waiting.
  void when_durable(std::function<void()> done);

 private:
  JournalDependencies& of(unsigned shard) const;
  void await(std::vector<uint64_t> positions, std::function<void()> done);

  ShardStore& store_;
  std::vector<ShardStore*> shards_;
  std::atomic<uint64_t> written_{0}, synced_{0};
  bool has_new_records_ = false;  // since the last call of when_durable()
  std::unique_ptr<runtime::Timer> poll_;
};

// Cuts the journals of earlier runs until all their dependencies are satisfied. The result has only
// what was cut, including the torn tails. Errors are those of read_journals().
runtime::Result<JournalSurvey> cut_at_lost_dependencies(const RecoveryTask& task);

}  // namespace quorate::storage
