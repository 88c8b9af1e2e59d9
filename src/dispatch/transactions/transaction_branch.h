// TransactionBranch is the state of one distributed transaction on a participant
// (transaction_participant.h). Thread: the shard's.
#pragma once

#include <algorithm>
#include <boost/unordered/unordered_flat_set.hpp>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/coordinator/election/terms.h"
#include "quorate/coordinator/locks/slot_lock_table.h"
#include "quorate/coordinator/values/prepared_changes.h"
#include "quorate/engine/shard_env.h"

#include "dispatch/transactions/value_spill.h"

namespace quorate::redis {

struct TransactionBranch {
  // How the transaction commits (intent_commit.h, loose_commit.h).
  enum class Protocol : uint8_t { intents, loose };

  TransactionBranch(ShardEnv& env, const object::NodeId& coordinator, Protocol its_protocol)
      : from(coordinator),
        protocol(its_protocol),
        begin(env.store().journal().end_position()),
        prepared(env.store(), env.scheduler().keys().actors()) {}

  bool has_locked(const object::Key& key) const { return keys.contains(key.id()); }
  // Returns the changes that were prepared since the last call, for the transaction coordinator.
  // With Protocol::intents only their slots are returned, and the changes stay here.
  std::vector<coordinator::SlotChanges> take_new_changes() {
    return protocol == Protocol::loose ? prepared.take_new() : prepared.take_new_slots();
  }
  // Records this node's current term for the slot, because the locks are valid only in that term.
  // Returns false if this node is not the slot's leader. Protocol::loose skips both.
  bool join_term(const coordinator::Terms& served, uint16_t slot) {
    if (protocol == Protocol::loose) return true;
    const std::optional<coordinator::TermId> term = served.term_of(slot);
    if (term && !std::ranges::contains(terms, *term)) terms.push_back(*term);
    return term.has_value();
  }
  // Whether another leader may have used the keys since they were locked.
  bool has_lost_term(const coordinator::Terms& served) const {
    return !std::ranges::all_of(terms, [&](const auto& term) { return served.serves(term); });
  }

  const object::NodeId from;  // the transaction coordinator's node
  const Protocol protocol;
  const uint64_t begin;                          // the journal position when the branch began
  boost::unordered_flat_set<uint64_t> keys;      // locked, by Key::id()
  std::vector<uint16_t> slots;                   // the slots of these keys
  boost::unordered_flat_set<uint16_t> slot_set;  // the same, for lookups
  std::vector<object::Key>
      named_keys;  // The locked keys, only with Protocol::intents. They view `names`.
  std::deque<std::string> names;
  std::vector<coordinator::TermId> terms;  // the terms in which the keys were locked
  bool has_script_lock = false;
  // SlotLockTable::arrive() has admitted the branch, which must call depart().
  bool arrived = false;
  // A request is acquiring locks. If the transaction ends meanwhile, that request does the cleanup.
  bool locking = false;
  bool ended = false;
  bool has_unprepared_changes = false;  // They have taken effect without a commit.
  uint64_t last_step_us = 0;
  uint64_t lost_us = 0;  // since when the transaction coordinator has seemed gone, or 0
  uint64_t origin = 0;   // Request::origin of the prepared commands
  coordinator::PreparedChanges prepared;
  std::vector<ValueSpill> spills;  // one for each spilled key of `prepared`
  uint32_t spills_begun = 0;
  std::vector<uint16_t> flushed_slots;       // where the flushes of `prepared` apply
  std::optional<uint64_t> committing_round;  // the CommitId::round that is in progress
  uint64_t next_round = 0;                   // The commits of all earlier rounds are complete here.
  std::vector<uint16_t> intent_slots;  // It has written intents for these, in ascending order.
  // A key that has got some pieces of DYN.RESTORE without a prepare phase, but not the last.
  std::optional<repair::KeyName> partial;
};

}  // namespace quorate::redis
