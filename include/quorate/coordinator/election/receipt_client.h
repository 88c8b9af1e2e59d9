// ReceiptClient is the side of receipts at a client's node (receipts.h). It numbers the batches
// that the shard forwards to the elected coordinator of a group. If a batch gets no response, it
// asks that coordinator, or its successors, which of the requests have taken effect.
//
// A voter usually knows the group's term from its promise. Otherwise the node asks the coordinator.
//
// Thread: the shard's.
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
  // A claim of open() has so many numbers, from that of its ID on.
  static constexpr uint64_t kNumbersPerClaim = 256;

  struct Claim {
    ReceiptId id;
    storage::Ballot term;
    uint64_t since = 0;  // The batch can only run in a later turn of the term.
  };
  // Receives nothing if the outcome cannot be determined.
  using Recovered = std::move_only_function<void(std::optional<RecordedReplies>)>;

  // REQUIRES: the parts outlive it.
  explicit ReceiptClient(const ShardElectionParts& parts) : parts_(parts) {}

  // Returns nothing unless the node is known to have the group's latest ballot. Otherwise close()
  // or recover() must follow.
  std::optional<Claim> open(uint64_t group, const object::NodeId& coordinator);
  // Like open(), for a request that may wait for long. It has a sender ID to itself, so that the
  // receipts of other batches can be dropped meanwhile.
  std::optional<Claim> open_lasting(uint64_t group, const object::NodeId& coordinator);
  // Whether open() has returned nothing only because it lacks a ballot that should be known soon.
  bool expects_term(uint64_t group) const;
  // Calls `done` when the coordinator has responded, or has failed to.
  void ask_for_term(uint64_t group, const object::NodeId& coordinator,
                    std::move_only_function<void()> done);
  // Returns a claim on one of the numbers of an open claim. Both must be closed or recovered.
  Claim split(Claim claim, uint64_t offset);
  // The batch has its response, or was not sent.
  void close(const Claim& claim);
  // The coordinator has another ballot than the claim's.
  void distrust(const Claim& claim) { senders_.at(claim.id.group).distrusted = claim.term; }
  // The requests that `done` gets no reply for have had no effect, and never will.
  void recover(const Claim& claim, Recovered done);

 private:
  // The state for one group.
  struct Sender {
    uint64_t id = 0;
    uint64_t first_open = kNumbersPerClaim;
    std::deque<uint16_t> open =
        {};  // counts the claims on each range of numbers from first_open on
    std::vector<ReceiptId> reusable = {};  // those of lasting claims that are closed
    storage::Ballot term = {}, distrusted = {};
    uint64_t position = 0;  // All turns of the term up to this one have been opened.
    uint64_t asked_us = 0;  // when this node has last asked for the term
    std::optional<uint64_t> unknown_since_us = {};  // since when batches have lacked the term
    std::vector<object::NodeId> voters = {};        // They keep its receipts when the group closes.
  };

  // Returns whether the sender has a term of the coordinator.
  bool update_term(uint64_t group, const object::NodeId& coordinator, Sender& sender);
  bool has_majority(uint64_t group) const;
  runtime::Async<void> run_recovery(Claim claim, Recovered done);
  // Returns the healthy voters, beginning with the coordinator, or none if they cannot elect one.
  std::vector<object::NodeId> voters_to_ask(uint64_t group) const;
  runtime::Async<ReceiptResponse> ask_for_receipt(Claim claim, object::NodeId voter);

  const ShardElectionParts& parts_;
  std::unordered_map<uint64_t, Sender> senders_;  // by group
  runtime::AsyncSet recoveries_;
};

}  // namespace quorate::coordinator
