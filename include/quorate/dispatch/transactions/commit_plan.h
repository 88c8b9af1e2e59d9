// CommitPlan is what a TransactionCoordinator hands to the protocol that commits its transaction
// (docs/internals/distributed-transactions.md). Thread: any; it is a plain value.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "quorate/coordinator/values/prepared_changes.h"
#include "quorate/dispatch/routing/destination.h"
#include "quorate/storage/store/consensus/intent_table.h"

namespace quorate::redis {

using TransactionChanges = std::vector<coordinator::SlotChanges>;

// Whether the participants release the transaction's locks after they have applied the changes.
enum class Locks : uint8_t { release, keep };

// The changes of one participant. In a commit with intents the participant keeps the changes
// itself, so only their slots are listed here.
struct Parcel {
  Destination to;
  TransactionChanges changes;
};

struct CommitPlan {
  storage::CommitId commit;
  Locks locks = Locks::release;
  std::vector<Parcel> branches;               // the participants that hold locks
  std::string effects = {};                   // DecisionEffects
  std::optional<uint16_t> receipt_slot = {};  // If set, this slot stores the commit record.
  bool has_large_values = false;              // They are written before the prepare phase.
  bool may_skip_syncs = false;                // No fsync is needed between the phases.
};

}  // namespace quorate::redis
