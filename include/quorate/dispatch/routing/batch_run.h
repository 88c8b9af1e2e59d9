// BatchRun owns copies of requests and runs them on the shard of their keys.
//
// A run has one batch of requests, or one batch for each of several senders (PeerRequests). A batch
// ends when its requests have run and their changes have committed or timed out. It never waits for
// a batch of another connection.
//
// On a lone node each request has one key, and runs as soon as that key is available. In a cluster
// the requests of a batch run strictly in order, after the connection's earlier batches
// (BatchOrder). Each must be *admitted* first, which waits until its keys are loaded, unlocked and
// current (coordinator::Admission). While one waits, the loads and quorum reads of the next ones
// are started, too. A write that turns out to change nothing has no commit to prove that it read
// current data, so without a lease it runs again after a quorum read. When a request is refused,
// the rest of its batch is skipped.
//
// Replies wait for the cluster's write quorum W among the replicas of their batch. If the client
// has chosen its *own* W, that is awaited through CopyWaits, and replaces the cluster's if it is
// lower. While the link to a peer is congested, that peer's requests are refused before they run.
//
// Thread: the sender's while it adds requests, and the shard's from start() on. After a sole batch
// has ended, the run belongs to the receiver.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/coordinator/admission.h"
#include "quorate/coordinator/election/receipt_id.h"
#include "quorate/coordinator/replication/copy_waits.h"
#include "quorate/dispatch/routing/batch_order.h"
#include "quorate/dispatch/routing/commit_outcome.h"
#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/engine/command_context.h"
#include "quorate/engine/request.h"
#include "quorate/engine/shard_handle.h"
#include "quorate/protocol/resp/output_buffer.h"
#include "quorate/protocol/resp/reply_budget.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/executor.h"

namespace quorate::coordinator {
class Receipts;
}

namespace quorate::redis {

class DispatchEnv;

inline coordinator::Access access_of(const Request& request) {
  return request.spec->may_write() ? coordinator::Access::change : coordinator::Access::read;
}

// Says how far a batch has run. Nodes send these numbers to each other.
enum class BatchEnding : uint8_t {
  complete,           // All requests have run.
  skipped,            // The requests after the last reply have not been tried.
  refused,            // Like `skipped`, and the last reply refuses a request that has not run.
  needs_transaction,  // Like `refused`, but that request can only run as a distributed transaction.
};

class BatchRun : public std::enable_shared_from_this<BatchRun> {
 public:
  using Batch = uint32_t;
  // The number of the batch in a run that has only one.
  static constexpr Batch kSoleBatch = 0;

  explicit BatchRun(DispatchEnv& env) : env_(env), batches_(1) {}
  explicit BatchRun(ShardHandle<DispatchEnv> shard) : BatchRun(*shard.env_) {}
  ~BatchRun();
  BatchRun(const BatchRun&) = delete;
  BatchRun& operator=(const BatchRun&) = delete;

