// TailRepair brings the keys of a frozen tail in line with the outcome of an election: it discards
// this replica's changes, and copies those that were adopted (docs/internals/elections.md,
// "Tails").
//
// The tail is torn from the first change of a key until the caller resolves it. A repair that fails
// or is cancelled can be repeated. Thread: the shard's.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "quorate/runtime/async.h"

#include "coordinator/election/election_messages.h"
#include "coordinator/election/election_parts.h"

namespace quorate::coordinator {

class TailRepair {
 public:
  struct Task {
    Ballot ballot;
    std::string adopted;                  // the keys to copy
    std::vector<object::NodeId> sources;  // the replicas that have them, in ascending order
    // The source of the keys of this replica's own tail, if that is discarded.
    std::optional<object::NodeId> discards_from;
    // If this is false, that source must first catch up with the others.
    bool source_is_complete = true;
    object::SlotSet more_slots = {};  // These are pulled from the sources, too.
    // During a handover these nodes are no voters, but may have changes that all sources lack.
    std::vector<object::NodeId> previous_replicas = {};
    bool needs_access = false;  // A source may be damaged, and then shares nothing unless asked.
  };

  // REQUIRES: the parts outlive it.
  explicit TailRepair(const ElectionParts& parts) : parts_(parts) {}

  // REQUIRES: the tail is frozen, and no other run() is under way.
  runtime::Async<runtime::Status> run(Task task);
  // Pulls each of the slots from all sources. After a timeout it fails, but the pulls go on.
  runtime::Async<runtime::Status> pull(object::SlotSet slots, std::vector<object::NodeId> sources,
                                       std::optional<uint64_t> timeout_us = std::nullopt);
  // The number of keys and flushed slots whose changes were discarded since the process started.
  uint64_t discarded() const { return discarded_; }

 private:
  runtime::Async<runtime::Status> request_access(object::NodeId source, ShareRequest request);
  runtime::Async<runtime::Status> discard(Task task, TailKeys own);
  runtime::Async<runtime::Status> replace_keys(object::NodeId source,
                                               std::vector<TailKeys::Name>& remaining);

  const ElectionParts& parts_;
  uint64_t discarded_ = 0;
};

}  // namespace quorate::coordinator
