// plan_election() decides from the votes what the winner of an election must adopt, discard and
// fetch (docs/internals/elections.md, "An election"). Thread: any; it is a pure function.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "quorate/runtime/error.h"

#include "coordinator/election/election_messages.h"

namespace quorate::coordinator {

// The tail of another replica, which this one has to copy.
struct AdoptedTail {
  object::NodeId source{};
  std::string keys;
  std::string records;  // the updates of IntentTable that belong to its turns
};

struct ElectionPlan {
  // The coordinator of the latest term that the responding replicas know. It is all zeros if they
  // know no term.
  object::NodeId last_winner{};
  // The other voters whose data is committed or adopted, in ascending order.
  std::vector<object::NodeId> sources;
  std::vector<AdoptedTail> adopted;
  // The other voters that make the majority. Only they are asked to install the proposed term.
  std::vector<object::NodeId> installers;
  // If the candidate's own tail is discarded, this is the source of its keys.
  std::optional<object::NodeId> discards_from;
  bool is_discard_final = false;  // No other voter has a tail with the discarded turns.
  bool fetches_all = true;        // The candidate pulls all slots from the sources.
  // A majority is given up or damaged, so committed changes may be lost.
  bool is_unverified = false;
  // The receipts of exactly those turns of the last term that are kept, if the voters know them.
  std::optional<ReceiptLog> receipts;
  // What the winner of the last term has adopted, if it has opened no turn.
  std::optional<ReceiptLog> inherited_receipts;
  std::string records;  // the updates of IntentTable that the new term begins with

  // ---- power loss and damage
  storage::Rollback rollback;  // of earlier terms
  // If this is set, the election is a rollback to the state of one voter, which has this position.
  std::optional<storage::Position> rolls_back_to;
  // The candidate may have changes that the group has given up, and compares its slots with this
  // source's.
  std::optional<object::NodeId> compares_with;
};

struct Electorate {
  size_t majority = 0;
  size_t voters = 0;  // without those that are given up
  size_t removed = 0;
  bool may_roll_back = false;
  bool has_waited = false;  // for absent voters, as long as a rollback has to
};

// `votes` are granted and begin with the candidate's own. The error says which voter is missing.
runtime::Result<ElectionPlan> plan_election(std::span<const Vote> votes,
                                            const Electorate& electorate);

}  // namespace quorate::coordinator
