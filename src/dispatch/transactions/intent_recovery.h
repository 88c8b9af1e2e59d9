// IntentRecovery completes the distributed transactions whose participant or transaction
// coordinator has failed (docs/internals/distributed-transactions.md, "Failures").
//
// An intent is the replicated prepare record of a slot (intent_commit.h). It is an *orphan* if this
// shard no longer has the transaction's in-memory state, its branch. The leader of the slot then
// asks the deciding group for the outcome at once, and applies or erases the intent. No timeout
// ends an intent. Other replicas ask much later, and only in order to erase records whose erasure
// they have missed.
//
// The hidden key of a large value (value_spill.h) is removed if it has neither a branch nor an
// intent. That needs no inquiry, which would abort a transaction that is still writing the key.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/async.h"
#include "quorate/storage/store/consensus/intent_table.h"

#include "dispatch/transactions/intent_participant.h"

namespace quorate::redis {

class IntentRecovery {
 public:
  // REQUIRES: both outlive it.
  IntentRecovery(DispatchEnv& env, IntentParticipant& participant)
      : env_(env), participant_(participant) {}

  // Starts the recovery of each transaction whose prepare or commit records have been left over for
  // long enough. Call it regularly while the shard has such records.
  void check();
  // Whether a slot that this node leads has a prepare record, or the record of a partly restored
  // key, whose transaction no longer runs on this shard.
  bool has_orphans() const;

 private:
  struct Commit {
    uint64_t since_us = 0;  // when check() has first seen one of its records
    bool is_resolving = false;
  };

  const storage::IntentTable& intents() const;
  bool leads(uint16_t slot) const;
  bool has_branch(const storage::CommitId& commit) const;
  // Returns the ids of this shard's prepare records and commit record for the commit.
  std::vector<storage::RecordId> records_of(const storage::CommitId& commit) const;
  bool is_abandoned(const storage::RecordId& owner) const;
  runtime::Async<void> abandon(storage::RecordId owner);
  runtime::Async<void> resolve(storage::CommitId commit, uint16_t deciding_slot);
  runtime::Async<void> complete(storage::CommitId commit, uint16_t deciding_slot);

  DispatchEnv& env_;
  IntentParticipant& participant_;
  std::map<storage::CommitId, Commit> commits_;
  std::set<storage::RecordId> abandoning_;
};

}  // namespace quorate::redis
