// IntentRecovery completes the distributed transactions whose branch or transaction coordinator is
// gone (docs/internals/distributed-transactions.md, "Failures").
//
// An intent without a branch is an *orphan*. The leader of its slot asks the deciding group for the
// outcome at once, and then applies or erases it. No timeout ends an intent. Other replicas ask
// much later, and only in order to erase the records that they still have by accident.
//
// A spill key without a branch and without an intent is removed. That needs no inquiry, which would
// abort a transaction that is still writing the key.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "quorate/runtime/async.h"
#include "quorate/storage/store/consensus/intent_table.h"

#include "dispatch/transactions/intent_participant.h"

namespace quorate::redis {

class IntentRecovery {
 public:
  // REQUIRES: both outlive it.
  IntentRecovery(ShardEngine& engine, IntentParticipant& participant)
      : engine_(engine), participant_(participant) {}

  // Begins what is due. Call it regularly while there are records.
  void check();
  // Whether a slot that this node leads has an orphan.
  bool has_orphans() const;

 private:
  struct Commit {
    uint64_t since_us = 0;  // when check() has first seen one of its records
    bool is_resolving = false;
  };

  const storage::IntentTable& intents() const;
  bool leads(uint16_t slot) const;
  bool has_branch(const storage::CommitId& commit) const;
  // Returns the intents and the outcome of the commit.
  std::vector<storage::RecordId> records_of(const storage::CommitId& commit) const;
  bool is_abandoned(const storage::RecordId& owner) const;
  runtime::Async<void> abandon(storage::RecordId owner);
  runtime::Async<void> resolve(storage::CommitId commit, uint16_t deciding_slot);
  runtime::Async<void> complete(storage::CommitId commit, uint16_t deciding_slot);

  ShardEngine& engine_;
  IntentParticipant& participant_;
  std::map<storage::CommitId, Commit> commits_;
  std::set<storage::RecordId> abandoning_;
};

}  // namespace quorate::redis
