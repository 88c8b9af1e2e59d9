#include "quorate/coordinator/election/receipt_client.h"

#include <utility>

#include "coordinator/election/election_messages.h"
#include "coordinator/election/election_parts.h"
#include "coordinator/election/group.h"
#include "coordinator/election/group_table.h"

namespace quorate::coordinator {
namespace {

constexpr uint64_t kRecoveryTimeoutUs = 5'000'000;
constexpr uint64_t kReceiptCallUs = 1'000'000;
// The delay before a question is repeated, while the view still names a failed coordinator.
constexpr uint64_t kReceiptRetryUs = 20'000;
// The position advances, and an old one may lie before a gap in the receipts of some voter.
constexpr uint64_t kTermRefreshUs = 1'000'000;

}  // namespace

std::optional<ReceiptClient::Claim> ReceiptClient::open(uint64_t group,
                                                        const object::NodeId& coordinator) {
  // A receipt only says that a majority has the write.
  const cluster::Quorum& quorum = parts_.view->quorum();
  if (group == 0 || quorum.write != quorum.replicas / 2 + 1) return std::nullopt;
  Sender& sender = senders_[group];
  if (Group* const own = parts_.groups.find(group); own != nullptr && own->is_current()) {
    sender.term = own->standing().promised;
    sender.position = own->voter().position();
  } else {
    ask_for_term(group, coordinator, sender);
  }
  if (sender.term.node != coordinator || sender.term == sender.distrusted) return std::nullopt;
  while (sender.id == 0) sender.id = parts_.repair.random.next();
  const ReceiptId id{sender.id, sender.first_open + sender.is_open.size(), sender.first_open,
                     sender.term.round, group};
  sender.is_open.push_back(true);
  return Claim{id, sender.term, sender.position};
}

void ReceiptClient::ask_for_term(uint64_t group, const object::NodeId& coordinator,
                                 Sender& sender) {
  const bool is_known = sender.term.node == coordinator && sender.term != sender.distrusted;
  const uint64_t now_us = parts_.now_us();
  if (now_us < sender.asked_us + (is_known ? kTermRefreshUs : kReceiptRetryUs)) return;
  sender.asked_us = now_us;
  parts_.repair.calls.call(
      coordinator, cluster::PeerService::election, encode_election_request({group, TermRequest()}),
      kReceiptCallUs, [&sender](cluster::PeerCalls::Response bytes) {
        const auto served = bytes ? decode_term_response(*bytes) : std::nullopt;
        if (!served || served->term == Ballot()) return;
        sender.term = served->term;
        sender.position = served->committed;
      });
}

void ReceiptClient::close(const Claim& claim) {
  Sender& sender = senders_.at(claim.id.group);
  sender.is_open[claim.id.number - sender.first_open] = false;
  for (; !sender.is_open.empty() && !sender.is_open.front(); ++sender.first_open) {
    sender.is_open.pop_front();
  }
}

void ReceiptClient::recover(const Claim& claim, Recovered done) {
  recoveries_.start(run_recovery(claim, std::move(done)));
}

runtime::Async<bool> ReceiptClient::run_recovery(Claim claim, Recovered done) {
  using State = ReceiptResponse::State;
  const uint64_t deadline_us = parts_.now_us() + kRecoveryTimeoutUs;
  ReceiptResponse response;
  for (uint64_t delay_us = 0; response.state == State::undecided; delay_us = kReceiptRetryUs) {
    runtime::Async<bool> pause = runtime::delay(parts_.loop(), delay_us);
    co_await pause;
    runtime::Future<ReceiptResponse> asking(parts_.loop());
    if (parts_.now_us() > deadline_us || !ask_for_receipt(claim, asking)) break;
    response = co_await asking;
  }
  close(claim);
  std::optional<RecordedReplies> replies;
  if (response.state == State::known) replies = std::move(response.replies);
  std::exchange(done, nullptr)(std::move(replies));
  co_return true;
}

bool ReceiptClient::ask_for_receipt(const Claim& claim,
                                    const runtime::Future<ReceiptResponse>& response) {
  using cluster::PeerService;
  const cluster::ClusterView& view = *parts_.view;
  const cluster::SlotGroups::Group* const group = view.groups().find(claim.id.group);
  if (!view.has_elections() || group == nullptr ||
      2 * view.healthy_replicas(group->first_slot) <= view.quorum().replicas) {
    return false;
  }
  const std::string body = encode_election_request(
      {group->id, ReceiptRequest{claim.term, claim.id.sender, claim.id.number, claim.since}});
  auto done = [set = response.setter()](cluster::PeerCalls::Response bytes) {
    set((bytes ? decode_receipt_response(*bytes) : std::nullopt).value_or(ReceiptResponse()));
  };
  if (view.self_coordinates(group->first_slot)) {
    parts_.repair.calls.call_locally(PeerService::election, body, kReceiptCallUs, std::move(done));
  } else {
    parts_.repair.calls.call(view.member(view.coordinator(group->first_slot)).id,
                             PeerService::election, body,
                             cluster::CallTimeout::while_healthy(kReceiptCallUs), std::move(done));
  }
  return true;
}

}  // namespace quorate::coordinator
