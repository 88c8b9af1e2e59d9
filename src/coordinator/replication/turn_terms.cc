#include "quorate/coordinator/replication/turn_terms.h"

#include <algorithm>

#include "coordinator/election/group.h"

namespace quorate::coordinator {

TurnTerms::TurnTerms(std::span<const OpenedTurn> turns, const object::NodeId& receiver,
                     std::string& body) {
  for (const OpenedTurn& turn : turns) {
    if (!std::ranges::binary_search(turn.log->group().voters, receiver)) continue;
    body += kTurnHeaderFollows;
    terms_.push_back({turn.group, turn.log, body.size()});
    wire::append(body, turn.header);
  }
  if (!terms_.empty()) body += kTurnHeadersEnd;
}

void TurnTerms::update(std::string& body) const {
  for (const Term& term : terms_)
    TurnHeader::set_committed(body, term.offset, term.log->committed());
}

bool TurnTerms::has_ended(uint64_t turn) const {
  return std::ranges::any_of(terms_, [turn](const Term& term) {
    const bool is_superseded = term.group->hard_state().promised != term.log->term();
    return !term.group->is_current() || (is_superseded && term.log->committed() < turn);
  });
}

void TurnTerms::on_acknowledged(const object::NodeId& receiver, uint64_t turn) const {
  for (const Term& term : terms_) term.group->acknowledge(*term.log, receiver, turn);
}

// Reports a refusal to each term's group. If the message has several terms, `superseded` does not
// say which is stale, so no group steps down yet: each finds out with another InstallRequest.
void TurnTerms::on_refused(const object::NodeId& receiver, Refusal why) const {
  const bool is_superseded = why == Refusal::superseded && terms_.size() == 1;
  for (const Term& term : terms_) term.group->on_refused(*term.log, receiver, is_superseded);
}

}  // namespace quorate::coordinator
