// RoutedBatch has the requests of one connection that go to the same destination together: to a
// shard of this node, possibly the connection's own, or to another node.
//
// The replies return together when the last request has run and its changes have committed.
// Requests for another node are kept only as the message that the Forwarder sends.
//
// A request that has not run, or that was certainly not delivered, goes into the RetryQueue. If a
// batch for an elected leader gets no response, the Forwarder fetches its *receipt*, which is the
// replicated record of the replies of the requests that have run (coordinator/election/receipts.h).
// Without a receipt, a write that may have arrived is never sent twice: its reply is -UNCERTAIN.
// The same holds for a script that may have crashed the leader (CompletedScripts).
//
// Thread: the connection's shard (the origin).
#pragma once

#include <bitset>
#include <boost/container/small_vector.hpp>
#include <boost/intrusive/list.hpp>
#include <boost/unordered/unordered_flat_set.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/election/receipt_client.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/dispatch/routing/destination.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/session/connection/connection.h"
#include "quorate/session/routing/completed_scripts.h"

#include "session/routing/earlier_requests.h"
#include "session/routing/retry_queue.h"

namespace quorate::redis {

class RoutedBatch;

// The callbacks for the end of a batch. Exactly one of them is called, on the connection's shard.
class BatchSender {
 public:
  virtual ~BatchSender() = default;
  virtual void on_run_ended(RoutedBatch& batch, const BatchRun& run) = 0;
  virtual void on_response(RoutedBatch& batch, cluster::PeerCalls::Response response) = 0;
};

// A batch is in the list of a RequestOrder until it has its response.
class RoutedBatch : public boost::intrusive::list_base_hook<
                        boost::intrusive::link_mode<boost::intrusive::auto_unlink>> {
 public:
  // The keys that some requests may have changed, by Key::id().
  struct ChangedKeys {
    boost::unordered_flat_set<uint64_t> numbers;
    bool any = false;  // A script or a request with several keys is among them.
  };

  // If `id.connection` is 0, as on a lone node, only the requests for the same key keep their
  // order.
  RoutedBatch(std::shared_ptr<Connection> connection, std::shared_ptr<BatchSender> sender,
              CompletedScripts& completed, const Destination& to, const BatchId& id);

  const Destination& destination() const { return to_; }
  const BatchId& id() const { return id_; }
  bool is_sent() const { return sent_; }
  // Whether a request of the batch names the key. Like a Bloom filter, it has false positives.
  bool may_name(const object::Key& key) const { return keys_[key.id() % keys_.size()]; }
  EarlierRequests summary;
  // Whether the batch has a read that goes to a replica instead of to the leader of its key.
  bool has_replica_reads = false;
  // Whether a lost reply can be recovered. It is false if a write might succeed without a majority.
  bool may_have_receipt = true;

  // Appends the request. When a write gets its reply, its slots are noted for WAIT (WrittenSlots),
  // unless it has certainly had no effect. REQUIRES: !is_sent().
  void add(const Request& request, Recipient recipient);
  // Adds to `keys` the keys that this batch writes and that the batch `reader` might also use.
  void collect_changed_keys(const RoutedBatch& reader, ChangedKeys& keys) const;
  // Notes that a later batch with writes has ended before this one.
  void note_overtaken() { is_overtaken_ = true; }
  // Notes that a later batch has the same destination.
  void note_successor() { has_successor_ = true; }

  // ---- for the Forwarder. All but the first may be called on the destination's shard.

  void note_sent() { sent_ = true; }
  BatchSender& sender() const { return *sender_; }
  runtime::Executor& origin() const { return origin_loop_; }
  // Hands over the BatchRun that executes the requests. REQUIRES: the destination is on this node.
  std::shared_ptr<BatchRun> take_run() { return std::move(run_); }
  std::string_view message() const { return {message_.data(), message_.size()}; }
  void append_to_message(const coordinator::ReceiptId& id);
  bool may_publish_messages() const { return may_publish_; }
  // Whether the response may be delayed by a script, in this batch or in an earlier one.
  bool may_wait_for_script() const { return has_scripts_ || id_.previous != 0; }
  // Stores the receipt, from which deliver() then takes the replies instead of from the response.
  void set_receipt(coordinator::RecordedReplies replies) {
    receipt_ = std::make_unique<coordinator::RecordedReplies>(std::move(replies));
  }

  // ---- for the sender, in this order

  // Both deliver the replies that are final. `changed_behind` is called if the response was lost,
  // and returns the keys that the connection's later batches may have changed.
  void deliver(const BatchRun& run);
  void deliver(cluster::PeerCalls::Response response,
               const std::function<ChangedKeys()>& changed_behind);
  bool may_have_written() const {
    return summary.has_writes() && unfinished_.size() < items_.size();
  }
  // Passes the requests without a final reply to `retries`. One that may not be retried gets its
  // error as the reply. `run` is null if the requests went to another node.
  void hand_back(const BatchRun* run, RetryQueue& retries);

 private:
  // What is needed of a request when its reply comes.
  struct Item {
    Recipient recipient;
    size_t position = 0;           // its index in the run, or its offset in message_
    uint64_t key = 0;              // Key::id() of its first key
    uint64_t scripts = 0;          // CompletedScripts::id_of(), for another node
    uint32_t other_slots_end = 0;  // an index in other_slots_
    uint16_t slot = 0;             // the slot of its first key
    bool changes = false;
    bool has_several_keys = false;
    bool runs_scripts = false;
  };
  // A request to be retried. If the retry is denied, the client gets `reply` (-TRYAGAIN if empty).
  struct Unfinished {
    size_t item = 0;
    BatchEnding why = BatchEnding::skipped;
    std::string_view reply = {};
  };

  // The inline capacity suits a large cluster, where most batches have one request. A batch that
  // outgrows it reserves the usual size of a short pipeline at once.
  static constexpr size_t kInlineItems = 2, kInlineBytes = 320;
  static constexpr size_t kUsualItems = 16, kUsualBytes = 2560;
  static constexpr size_t kKeyFilterBits = 512;

  void on_replies(std::string_view response);
  void on_no_response(ChangedKeys later);
  void on_receipt(const coordinator::RecordedReplies& replies, bool has_response);
  void on_reply_lost(size_t i, bool is_overtaken);
  void log_large_reply(const Item& item, size_t bytes);
  void prefetch_places() const;
  void replied(size_t i, std::string_view reply, BatchEnding ending);
  bool may_repeat_from(size_t first) const;
  void finish(size_t i, std::string_view reply);
  void skip_from(size_t first);
  bool copy_request(const Item& item, const BatchRun* run, RequestCopies& copies);

  const std::shared_ptr<Connection> connection_;
  const std::shared_ptr<BatchSender> sender_;
  DispatchEnv& origin_;
  runtime::Loop& origin_loop_;
  CompletedScripts& completed_;
  const Destination to_;
  const BatchId id_;
  const uint64_t began_us_;
  bool may_publish_ = false, has_scripts_ = false;
  bool sent_ = false;
  bool is_overtaken_ = false, has_successor_ = false;
  std::shared_ptr<BatchRun> run_;  // for a shard of this node, until it is sent
  std::unique_ptr<coordinator::RecordedReplies> receipt_;
  std::optional<object::NodeId> writer_;  // for WrittenSlots
  std::bitset<kKeyFilterBits> keys_;
  std::vector<uint16_t> other_slots_;   // the slots of each request's further keys
  std::vector<Unfinished> unfinished_;  // while a response is processed
  boost::container::small_vector<Item, kInlineItems> items_;
  boost::container::small_vector<char, kInlineBytes> message_;  // for another node
};

}  // namespace quorate::redis
