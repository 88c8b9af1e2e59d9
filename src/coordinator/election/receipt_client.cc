#include "quorate/coordinator/election/receipt_client.h"

#include <algorithm>
#include <utility>

#include "coordinator/election/election_messages.h"
#include "coordinator/election/election_parts.h"
#include "coordinator/election/group.h"
#include "coordinator/election/group_table.h"

namespace quorate::coordinator {
namespace {

constexpr uint64_t kRecoveryTimeoutUs = 5'000'000;
constexpr uint64_t kReceiptCallUs = 1'000'000;
// The delay before a request is repeated, for example while the view still names a failed leader.
constexpr uint64_t kReceiptRetryUs = 20'000;
// The leader is asked this often for its term and commit index, to advance Sender::position.
// Recovering a batch needs all receipts since that position, and a voter may lack old ones.
constexpr uint64_t kTermRefreshUs = 1'000'000;
// If the term stays unknown for this long, batches are sent without receipts, so that clients get
// the leader's reply or error instead of waiting.
constexpr uint64_t kTermWaitUs = 4'000'000;

}  // namespace

std::optional<ReceiptClient::Claim> ReceiptClient::open(uint64_t group,
                                                        const object::NodeId& leader) {
  // Receipts are used only if W is exactly a majority, because a receipt proves that a majority has
  // the write, and no other number of copies.
  const cluster::Quorum& quorum = parts_.view->quorum();
  if (group == 0 || quorum.write != quorum.replicas / 2 + 1) return std::nullopt;
  Sender& sender = senders_[group];
  if (!update_term(group, leader, sender)) return std::nullopt;
  while (sender.id == 0) sender.id = parts_.repair.random.next();
  if (sender.voters.empty()) [[unlikely]]
    sender.voters = parts_.voters_of(group);
  const ReceiptId id{sender.id, sender.first_open + sender.open.size() * kNumbersPerClaim,
                     sender.first_open, sender.term.round, group};
  sender.open.push_back(1);
  return Claim{id, sender.term, sender.position};
}

std::optional<ReceiptClient::Claim> ReceiptClient::open_lasting(uint64_t group,
                                                                const object::NodeId& leader) {
  std::optional<Claim> claim = open(group, leader);
  if (!claim) return claim;
  close(*claim);
  std::vector<ReceiptId>& reusable = senders_[group].reusable;
  if (reusable.empty()) reusable.push_back({parts_.repair.random.next() | 1});
  claim->id.sender = reusable.back().sender;
  claim->id.number = claim->id.first_open = reusable.back().number + 1;
  reusable.pop_back();
  return claim;
}

bool ReceiptClient::update_term(uint64_t group, const object::NodeId& leader, Sender& sender) {
  Group* const own = parts_.groups.find(group);
  const bool has_promised =
      own != nullptr && own->is_current() && own->hard_state().promised >= sender.term;
  if (has_promised) {
    sender.term = own->hard_state().promised;
    sender.position = own->voter().position();
  }
  const uint64_t now_us = parts_.now_us();
  const bool was_idle = now_us > sender.asked_us + kTermWaitUs;
  // After a long idle period the cached term may have ended, so it is fetched again.
  if (was_idle && !has_promised) sender.distrusted = sender.term;
  const bool is_known = sender.term.node == leader && sender.term != sender.distrusted;
  if (is_known) sender.unknown_since_us.reset();
  if (is_known && has_promised) [[likely]]
    return true;
  if (!is_known && (!sender.unknown_since_us || was_idle)) sender.unknown_since_us = now_us;
  if (now_us >= sender.asked_us + (is_known ? kTermRefreshUs : kReceiptRetryUs)) {
    ask_for_term(group, leader, [] {});
  }
  return is_known;
}

bool ReceiptClient::expects_term(uint64_t group) const {
  const auto sender = senders_.find(group);
  if (sender == senders_.end()) return false;
  const std::optional<uint64_t> since_us = sender->second.unknown_since_us;
  return since_us && parts_.now_us() < *since_us + kTermWaitUs && has_majority(group);
}

void ReceiptClient::ask_for_term(uint64_t group, const object::NodeId& leader,
                                 std::move_only_function<void()> done) {
  Sender& sender = senders_[group];
  sender.asked_us = parts_.now_us();
  auto learn = [&sender, done = std::move(done)](const auto& served) mutable {
    if (served && served->term != Ballot()) {
      sender.term = served->term;
      sender.position = served->committed;
      // Use the term again despite distrust(), since the leader still leads it. The leader may have
      // refused a batch only because its view did not have the group yet.
      if (sender.distrusted == served->term) sender.distrusted = {};
    }
    done();
  };
  parts_.call(leader, group, TermRequest(), kReceiptCallUs, std::move(learn));
}

bool ReceiptClient::has_majority(uint64_t group) const {
  const cluster::ClusterView& view = *parts_.view;
  const cluster::SlotGroups::Group* const found = view.groups().find(group);
  return view.may_discard_writes() && found != nullptr &&
         2 * view.healthy_replicas(found->first_slot) > view.quorum().replicas;
}

void ReceiptClient::close(const Claim& claim) {
  Sender& sender = senders_.at(claim.id.group);
  if (claim.id.sender != sender.id) return sender.reusable.push_back(claim.id);
  --sender.open[(claim.id.number - sender.first_open) / kNumbersPerClaim];
  for (; !sender.open.empty() && sender.open.front() == 0; sender.open.pop_front()) {
    sender.first_open += kNumbersPerClaim;
  }
}

ReceiptClient::Claim ReceiptClient::split(Claim claim, uint64_t offset) {
  Sender& sender = senders_.at(claim.id.group);
  QUORATE_ASSERT(claim.id.sender == sender.id && offset < kNumbersPerClaim);
  ++sender.open[(claim.id.number - sender.first_open) / kNumbersPerClaim];
  claim.id.number += offset;
  return claim;
}

void ReceiptClient::recover(const Claim& claim, Recovered done) {
  recoveries_.start(run_recovery(claim, std::move(done)));
}

runtime::Async<void> ReceiptClient::run_recovery(Claim claim, Recovered done) {
  using State = ReceiptResponse::State;
  const uint64_t deadline_us = parts_.now_us() + kRecoveryTimeoutUs;
  ReceiptResponse response;
  std::vector<object::NodeId> voters;
  for (uint64_t delay_us = 0; response.state == State::undecided; delay_us = kReceiptRetryUs) {
    co_await runtime::delay(parts_.loop(), delay_us);
    voters = voters_to_ask(claim.id.group);
    if (parts_.now_us() > deadline_us || voters.empty()) break;
    response = co_await ask_for_receipt(claim, voters.front());
  }
  if (response.state == State::unknown) {
    // The present leader lacks the receipts. Ask the other voters, because one of them may have won
    // the election that ended the batch's term.
    for (size_t i = 1; i < voters.size() && response.state != State::known; ++i) {
      response = co_await ask_for_receipt(claim, voters[i]);
    }
  }
  close(claim);
  std::optional<RecordedReplies> replies;
  if (response.state == State::known) replies = std::move(response.replies);
  std::exchange(done, nullptr)(std::move(replies));
}

std::vector<object::NodeId> ReceiptClient::voters_to_ask(uint64_t group) const {
  const cluster::ClusterView& view = *parts_.view;
  std::vector<object::NodeId> voters = senders_.at(group).voters;
  std::erase_if(voters, [&](const object::NodeId& voter) { return !view.is_healthy(voter); });
  const cluster::SlotGroups::Group* const current = view.groups().find(group);
  if (current == nullptr) return voters;
  if (!has_majority(group)) return {};
  const object::NodeId& leader = view.member(view.leader(current->first_slot)).id;
  std::ranges::stable_partition(voters, [&](const auto& voter) { return voter == leader; });
  return voters;
}

runtime::Async<ReceiptResponse> ReceiptClient::ask_for_receipt(Claim claim, object::NodeId voter) {
  const ReceiptRequest request{claim.term, claim.id.sender, claim.id.number, claim.since};
  runtime::Future<ReceiptResponse> response(parts_.loop());
  auto done = [set = response.setter()](cluster::CallResult<ReceiptResponse> result) {
    set(std::move(result).value_or(ReceiptResponse()));
  };
  parts_.call(voter, claim.id.group, request, kReceiptCallUs, std::move(done));
  co_return co_await response;
}

}  // namespace quorate::coordinator