  // Returns the shard that executes the run. Only that shard is allowed to call this.
  DispatchEnv& env() { return env_; }
  void reserve(size_t requests, size_t bytes) {
    requests_.reserve(requests, bytes);
    states_.reserve(requests);
    batches_.reserve(requests);
  }
  // Begins another batch in this run. REQUIRES: neither set_budget() nor add_part() has been
  // called, and the replies go to the shard that executes the run.
  Batch add_batch() {
    QUORATE_ASSERT(charge_.budget() == nullptr && parts_ == 0);
    batches_.emplace_back();
    return static_cast<Batch>(batches_.size() - 1);
  }
  // Makes the batch run after the earlier batches of its connection (BatchOrder), even if the node
  // has become a lone one meanwhile.
  void set_id(Batch batch, const BatchId& id) { batches_[batch].id = id; }
  // Makes the batch record its replies in a replicated *receipt*, so that a retry after a failover
  // is deduplicated (coordinator/election/receipts.h). The receipt already has `recorded` replies.
  // A batch without a BatchId is a blocking pop, and does not record a null reply.
  void set_receipt(Batch batch, const coordinator::ReceiptId& id, uint8_t recorded = 0) {
    batches_[batch].receipt = id;
    batches_[batch].recorded_before = recorded;
  }
  // Copies a request into the run's only batch. REQUIRES: on a lone node it has exactly one key,
  // unless the caller locks the keys.
  void add(const Request& request) {
    requests_.add(request);
    states_.emplace_back();
  }
  // Adds one of the requests into which a larger one was split. Their replies are limited together
  // by proto-max-bulk-len (reply_limit.h), as are all replies of run_locked().
  void add_part(const Request& request) {
    add(request);
    parts_ = size();
  }
  // Counts the replies against a client's budget until the run ends. Null means no limit.
  void set_budget(std::shared_ptr<ReplyBudget> budget) { charge_.use(std::move(budget)); }
  // Copies the encoded requests of another node (peer_requests.h) into the run, and returns the
  // copy.
  std::string_view store_encoded(std::string_view bytes) { return requests_.store_encoded(bytes); }
  // Adds a request to the last batch. REQUIRES: its arguments view the result of store_encoded().
  void add_stored(const Request& request) {
    requests_.add_stored(request);
    states_.emplace_back().batch = static_cast<Batch>(batches_.size() - 1);
  }
  // Removes all but the first `size` requests. A batch without requests never ends.
  void truncate(size_t size) {
    requests_.truncate(size);
    states_.resize(size);
  }
  // Makes request() valid; nothing may be added afterwards. start() calls this too.
  void seal() {
    if (!std::exchange(sealed_, true)) requests_.seal();
  }
  size_t size() const { return requests_.size(); }
  // The added requests, encoded for another node.
  std::string_view encoded() const { return requests_.encoded(); }
  // Returns the i-th request. REQUIRES: seal() has been called.
  const Request& request(size_t i) const { return requests_.request(i); }
  // Marks all requests as coming from this other node.
  void set_peer(const object::NodeId& peer);
  const std::optional<object::NodeId>& peer() const { return peer_; }
  // Sets the executor that runs the on_ended() callbacks; the default is the shard that executes
  // the run. REQUIRES: `receiver` outlives the run.
  void set_receiver(runtime::Executor& receiver) { receiver_ = &receiver; }
  // Sets the callback that runs once, when the batch's replies can be read. It must not own the
  // run, which stays alive until the callback has returned.
  void on_ended(Batch batch, runtime::Task ended) { batches_[batch].ended = std::move(ended); }
  // Starts to execute the batches. REQUIRES: all keys belong to this shard, and on_ended() was
  // called for every batch that has requests.
  void start();
  // Runs all requests, in order, before it returns, and calls `ended` on `receiver` after the
  // commit. `ended` may own the run. REQUIRES: the caller has locked the keys.
  void start_locked(runtime::Executor& receiver, runtime::Task ended);
  // Like start_locked(), but the caller must keep the replies back until the changes have
  // committed.
  void run_locked();
  // Whether a request has a key that a change of the colocation rules has moved to another slot.
  bool has_obsolete_key() const;
  // These two set the replies of requests that were sent to another node. read_replies() takes them
  // from that node's response, and fail_all() gives every request the same error.
  void read_replies(object::ByteReader& in);
  void fail_all(std::string_view text);
  // Returns the reply to a request, which is -TRYAGAIN if it was skipped.
  std::string_view reply(size_t i) const;
  // Whether the request ran a script. If so, an error reply does not mean that the request was
  // refused, because a script can return any error.
  bool has_run_script(size_t i) const { return states_[i].has_run_script; }
  // These four describe how a batch has ended, and are valid only after that. replies() returns how
  // many of its requests, from the first on, have a reply.
  BatchEnding ending(Batch batch) const { return batches_[batch].ending; }
  size_t replies(Batch batch) const { return batches_[batch].replies; }
  size_t reply_bytes(Batch batch) const { return batches_[batch].reply_bytes; }
  bool is_uncertain(Batch batch) const { return batches_[batch].commit.are_reads_uncertain; }
  const coordinator::ReceiptId& receipt(Batch batch) const { return batches_[batch].receipt; }

 private:
  static constexpr uint32_t kNone = UINT32_MAX;
  using Need = coordinator::Admission::Need;
  enum class Outcome : uint8_t { skipped, replied, uncertain };
  struct RequestState {
    size_t begin = 0, end = 0;  // of its reply, in replies_
    Batch batch = kSoleBatch;
    uint32_t next = kNone;               // the batch's next request, in a cluster
    Outcome outcome = Outcome::replied;  // `uncertain` means that the client's W was not reached
    bool has_lower_quorum = false;       // the client's W is lower than the cluster's
    bool read_uncommitted = false;       // it may have seen a write that had not committed
    bool has_run_script = false;
  };
  // The loads and quorum reads that were started early for a later request of the batch.
  struct LookAhead {
    coordinator::Admission::TicketRef ticket;
    Need need = Need::read;
    uint16_t dropped_slots = 0;  // dropped_slots() when the ticket was made
  };
  // The writes of a batch whose client has chosen its own write quorum W.
  struct OwnQuorums {
    coordinator::CopyWaits::Needs needs;
    std::vector<uint32_t> changed_by;  // for each of `needs`, the index of the request
    uint64_t turn = 0;                 // the turn (log entry) of the last write
  };
  // Whether advance() is on the stack, and whether the batch's next request is waiting.
  enum class Progress : uint8_t { idle, advancing, advancing_and_waiting, waiting };
  struct BatchState {
    runtime::Task ended;
    std::unique_ptr<OwnQuorums> own;
    BatchId id;
    coordinator::ReceiptId receipt;
    uint32_t next = kNone;  // the request that runs next, in a cluster
    uint32_t requests = 0;
    uint32_t replies = 0;    // how many requests have their reply
    size_t reply_bytes = 0;  // the size of those replies
    // If the batch has published messages, the value of TurnEffects::failures() at that time.
    std::optional<uint64_t> effect_failures;
    coordinator::ReplicaSets sets = 0;  // the replica sets whose quorums the replies wait for
    uint8_t recorded_before = 0;
    Progress progress = Progress::idle;
    BatchEnding ending = BatchEnding::complete;
    bool all_have_lower_quorum = true;  // Every request so far has lowered its W.
    bool ran_at_once = false;  // It ran within start(), and shares one wait for the commit.
    CommitOutcome commit;
  };

