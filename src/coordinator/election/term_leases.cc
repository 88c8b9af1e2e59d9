#include "coordinator/election/term_leases.h"

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <functional>
#include <map>
#include <utility>

#include "quorate/runtime/mutants.h"

#include "coordinator/election/group.h"
#include "coordinator/election/group_table.h"

namespace quorate::coordinator {
namespace {

// The holder ends its lease 1 % early, to allow for clock drift.
constexpr uint64_t kLeaseHeldUs = TermLeases::kLeaseUs / 100 * 99;

}  // namespace

TermLeases::TermLeases(const ShardElectionParts& parts) : parts_(parts) {
  parts.repair.calls.serve<Request>(std::bind_front(&TermLeases::serve, this));
}

// ---- at the leader

// Returns how many other voters must grant a lease, so that the rest cannot acknowledge a write.
// That is N - W if W is a majority, and otherwise all of them. N is the configured value, because
// the ring may not have reached it yet.
unsigned TermLeases::grants_needed() const {
  const cluster::ClusterView& view = *parts_.view;
  const unsigned others = view.quorum().replicas - 1;
  if (!view.has_strict_writes()) return others;
  return std::min(view.configured().replicas - view.quorum().write, others);
}

void TermLeases::follow_view() {
  for (Group* const group : parts_.groups.live()) update(*group);
  renew_soon();
}

void TermLeases::give_up() {
  has_given_up_ = true;
  for (Group* const group : parts_.groups.live()) group->lease().stop_holding();
  renew_soon();
}

bool TermLeases::holds(const Group& group, uint64_t now_us) {
  const uint64_t until_us = group.lease().held_until_us;
  if (runtime::mutant(runtime::Mutant::lease_never_expires)) return until_us != 0;
  return now_us < until_us;
}

void TermLeases::renew() {
  is_due_ = false;
  std::map<object::NodeId, std::vector<Entry>> by_voter;
  const auto add = [&](const Group& group, Entry entry) {
    for (const object::NodeId& voter : group.parts().voters()) {
      if (voter != parts_.view->self_id() && group.parts().is_healthy(voter))
        by_voter[voter].push_back(entry);
    }
  };
  for (const TermId& term : std::exchange(requested_, {})) {
    const Group& group = *parts_.groups.find(term.group);
    if (has_given_up_ || group.served_term() != term) add(group, {term, false});
  }
  for (Group* const group : parts_.groups.working()) {
    const std::optional<TermId> term = group->served_term();
    if (!term || has_given_up_) continue;
    requested_.push_back(*term);
    note_grant(*group, parts_.view->self_id(), parts_.loop().clock().latest_us());
    add(*group, {*term, true});
  }
  for (auto& [voter, entries] : by_voter) request(voter, std::move(entries));
}

void TermLeases::request(const object::NodeId& voter, std::vector<Entry> entries) {
  const Request request{{entries}};
  const uint64_t requested_us = parts_.loop().clock().latest_us();
  auto done = [this, voter, requested_us, entries = std::move(entries)](const auto& response) {
    if (!response || response->elements.size() != entries.size()) return;
    for (size_t i = 0; i < entries.size(); ++i) {
      Group& group = *parts_.groups.find(entries[i].term.group);
      if (has_given_up_ || group.served_term() != entries[i].term) continue;
      if (response->elements[i]) {
        note_grant(group, voter, requested_us);
      } else {
        // The voter has refused, so check whether it follows a later term. An idle leader has no
        // other way to learn that it has been deposed.
        group.confirm_term_with(voter);
      }
    }
  };
  parts_.repair.calls.call(voter, request, cluster::CallTimeout::while_healthy(kLeaseUs),
                           std::move(done));
}

void TermLeases::note_grant(Group& group, const object::NodeId& voter,
                            uint64_t requested_us) const {
  const std::vector<object::NodeId>& voters = group.parts().voters();
  const auto at = std::ranges::find(voters, voter);
  QUORATE_ASSERT(at != voters.end() && group.served() != nullptr);
  group.lease().requested_us.resize(voters.size());
  uint64_t& last_us = group.lease().requested_us[static_cast<size_t>(at - voters.begin())];
  last_us = std::max(last_us, requested_us);
  update(group);
}

// Computes when the lease ends, from the oldest grant that it needs. Sorted newest first, this
// node's own grant is at index 0, and those of the `needed` other voters follow.
void TermLeases::update(Group& group) const {
  GroupLease& lease = group.lease();
  boost::container::small_vector<uint64_t, 8> grants(lease.requested_us.begin(),
                                                     lease.requested_us.end());
  std::ranges::sort(grants, std::greater());
  const unsigned needed = grants_needed();
  const uint64_t oldest_us = needed < grants.size() ? grants[needed] : 0;
  lease.held_until_us = oldest_us == 0 ? 0 : oldest_us + kLeaseHeldUs;
}

// ---- at a voter

// A replica whose view names another leader grants nothing, so that it can soon vote for that one.
bool TermLeases::grant(Group& group, const object::NodeId& to) const {
  const storage::HardState& hard_state = group.hard_state();
  if (!group.is_current() || !hard_state.is_active || hard_state.promised.node != to ||
      !group.parts().is_chosen(to) || group.voter().may_have_forgotten_promises()) {
    return false;
  }
  group.lease().granted_to = hard_state.promised;
  group.lease().granted_until_us = parts_.loop().clock().latest_us() + kLeaseUs;
  return true;
}

void TermLeases::serve(const object::NodeId& from, const Request& request,
                       cluster::Responder<Request::Response> reply) {
  Request::Response response;
  for (const auto& [id, renews] : request.elements) {
    Group* const group = parts_.groups.find(id.group);
    const Ballot term{id.round, from};
    const bool is_granted =
        renews && group != nullptr && group->hard_state().promised == term && grant(*group, from);
    if (!renews && group != nullptr && group->lease().granted_to == term) {
      group->lease().granted_until_us = 0;
    }
    response.elements.push_back(is_granted);
  }
  reply(response);
}

}  // namespace quorate::coordinator
