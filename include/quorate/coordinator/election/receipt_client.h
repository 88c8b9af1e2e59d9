// ReceiptClient lets a client's node retry forwarded requests without running them twice
// (receipts.h). It numbers each batch that it forwards to a leader. If a batch gets no response, it
// asks the present leader which of its requests have taken effect. Each batch names the leader's
// term, so a node outside the leader's group first asks for that term. Thread: the shard's.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <unordered_map>
#include <vector>

#include "quorate/coordinator/election/receipt_id.h"
#include "quorate/coordinator/election/receipt_log.h"
#include "quorate/runtime/async.h"

namespace quorate::coordinator {

struct ReceiptResponse;
struct ShardElectionParts;

class ReceiptClient {
 public:
  // Each open() reserves this many batch numbers, beginning with `id.number`.
  static constexpr uint64_t kNumbersPerClaim = 256;

  struct Claim {
    ReceiptId id;
    storage::Ballot term;
    uint64_t since = 0;  // The batch can only run in a later turn of the term.
  };
  // The callback of recover(). It gets nullopt if the batch's outcome cannot be determined.
  using Recovered = std::move_only_function<void(std::optional<RecordedReplies>)>;

  // REQUIRES: the parts outlive it.
  explicit ReceiptClient(const ShardElectionParts& parts) : parts_(parts) {}

  // Reserves numbers for batches to this leader. Returns nothing if its term is unknown, `group` is
  // 0, or W is not exactly a majority. The caller must pass the claim to close() or recover().
  std::optional<Claim> open(uint64_t group, const object::NodeId& leader);
  // Like open(), for a blocking command, whose claim may stay open for long. The claim gets a
  // sender ID of its own, because the replicas keep all later receipts of a sender while one claim
  // is open.
  std::optional<Claim> open_lasting(uint64_t group, const object::NodeId& leader);
  // Whether open() failed only because the leader's term is not known yet, so that waiting helps.
  bool expects_term(uint64_t group) const;
  // Asks the leader for its term, for open() to use. Calls `done` after the response or a failure.
  void ask_for_term(uint64_t group, const object::NodeId& leader,
                    std::move_only_function<void()> done);
  // Returns a second claim, for the batch number at `offset` in the range that `claim` has
  // reserved. The caller must pass each of the two to close() or recover().
  Claim split(Claim claim, uint64_t offset);
  // Releases the claim, because its batch has a response or was never sent.
  void close(const Claim& claim);
  // Stops using the claim's term, because the leader has refused it.
  void distrust(const Claim& claim) { senders_.at(claim.id.group).distrusted = claim.term; }
  // Fetches the recorded replies of a batch that got no response. A request without a recorded
  // reply has not run and never will, so it is safe to send again.
  void recover(const Claim& claim, Recovered done);

 private:
  struct Sender {
    uint64_t id = 0;
    uint64_t first_open = kNumbersPerClaim;
    // The number of open claims in each reserved range, from `first_open` on.
    std::deque<uint16_t> open = {};
    std::vector<ReceiptId> reusable = {};  // the sender IDs that open_lasting() may use again
    storage::Ballot term = {}, distrusted = {};
    uint64_t position = 0;  // The leader is known to have sent the turns up to this one.
    uint64_t asked_us = 0;  // when this node has last asked for the term
    std::optional<uint64_t> unknown_since_us = {};  // since when batches have lacked the term
    std::vector<object::NodeId> voters = {};        // They are asked even after the group is gone.
  };

  // Refreshes `sender.term`, and returns whether it is a term of this leader.
  bool update_term(uint64_t group, const object::NodeId& leader, Sender& sender);
  bool has_majority(uint64_t group) const;
  runtime::Async<void> run_recovery(Claim claim, Recovered done);
  // Returns the healthy voters, with the leader first. Returns none if the group is still in the
  // ring but has no healthy majority.
  std::vector<object::NodeId> voters_to_ask(uint64_t group) const;
  runtime::Async<ReceiptResponse> ask_for_receipt(Claim claim, object::NodeId voter);

  const ShardElectionParts& parts_;
  std::unordered_map<uint64_t, Sender> senders_;  // by group
  runtime::AsyncSet recoveries_;
};

}  // namespace quorate::coordinator
