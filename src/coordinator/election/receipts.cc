#include "quorate/coordinator/election/receipts.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/mutants.h"

#include "coordinator/election/election_messages.h"
#include "coordinator/election/election_parts.h"
#include "coordinator/election/term_log.h"

namespace quorate::coordinator {
namespace {

constexpr size_t kDecidedTermsMax = 4;
// Recorded replies to reads are replicated only with the next write, so they can pile up. Above
// this size, those that the forwarding node no longer needs are removed.
constexpr size_t kPrunedBytesMin = size_t{64} << 10;
// Once the unreplicated replies for one forwarding shard exceed this size, its reads are recorded
// with an empty reply. prune() sets no limit, because one unanswered batch keeps all later replies.
constexpr size_t kUnsentBytesMax = size_t{1} << 20;
// A ReceiptRequest waits this long for an election or a commit. It then gets the response
// `undecided`, and its sender repeats it.
constexpr uint64_t kPendingRequestTimeoutUs = 500'000;

}  // namespace

struct Receipts::PendingRequest {
  object::NodeId from;
  ReceiptRequest request;
  cluster::Responder<ReceiptResponse> reply;
  uint64_t deadline_us = 0;
};

Receipts::Receipts(const ElectionParts& parts) : parts_(parts) {}

Receipts::~Receipts() = default;

// ---- recording

bool Receipts::is_of_term(const ReceiptId& id) const {
  const Ballot& promised = parts_.state.hard_state().promised;
  const bool has_round =
      promised.round == id.round || runtime::mutant(runtime::Mutant::receipt_term_ignored);
  return has_round && parts_.is_current() && parts_.hard_state().is_active &&
         promised.node == parts_.view().self_id();
}

Receipts::Sender& Receipts::sender_of(uint64_t id, uint64_t round) {
  if (std::exchange(round_, round) != round) senders_.clear();
  return senders_[id];
}

bool Receipts::may_run(const ReceiptId& id) {
  if (!is_of_term(id)) return false;
  Sender& sender = sender_of(id.sender, id.round);
  sender.first_open = std::max(sender.first_open, id.first_open);
  if (!sender.withdrawn.empty()) [[unlikely]] {
    sender.withdrawn.erase(sender.withdrawn.begin(),
                           sender.withdrawn.lower_bound(sender.first_open));
    if (sender.withdrawn.contains(id.number)) return false;
  }
  return id.number >= sender.first_open;
}

void Receipts::record(const ReceiptId& id, size_t index, std::string_view reply, bool is_write) {
  if (!is_of_term(id) || runtime::mutant(runtime::Mutant::receipt_not_recorded)) return;
  Sender& sender = sender_of(id.sender, id.round);
  const size_t read_bytes_max = sender.records.size() > kUnsentBytesMax ? 0 : kReadReplyBytesMax;
  if (reply.size() > (is_write ? kWriteReplyBytesMax : read_bytes_max)) reply = {};
  if (sender.last_number == 0) unsent_.push_back(id.sender);
  wire::append(sender.records, ReceiptRecord{id.number, index, reply});
  sender.last_number = std::max(sender.last_number, id.number);
  if (sender.records.size() > std::max(sender.prune_at_bytes, kPrunedBytesMin)) prune(sender);
}

void Receipts::prune(Sender& sender) {
  std::string needed;
  for (object::ByteReader in(sender.records); in.remaining() != 0;) {
    const ReceiptRecord record = wire::read<ReceiptRecord>(in);
    if (record.number >= sender.first_open) wire::append(needed, record);
  }
  sender.records = std::move(needed);
  sender.prune_at_bytes = 2 * sender.records.size();
}

void Receipts::begin() {
  if (std::exchange(has_begun_, true)) return;
  log_ = ReceiptLog(parts_.state.hard_state().promised, UINT64_MAX);
}

void Receipts::attach(TurnHeader& header, bool is_strict) {
  if (sections_.capacity() > kPrunedBytesMin) sections_ = std::string();
  sections_.clear();
  for (const uint64_t id : unsent_) {
    Sender& sender = senders_[id];
    if (sender.last_number >= sender.first_open && !sender.records.empty() &&
        round_ == header.ballot.round) {
      wire::append(sections_,
                   ReceiptSection{id, sender.first_open, sender.last_number, sender.records});
    }
    if (sender.records.capacity() > 2 * kPrunedBytesMin) sender.records = std::string();
    sender.records.clear();
    sender.last_number = sender.prune_at_bytes = 0;
  }
  unsent_.clear();
  parts_.shard.observer->on_turn(header.group, header.turn, is_strict, sections_);
  header.receipts = sections_;
  accept(header);
}

void Receipts::accept(const TurnHeader& header) {
  begin();
  if (header.ballot > log_.term()) log_ = ReceiptLog(header.ballot);
  if (header.ballot == log_.term()) log_.append(header.turn, header.previous, header.receipts);
}

void Receipts::note_last_turn(const Ballot& term, uint64_t turn) {
  begin();
  if (term == log_.term()) log_.limit_forgotten(turn);
}

// ---- answering

void Receipts::keep_decided(ReceiptLog log) {
  decided_.push_front({std::move(log), parts_.hard_state().promised});
  if (decided_.size() > kDecidedTermsMax) decided_.pop_back();
}

void Receipts::serve(const object::NodeId& from, const ReceiptRequest& request,
                     cluster::Responder<ReceiptResponse> reply) {
  if (request.term == parts_.state.hard_state().promised &&
      is_of_term({.round = request.term.round})) {
    sender_of(request.sender, request.term.round).withdrawn.insert(request.number);
  }
  pending_requests_.push_back(
      {from, request, reply, parts_.loop().clock().monotonic_us() + kPendingRequestTimeoutUs});
  if (parts_.phase == Phase::closed) end_turn(nullptr);
}

void Receipts::end_turn(const TermLog* served) {
  if (pending_requests_.empty()) [[likely]]
    return;
  const uint64_t now_us = parts_.loop().clock().monotonic_us();
  const uint64_t first_pending_turn = parts_.host().first_pending_turn(parts_.slots().first());
  for (const PendingRequest& pending : std::exchange(pending_requests_, {})) {
    const auto response = response_to(pending, served, first_pending_turn);
    if (response || now_us >= pending.deadline_us) {
      pending.reply(response.value_or(ReceiptResponse()));
    } else {
      pending_requests_.push_back(pending);
    }
  }
}

// Answers a request about a term that has ended. Returns nothing unless this node won the election
// that decided which turns of that term survive.
std::optional<ReceiptResponse> Receipts::decided_response_to(const ReceiptRequest& request) const {
  const auto at = std::ranges::find_if(decided_, [&](const Decided& of) {
    return of.log.term() <= request.term && request.term < of.next;
  });
  if (at == decided_.end()) return std::nullopt;
  ReceiptResponse response{ReceiptResponse::State::known};
  if (at->log.term() != request.term) return response;
  if (at->log.from() > request.since) return ReceiptResponse{ReceiptResponse::State::unknown};
  at->log.find(request.sender, request.number, response.replies);
  return response;
}

// Returns nothing while the answer depends on an election, or on a turn that has not committed.
std::optional<ReceiptResponse> Receipts::response_to(const PendingRequest& pending,
                                                     const TermLog* served,
                                                     uint64_t first_pending_turn) {
  using State = ReceiptResponse::State;
  const ReceiptRequest& request = pending.request;
  const uint64_t undelivered =
      parts_.shard.observer->first_undelivered_turn(parts_.id(), pending.from);
  if (undelivered == 0) return std::nullopt;
  if (auto decided = decided_response_to(request)) return decided;
  if (parts_.phase == Phase::closed) return ReceiptResponse{State::unknown};
  if (served == nullptr || request.term > served->term()) return std::nullopt;
  const Ballot& term = served->term();
  if (request.term < term) return ReceiptResponse{State::unknown};
  ReceiptResponse response{State::known};
  // A turn counts as committed only when the holders of read leases have it too.
  const uint64_t committed = std::min(served->committed(), first_pending_turn - 1);
  if (log_.term() == term) {
    if (log_.from() > request.since) return ReceiptResponse{State::unknown};
    const uint64_t turn = log_.find(request.sender, request.number, response.replies);
    if (turn > committed || turn >= undelivered) return std::nullopt;
  }
  // Recorded replies that are not replicated yet belong to requests that changed nothing. Those may
  // have read uncommitted changes, so the response waits until all log entries have committed.
  const std::string_view unsent = sender_of(request.sender, term.round).records;
  if (ReceiptRecord::collect(unsent, request.number, response.replies) &&
      served->last() > committed) {
    return std::nullopt;
  }
  return response;
}

}  // namespace quorate::coordinator
