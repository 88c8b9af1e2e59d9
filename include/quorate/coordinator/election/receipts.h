// Receipts lets another node find out which requests of its batch have taken effect, so that it can
// send the others again (docs/internals/elections.md, "Receipts").
//
// The coordinator records the replies of such a batch, and sends them to the replicas with the turn
// that has its changes. The winner of the next election takes the ReceiptLog that ends with the
// last turn that it adopts, and answers from it even after its own term has ended.
//
// Invariant: a batch runs only in the term that its ReceiptId names, and not after its sender has
// asked for its receipt. So the response to that request is final. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/election/receipt_id.h"
#include "quorate/coordinator/election/receipt_log.h"

namespace quorate::coordinator {

struct ElectionParts;
struct ReceiptRequest;
struct ReceiptResponse;
struct TurnHeader;
class TermLog;

class Receipts {
 public:
  // Longer replies are not recorded. A read can usually be repeated instead.
  static constexpr size_t kWriteReplyBytesMax = size_t{8} << 20,
                          kReadReplyBytesMax = size_t{16} << 10;

  // REQUIRES: the parts outlive it.
  explicit Receipts(const ElectionParts& parts);
  ~Receipts();
  Receipts(const Receipts&) = delete;
  Receipts& operator=(const Receipts&) = delete;

  // ---- for the requests of a batch
  // Whether the batch names the ballot under which this node coordinates, or is about to.
  bool is_of_term(const ReceiptId& id) const;
  bool may_run(const ReceiptId& id);
  // REQUIRES: the request has run in this turn, and all before it in the batch were recorded.
  void record(const ReceiptId& id, size_t index, std::string_view reply, bool is_write);

  // ---- for Group and Voter
  // Notes that this replica has forgotten the turns of the ballot that it had promised when it
  // started. Only the first call counts. REQUIRES: recovery has ended, and nothing new is promised.
  void begin();
  // Adds the receipts since the previous turn to the header, which views them until the next call.
  void attach(TurnHeader& header, bool is_strict);
  // This replica has accepted the turn.
  void accept(const TurnHeader& header);
  // This replica has copied turns of the term without their receipts.
  void forget(const storage::Ballot& term) { log_ = ReceiptLog(term, UINT64_MAX); }
  // This node has won an election. Until it opens a turn, its votes say what it has adopted.
  void adopt(const std::optional<ReceiptLog>& log) {
    log_ = log.value_or(ReceiptLog(log_.term(), UINT64_MAX));
  }
  // The coordinator of the term has opened no turn after this one before this node started.
  void note_last_turn(const storage::Ballot& term, uint64_t turn);
  const ReceiptLog& log() const { return log_; }
  // This node has established a term, and the turns of `log` are all that is kept of an earlier
  // one.
  void keep_decided(ReceiptLog log);
  void serve(const object::NodeId& from, const ReceiptRequest& request,
             cluster::Responder<ReceiptResponse> reply);
  // Responds to the requests that can be answered. `served` is null unless this node serves a term.
  // REQUIRES: the turn's changes were sent.
  void end_turn(const TermLog* served);

 private:
  // What the coordinator knows of one sender in the current term.
  struct Sender {
    uint64_t first_open = 0;
    std::set<uint64_t> withdrawn = {};  // The sender has asked for these receipts.
    std::string records = {};           // not sent yet
    uint64_t last_number = 0;           // the highest in `records`
    size_t prune_at_bytes = 0;
  };
  // The final log of a term that has ended. Later ballots below `next` have no kept turn, unless
  // they have a log.
  struct Decided {
    ReceiptLog log;
    storage::Ballot next;
  };
  struct PendingRequest;

  Sender& sender_of(uint64_t id, uint64_t round);
  static void prune(Sender& sender);
  std::optional<ReceiptResponse> decided_response_to(const ReceiptRequest& request) const;
  std::optional<ReceiptResponse> response_to(const PendingRequest& pending, const TermLog* served,
                                             uint64_t first_pending_turn);

  const ElectionParts& parts_;
  ReceiptLog log_;  // It covers the last term in which this replica has accepted turns.
  bool has_begun_ = false;
  std::deque<Decided> decided_;  // The latest term is first.
  uint64_t round_ = 0;           // `senders_` is valid only for the ballot with this round.
  boost::unordered_flat_map<uint64_t, Sender> senders_;
  std::vector<uint64_t> unsent_;  // the senders that have had records since the last turn
  std::string sections_;          // The header of the last turn points into this buffer.
  std::vector<PendingRequest> pending_requests_;
};

}  // namespace quorate::coordinator
