// RoutedBatch has the requests of one connection that go to the same destination together: to a
// shard of this node, possibly the connection's own, or to another node.
//
// The replies return together when the last request has run and the journal and the replicas allow
// it. Requests for another node are kept only as the message that the Forwarder sends.
//
// A request that has not run, or that was certainly not delivered, goes back to the Pipeline. If a
// batch for an elected coordinator gets no response, its receipt says which requests those are, and
// has the replies of the others. Without a receipt, a write that may have arrived is never sent
// twice: its reply is -UNCERTAIN. The same holds for a script that may have crashed the coordinator
// (CompletedScripts).
//
// Thread: the connection's shard (the origin).
#pragma once

#include <bitset>
#include <boost/container/small_vector.hpp>
#include <boost/intrusive/list.hpp>
#include <boost/unordered/unordered_flat_set.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/election/receipt_client.h"
#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/dispatch/routing/destination.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/protocol/resp/reply_sink.h"
#include "quorate/session/earlier_writes.h"
#include "quorate/session/reply_queue.h"

namespace quorate::redis {

class Pipeline;

// Where the reply to a request goes: to a place in the session's ReplyQueue, or else to a sink.
struct Recipient {
  PendingReply* place = nullptr;
  std::shared_ptr<ReplySink> sink = nullptr;
  uint64_t number = 0;              // the position of the request in its Pipeline
  bool is_repeated_script = false;  // A coordinator has failed while it had the request.
};

// A batch is in its Pipeline's list until it has its response.
class RoutedBatch : public boost::intrusive::list_base_hook<
                        boost::intrusive::link_mode<boost::intrusive::auto_unlink>> {
 public:
  static constexpr uint64_t kTimeoutUs = 5'000'000;
  // The timeout of a read at a node that seems unhealthy.
  static constexpr uint64_t kUnhealthyTimeoutUs = 1'000'000;
  static constexpr std::string_view kUnreachable =
      "-TRYAGAIN the coordinator of the key cannot be reached\r\n";

  // The keys that some requests may have changed, by key_number().
  struct ChangedKeys {
    boost::unordered_flat_set<uint64_t> numbers;
    bool any = false;  // A script or a request with several keys is among them.
  };

  // A batch whose id has no connection keeps only the order of each key. That is so on a lone node.
  RoutedBatch(std::shared_ptr<Pipeline> pipeline, const Destination& to, const BatchId& id);

  const Destination& destination() const { return to_; }
  const BatchId& id() const { return id_; }
  bool is_sent() const { return sent_; }
  // Whether a request names the key. It may also be true if none does.
  bool may_name(const object::Key& key) const { return keys_[key_number(key) % keys_.size()]; }
  bool must_precede(const CommandSpec& later) const { return writes_.must_precede(later); }
  // The Pipeline sets these for a script that may use the keys of other destinations, and for a
  // read whose coordinator is not the destination.
  bool leaves_its_group = false;
  bool has_replica_reads = false;
  // The Pipeline clears this for a script that must run as a distributed transaction.
  bool may_have_receipt = true;

  // Writes that were applied, or may have been, are recorded in the session's WrittenSlots.
  // REQUIRES: !is_sent().
  void add(const Request& request, Recipient recipient);
  // REQUIRES: something was added, in this turn.
  static void send(std::shared_ptr<RoutedBatch> batch);
  // Adds the keys that this batch changes, as far as `reader` may name them.
  void collect_changed_keys(const RoutedBatch& reader, ChangedKeys& keys) const;
  // Notes that a later batch with writes has ended before this one.
  void note_overtaken() { is_overtaken_ = true; }
  // Notes that a later batch has the same destination.
  void note_successor() { has_successor_ = true; }

  // ---- for the Forwarder, on its shard
  std::string_view message() const { return {message_.data(), message_.size()}; }
  void append_to_message(const coordinator::ReceiptId& id);
  bool has_writes() const { return !writes_.empty(); }
  // A batch also waits for those before it, which may have scripts.
  bool may_wait_for_script() const { return has_scripts_ || id_.previous != 0; }
  static void return_to_origin(std::shared_ptr<RoutedBatch> batch,
                               cluster::PeerCalls::Response response);
  // Returns a callback that ends the batch with its receipt, or with `response` if there is none.
  static coordinator::ReceiptClient::Recovered receipt_handler(
      std::shared_ptr<RoutedBatch> batch, cluster::PeerCalls::Response response);

 private:
  // What is needed of a request when its reply comes.
  struct Item {
    Recipient recipient;
    size_t position = 0;           // its index in the run, or its offset in message_
    uint64_t key = 0;              // key_number() of its first key
    uint64_t scripts = 0;          // CompletedScripts::id_of(), for another node
    uint32_t other_slots_end = 0;  // an index in other_slots_
    uint16_t slot = 0;             // the slot of its first key
    bool changes = false;
    bool has_several_keys = false;
    bool runs_scripts = false;
  };
  // A request that goes back to the Pipeline. `reply` is the client's if it is not retried.
  struct Unfinished {
    size_t item = 0;
    BatchEnding why = BatchEnding::skipped;
    std::string_view reply = {};
  };

  // In a large cluster most batches have one request, which fits into the object itself. Any other
  // batch gets room for a short pipeline at once.
  static constexpr size_t kInlineItems = 2, kInlineBytes = 320;
  static constexpr size_t kUsualItems = 16, kUsualBytes = 2560;
  static constexpr size_t kKeyFilterBits = 512;

  void open_run();
  static void send_from(ShardEngine& engine, std::shared_ptr<RoutedBatch> batch);
  static void start_run(std::shared_ptr<RoutedBatch> batch);

  void on_run_ended(const BatchRun& run);
  void on_response(cluster::PeerCalls::Response response);
  void on_replies(std::string_view response);
  void on_no_response();
  void on_receipt(const coordinator::RecordedReplies& replies, bool has_response);
  void on_reply_lost(size_t i, bool is_overtaken);
  void log_large_reply(const Item& item, size_t bytes);
  void prefetch_places() const;
  void replied(size_t i, std::string_view reply, BatchEnding ending);
  bool may_repeat_from(size_t first) const;
  void finish(size_t i, std::string_view reply);
  void skip_from(size_t first);
  // `run` is null if the requests went to another node.
  void end(const BatchRun* run);
  bool copy_request(const Item& item, const BatchRun* run, RequestCopies& copies);

  const std::shared_ptr<Pipeline> pipeline_;
  ShardEngine& origin_;
  const Destination to_;
  const BatchId id_;
  const uint64_t began_us_;
  bool may_publish_ = false, has_scripts_ = false;
  bool sent_ = false;
  bool is_overtaken_ = false, has_successor_ = false;
  std::shared_ptr<BatchRun> run_;  // for a shard of this node, until it is sent
  std::unique_ptr<coordinator::RecordedReplies> receipt_;
  EarlierWrites writes_;
  std::optional<object::NodeId> writer_;  // for WrittenSlots
  std::bitset<kKeyFilterBits> keys_;
  std::vector<uint16_t> other_slots_;   // the slots of each request's further keys
  std::vector<Unfinished> unfinished_;  // while a response is processed
  boost::container::small_vector<Item, kInlineItems> items_;
  boost::container::small_vector<char, kInlineBytes> message_;  // for another node
};

}  // namespace quorate::redis
