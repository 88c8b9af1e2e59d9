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

struct ElectionPlan {
  std::optional<Ballot> base;  // the new term's Term::base, if that is an earlier term
  // The other voters whose data is committed or adopted, in ascending order.
  std::vector<object::NodeId> sources;
  std::string adopted;       // the keys of the adopted tails
  bool copies_tail = false;  // Some of them are those of other voters.
  // The other voters that make the majority. Only they are asked to install the proposed term.
  std::vector<object::NodeId> installers;
  // The tails of the other voters that are needed for the majority. The winner catches up in their
  // slots before it installs the term, so that these voters can replace their keys at once.
  std::string urgent;
  // If the candidate's own tail is discarded, this is the source of its keys.
  std::optional<object::NodeId> discards_from;
  bool source_is_complete = false;  // That source has every committed change of those keys.
  // A source from which the candidate must pull all slots, because no other may have the old data.
  std::optional<object::NodeId> pulls_all_from;
  bool is_complete = false;  // The candidate has every committed change already.
  // A voter that takes no part may have a tail, which only a complete replica can replace later. So
  // a majority should be complete before the term serves, in case one of them loses its disk.
  bool needs_complete_majority = false;
  bool is_forced = false;  // All tails are merged, because no voter can replace them.
  // The receipts of exactly those turns of the last term that are kept, if the voters know them.
  std::optional<ReceiptLog> receipts;
  std::string records;  // the updates of IntentTable that the new term begins with

  // ---- power loss and damage
  storage::Rollback rollback;  // of earlier terms
  // If this is set, the election is a rollback to the state of one voter, which has this position.
  std::optional<storage::Position> rolls_back_to;
  // The candidate may have changes that the group has given up, and compares its slots with this
  // source's.
  std::optional<object::NodeId> compares_with;
  bool has_forgetful_voter =
      false;  // Its copy counts for nothing, so later pulls may miss changes.
  bool is_unverified =
      false;  // No voter is known to have all turns up to some point, and no others.
};

struct Electorate {
  // During a handover, this says what the previous replicas of the group's slots have responded.
  enum class Predecessors : uint8_t {
    none,       // There is no handover.
    missing,    // Too few have stopped to accept the turns of their groups.
    undecided,  // All have stopped, but too many of them have tails.
    decided,    // Those that have stopped and have no tail have every committed change.
  };
  size_t majority = 0;
  size_t voters = 0;  // without those that are being removed from the cluster
  size_t removed = 0;
  Predecessors predecessors = Predecessors::none;
  bool may_roll_back = false;
  bool has_waited = false;  // for absent voters, as long as a rollback has to
};

// The code of the error that says that only an absent voter may have some acknowledged changes.
inline constexpr int kAwaitsAbsentVoter = 1'000'002;

// `votes` are granted and begin with the candidate's own. The error says which voter is missing.
runtime::Result<ElectionPlan> plan_election(std::span<const Vote> votes,
                                            const Electorate& electorate);

}  // namespace quorate::coordinator
