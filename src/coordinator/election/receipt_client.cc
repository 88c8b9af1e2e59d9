#include "quorate/coordinator/election/receipt_client.h"

#include <utility>

#include "coordinator/election/election_messages.h"
#include "coordinator/election/election_parts.h"
#include "coordinator/election/voter.h"

namespace quorate::coordinator {
namespace {

constexpr uint64_t kRecoveryTimeoutUs = 5'000'000;
constexpr uint64_t kReceiptCallUs = 1'000'000;
// The delay before a question is repeated, while the view still names a failed coordinator.
constexpr uint64_t kReceiptRetryUs = 20'000;

}  // namespace

std::optional<ReceiptClient::Claim> ReceiptClient::open(const object::NodeId& coordinator) {
  const Ballot& term = parts_.state.standing().promised;
  if (parts_.voters.empty() || term.node != coordinator || term == distrusted_) return std::nullopt;
  // A receipt only says that a majority has the write.
  if (parts_.view->quorum().write != parts_.voters.size() / 2 + 1) return std::nullopt;
  while (sender_ == 0) sender_ = parts_.repair.random.next();
  const ReceiptId id{sender_, first_open_ + is_open_.size(), first_open_, term.round};
  is_open_.push_back(true);
  return Claim{id, term, voter_.position()};
}

void ReceiptClient::close(const Claim& claim) {
  is_open_[claim.id.number - first_open_] = false;
  for (; !is_open_.empty() && !is_open_.front(); ++first_open_) is_open_.pop_front();
}

void ReceiptClient::recover(const Claim& claim, Recovered done) {
  while (!recoveries_.empty() && !recoveries_.front().is_running()) recoveries_.pop_front();
  recoveries_.emplace_back(run_recovery(claim, std::move(done))).start();
}

runtime::Async<bool> ReceiptClient::run_recovery(Claim claim, Recovered done) {
  using State = ReceiptResponse::State;
  const ReceiptRequest request{claim.term, claim.id.sender, claim.id.number, claim.since};
  const uint64_t deadline_us = parts_.loop().clock().monotonic_us() + kRecoveryTimeoutUs;
  ReceiptResponse response;
  for (uint64_t delay_us = 0; response.state == State::undecided; delay_us = kReceiptRetryUs) {
    runtime::Future<bool> delay(parts_.loop());
    delay.set_after(delay_us, true);
    co_await delay;
    if (!parts_.has_healthy_majority() || parts_.loop().clock().monotonic_us() > deadline_us) break;
    runtime::Future<ReceiptResponse> asking(parts_.loop());
    ask_coordinator(request, asking);
    response = co_await asking;
  }
  close(claim);
  std::optional<RecordedReplies> replies;
  if (response.state == State::known) replies = std::move(response.replies);
  std::exchange(done, nullptr)(std::move(replies));
  co_return true;
}

void ReceiptClient::ask_coordinator(const ReceiptRequest& request,
                                    const runtime::Future<ReceiptResponse>& response) {
  using cluster::PeerService;
  const cluster::ClusterView& view = *parts_.view;
  const std::string body = encode_election_request(request);
  auto done = [set = response.setter()](cluster::PeerCalls::Response bytes) {
    set((bytes ? decode_receipt_response(*bytes) : std::nullopt).value_or(ReceiptResponse()));
  };
  if (view.self_coordinates(0)) {
    parts_.repair.calls.call_locally(PeerService::election, body, kReceiptCallUs, std::move(done));
  } else {
    parts_.repair.calls.call(view.member(view.coordinator(0)).id, PeerService::election, body,
                             cluster::CallTimeout::while_healthy(kReceiptCallUs), std::move(done));
  }
}

}  // namespace quorate::coordinator
