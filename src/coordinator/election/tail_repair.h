// TailRepair carries out an election's decision about *tails*, the keys with uncommitted changes
// (tail.h). It overwrites this replica's discarded keys with another replica's, and copies the
// adopted ones (docs/internals/elections.md, "Tails").
//
// A copy is *staged*: it is read into memory and applied in one journal batch, so that no crash
// leaves half a turn. Keys that are discarded or cannot be staged change one by one, and the tail
// is marked as torn meanwhile. A failed or cancelled repair can be repeated. Thread: the shard's.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "quorate/coordinator/election/receipts.h"
#include "quorate/repair/key_staging.h"
#include "quorate/runtime/async.h"

#include "coordinator/election/election_parts.h"
#include "coordinator/election/election_plan.h"

namespace quorate::coordinator {

class TailRepair {
 public:
  struct Task {
    Ballot ballot;
    std::vector<AdoptedTail> adopted;
    std::vector<object::NodeId> sources;  // Together they have all changes. They are sorted.
    // Set if this replica must discard its uncommitted changes: the node whose copies replace them.
    std::optional<object::NodeId> discards_from;
    bool offers_own_changes = false;
    bool is_established = false;  // No election can adopt what this task discards.
  };

  // REQUIRES: both outlive it.
  TailRepair(const ElectionParts& parts, Receipts& receipts) : parts_(parts), receipts_(receipts) {}

  // Copies the uncommitted keys in `task.adopted`, discards this replica's own if the task says so,
  // and pulls the affected slots. REQUIRES: Tail::is_frozen(), and no other run() is under way.
  runtime::Async<runtime::Status> run(Task task);
  // Discards the uncommitted changes in `own`: it overwrites the keys with the source's copies, and
  // drops slots with an uncommitted flush. Keys and slots with a write that needed no majority are
  // spared. `is_final` says that no election can adopt the discarded changes any more.
  runtime::Async<runtime::Status> replace(TailKeys own, object::NodeId source, bool is_final);
  runtime::Async<runtime::Status> pull(object::SlotSet slots, std::vector<object::NodeId> sources);
  // Removes the keys that replace() has overwritten with `is_final` from the tail. Call it after
  // cancelling run().
  void remove_replaced();
  // The number of keys and flushed slots whose changes were discarded since the process started.
  uint64_t discarded() const { return discarded_; }

 private:
  runtime::Async<runtime::Status> request_access(object::NodeId source, ShareRequest request);
  runtime::Async<runtime::Status> copy(Ballot ballot, AdoptedTail tail);
  runtime::Async<void> apply_staged(AdoptedTail tail, repair::StagedKeys keys,
                                    uint64_t tail_version);
  runtime::Async<runtime::Status> discard(Task task, TailKeys own);
  runtime::Async<runtime::Status> replace_keys(std::vector<repair::KeyName> keys,
                                               object::NodeId source, bool is_final);

  const ElectionParts& parts_;
  Receipts& receipts_;
  uint64_t discarded_ = 0;
  std::set<TailKeys::Name> replaced_;  // replaced keys that await remove_replaced()
  std::unique_ptr<runtime::Timer> removal_timer_;
};

}  // namespace quorate::coordinator
