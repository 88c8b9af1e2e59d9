// ChangeApplier: makes changes on this shard that an operation has tried before, here or where its
// keys were coordinated then: all in one turn, so that a replica has all of them or none.
//
// prepare(), then make() once the keys() may be changed. Thread: the shard's.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "quorate/dispatch/transactions/transaction_records.h"
#include "quorate/object/change.h"
#include "quorate/object/key.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

class ShardEngine;

class ChangeApplier : public std::enable_shared_from_this<ChangeApplier> {
 public:
  ChangeApplier(ShardEngine& engine, TransactionChanges changes)
      : engine_(engine), slots_(std::move(changes)) {}

  // Decodes the changes, when their actors are known here.
  void prepare(std::move_only_function<void(runtime::Status)> prepared);
  // Each once.
  std::span<const object::Key> keys() const { return keys_; }
  std::vector<uint16_t> slots() const;
  // `origin`: Request::origin. REQUIRES: the keys are in memory, and no other command uses them in
  // this turn.
  runtime::Status make(uint64_t origin);
  // As a replica does, without sending them on. REQUIRES: the same.
  void apply_here();

 private:
  runtime::Status decode(std::span<const object::ActorId> handles);

  ShardEngine& engine_;
  const TransactionChanges slots_;
  std::vector<size_t> actors_;  // of all batches, by their place among the handles
  std::deque<object::KeptChange> changes_;
  std::vector<object::Key> keys_;
};

}  // namespace quorate::redis
