// plan_election() decides from the votes which tails a new leader adopts or discards, and from whom
// it fetches (docs/internals/elections.md, "An election"). A *tail* is a replica's keys with
// uncommitted changes (tail.h), and a *receipt* is a recorded reply (receipts.h). Thread: any; it
// is pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "quorate/runtime/error.h"

#include "coordinator/election/election_messages.h"

namespace quorate::coordinator {

// The uncommitted keys of another replica, which this one has to copy.
struct AdoptedTail {
  object::NodeId source{};
  std::string keys;
  std::string records;  // the updates of IntentTable that belong to its turns
};

struct ElectionPlan {
  // The leader of the latest term that the voters know, or all zeros if they know none.
  object::NodeId previous_leader{};
  // The other voters whose data is committed or adopted, in ascending order.
  std::vector<object::NodeId> sources;
  std::vector<AdoptedTail> adopted;
  // The other voters that make the majority. Only they are asked to install the term at first.
  std::vector<object::NodeId> installers;
  // Set if the candidate must discard its own uncommitted changes. It then overwrites those keys
  // with this voter's copies.
  std::optional<object::NodeId> discards_from;
  bool is_discard_final = false;  // No other voter has the discarded changes.
  bool fetches_all = true;        // The candidate pulls all slots from the sources.
  // A majority has lost its data, so committed changes may be missing.
  bool is_unverified = false;
  // The recorded replies of exactly those writes of the last term that are kept, if all are known.
  std::optional<ReceiptLog> receipts;
  // The recorded replies that the previous leader took over from the term before its own. They are
  // known only if that leader votes, and has sent no log entry in its term.
  std::optional<ReceiptLog> inherited_receipts;
  std::string records;  // the updates of IntentTable that the new term begins with

  // ---- power loss and damage
  storage::Rollback rollback;  // of earlier terms
  // If this is set, the election is a rollback after a power loss: the group returns to this
  // position, at which one of the voters is, and undoes all later turns.
  std::optional<storage::Position> rolls_back_to;
  // The voter with which the candidate compares its slots (Divergence), if the candidate is damaged
  // or may have changes that a rollback has undone.
  std::optional<object::NodeId> compares_with;
};

struct Electorate {
  size_t majority = 0;
  size_t voters = 0;  // without the `removed` ones, whose data counts as lost
  size_t removed = 0;
  bool may_roll_back = false;
  bool has_waited = false;  // The delay before a rollback has passed.
};

// Decides from the votes which uncommitted changes the new leader keeps, and from whom it fetches.
// Fails if more votes are needed. REQUIRES: all are granted, and the first is the candidate's own.
runtime::Result<ElectionPlan> plan_election(std::span<const Vote> votes,
                                            const Electorate& electorate);

}  // namespace quorate::coordinator
