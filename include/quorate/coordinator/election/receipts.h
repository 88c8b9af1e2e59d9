// Receipts deduplicates forwarded requests across a failover. It tells the forwarding node which
// requests of a batch have taken effect, so that the node sends only the others again.
//
// The leader records each reply as a *receipt*, and replicates it with the turn (Raft's log entry)
// that has the request's changes. The next leader takes over the receipts of exactly the turns that
// it keeps, and responds from them (docs/internals/elections.md, "Receipts").
//
// Invariant: a batch runs only in the term that its ReceiptId names, and not after its sender has
// asked for its receipt. So a request that has no receipt by then will never run. Thread: the
// shard's.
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
  // A longer reply is recorded as an empty string. A read can usually be repeated instead.
  static constexpr size_t kWriteReplyBytesMax = size_t{8} << 20,
                          kReadReplyBytesMax = size_t{16} << 10;

  // REQUIRES: the parts outlive it.
  explicit Receipts(const ElectionParts& parts);
  ~Receipts();
  Receipts(const Receipts&) = delete;
  Receipts& operator=(const Receipts&) = delete;

  // ---- for the requests of a batch
  // Whether the batch names the term in which this node is the leader, or is about to be.
  bool is_of_term(const ReceiptId& id) const;
  bool may_run(const ReceiptId& id);
  // Records the reply to request `index` of the batch, for replication with the next log entry.
  // REQUIRES: it ran in this event loop pass, and all earlier requests of the batch were recorded.
  void record(const ReceiptId& id, size_t index, std::string_view reply, bool is_write);

  // ---- for Group and Voter
  // Notes that the receipts of the last promised term are lost, because they were only in memory
  // before the restart. Later calls do nothing. REQUIRES: recovery has ended, and no ballot was
  // promised since the start.
  void begin();
  // Puts the replies recorded since the previous log entry into the header, and stores them in
  // log(). The header points into a buffer that is valid until the next call.
  void attach(TurnHeader& header, bool is_strict);
  // Stores the receipts of a turn that this replica has accepted.
  void accept(const TurnHeader& header);
  // Marks the term's recorded replies as lost, as this replica has copied changes without them.
  void forget(const storage::Ballot& term) { log_ = ReceiptLog(term, UINT64_MAX); }
  // Stores the receipts that this node has taken over as a new leader. Until it sends a turn of its
  // own, it includes them in its votes, so that the next leader gets them too.
  void adopt(const std::optional<ReceiptLog>& log) {
    log_ = log.value_or(ReceiptLog(log_.term(), UINT64_MAX));
  }
  // Notes the leader's last turn, which bounds the turns whose receipts a restart may have lost.
  void note_last_turn(const storage::Ballot& term, uint64_t turn);
  const ReceiptLog& log() const { return log_; }
  // Keeps the receipts of an earlier term, to answer requests about it. This node's election has
  // decided for good which turns of that term survive.
  void keep_decided(ReceiptLog log);
  void serve(const object::NodeId& from, const ReceiptRequest& request,
             cluster::Responder<ReceiptResponse> reply);
  // Responds to the waiting requests whose outcome is known by now. `served` is null unless this
  // node is the leader. REQUIRES: the turn's changes were sent.
  void end_turn(const TermLog* served);

 private:
  // What the leader knows of one sender in the current term.
  struct Sender {
    uint64_t first_open = 0;
    std::set<uint64_t> withdrawn = {};  // These batches may no longer run.
    std::string records = {};           // not sent yet
    uint64_t last_number = 0;           // the highest in `records`
    size_t prune_at_bytes = 0;
  };
  // The receipts of the surviving turns of a term that has ended. `next` is the term in which this
  // node decided that. No batch took effect in a term between the two, unless that term has a
  // Decided of its own.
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
