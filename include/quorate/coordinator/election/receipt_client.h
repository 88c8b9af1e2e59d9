// ReceiptClient is the side of receipts at a client's node (receipts.h). It numbers the batches
// that the shard forwards to the elected coordinator. If a batch gets no response, it asks that
// coordinator, or its successor, which of the requests have taken effect.
//
// Thread: the shard's.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <optional>

#include "quorate/coordinator/election/receipt_id.h"
#include "quorate/coordinator/election/receipt_log.h"
#include "quorate/runtime/async.h"

namespace quorate::coordinator {

struct ElectionParts;
struct ReceiptRequest;
struct ReceiptResponse;
class Voter;

class ReceiptClient {
 public:
  struct Claim {
    ReceiptId id;
    storage::Ballot term;
    uint64_t since = 0;  // The batch can only run in a later turn of the term.
  };
  // Receives nothing if the outcome cannot be determined.
  using Recovered = std::move_only_function<void(std::optional<RecordedReplies>)>;

  // REQUIRES: both outlive it.
  ReceiptClient(const ElectionParts& parts, const Voter& voter) : parts_(parts), voter_(voter) {}

  // Returns nothing unless the node has this replica's promise. Otherwise close() or recover() must
  // follow.
  std::optional<Claim> open(const object::NodeId& coordinator);
  // The batch has its response, or was not sent.
  void close(const Claim& claim);
  // The coordinator has another ballot than the claim's. Batches go without receipts until this
  // replica knows it.
  void distrust(const Claim& claim) { distrusted_ = claim.term; }
  // The requests that `done` gets no reply for have had no effect, and never will.
  void recover(const Claim& claim, Recovered done);

 private:
  runtime::Async<bool> run_recovery(Claim claim, Recovered done);
  void ask_coordinator(const ReceiptRequest& request,
                       const runtime::Future<ReceiptResponse>& response);

  const ElectionParts& parts_;
  const Voter& voter_;
  uint64_t sender_ = 0;
  uint64_t first_open_ = 1;
  std::deque<bool> is_open_;  // by number, from first_open_ on
  storage::Ballot distrusted_;
  std::list<runtime::Async<bool>> recoveries_;
};

}  // namespace quorate::coordinator