  void count_reply_bytes();
  bool is_congested();
  template <class Write>
  void write_reply(size_t i, const Write& write);
  void run_one(size_t i);
  void run(size_t i, const runtime::Status& status);
  void start_in_cluster();
  void enter(Batch batch);
  void begin(Batch batch, BatchOrder::Verdict verdict);
  void advance(Batch batch);
  void try_request(size_t i);
  Need need_of(size_t i) const;
  bool locks_its_keys(size_t i) const;
  bool passes(size_t i, Need need);
  void look_ahead(size_t first, bool reads_before_writes);
  void await_admission(size_t i, Need need);
  void suspend(size_t i);
  template <class Continuation>
  void resume(size_t i, const Continuation& continuation);
  void run_admitted(size_t i, Need admitted);
  void run_checked(size_t i, Need admitted);
  void refuse(size_t i, const runtime::Status& why, BatchEnding ending = BatchEnding::refused);
  void demand_transaction(size_t i);
  void drop_replies_from(size_t offset);
  void step_past(size_t i, BatchEnding ending = BatchEnding::complete);
  void skip_rest(BatchState& batch, BatchEnding ending);
  bool has_id(size_t i) const { return batches_[states_[i].batch].id.connection != 0; }
  coordinator::Receipts* receipts_for(size_t i) const;
  bool has_receipt(size_t i) const { return receipt(states_[i].batch).sender != 0; }
  std::string_view written_reply(size_t i) const;
  bool is_refusal(size_t i) const;
  uint16_t dropped_slots() const;
  bool is_script(size_t i) const;
  bool may_read_stale(size_t i, Need admitted) const;
  void step_past_read(size_t i);
  Finish defer(size_t i);
  void run_with_own_quorum(size_t i);
  bool has_own_quorum(size_t i) const;
  void count_reply(size_t i);
  void batch_ran(Batch batch);
  void await_first_commits();
  // Calls committed() once the batch's changes have committed or timed out. With kNone it does so
  // for all batches that ran within start() and wait for the replicas `sets`.
  void await_commit(Batch batch, coordinator::ReplicaSets sets);
  void committed(Batch batch, uint64_t end);
  void await_messages(Batch batch, uint64_t end);
  void await_own_quorums(Batch batch);
  void post_end(Batch batch);
  void end_batch(Batch batch);

  DispatchEnv& env_;
  RequestCopies requests_;
  bool sealed_ = false;
  OutputBuffer replies_;
  ReplyCharge charge_;
  size_t parts_ = 0;       // this many requests at the front are parts of one request
  size_t part_bytes_ = 0;  // the size of their replies
  std::vector<RequestState> states_;
  std::vector<LookAhead> ahead_;  // by request; empty until a request has had to wait
  boost::container::small_vector<BatchState, 1> batches_;
  bool in_cluster_ = false;   // whether the batches run as in a cluster
  bool starting_ = false;     // start() has not returned
  size_t deferred_ = kNone;   // the request that has just deferred its reply
  bool abandoned_ = false;    // the speculation of the request that has just run was undone
  CommitStart commit_start_;  // in a cluster
  std::optional<object::NodeId> peer_;
  std::shared_ptr<size_t> peer_reply_bytes_;  // the shard's total of unsent replies to peers
  size_t counted_bytes_ = 0;                  // this run's share of that total
  size_t sent_bytes_ = 0;                  // bytes of replies_ that were sent and no longer count
  runtime::Executor* receiver_ = nullptr;  // null: the shard's loop
};

}  // namespace quorate::redis
