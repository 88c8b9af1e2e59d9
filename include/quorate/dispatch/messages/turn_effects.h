// TurnEffects publishes keyspace events, and the messages of scripts and transactions, only if the
// turn (Raft's log entry) with their changes commits (docs/internals/connections.md, "Effects").
//
// The messages are replicated with the turn, and broadcast after its commit. If the leader fails
// first, the new leader broadcasts those of the turns that it has *adopted*, which are the old
// leader's turns that the election has kept. Thread: the shard's.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/coordinator/election/terms.h"
#include "quorate/dispatch/messages/message.h"
#include "quorate/engine/request.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

class Outbox;
class ShardEnv;
class Subscriptions;

class TurnEffects final : public coordinator::TermObserver {
 public:
  using Forward = std::function<void(const PubsubMessage&)>;
  TurnEffects(ShardEnv& env, Subscriptions& subscriptions, Outbox& outbox, Forward to_regions)
      : env_(env),
        subscriptions_(subscriptions),
        outbox_(outbox),
        to_regions_(std::move(to_regions)) {}

  // Publishes a message about a key in `slot`. In a cluster it waits for the change's commit.
  void publish(const PubsubMessage& message, uint16_t slot);
  // Publishes a message of the running command. If set_request() has set a request, the message is
  // sent only after that request's commit.
  void publish(const PubsubMessage& message);
  // Publishes a message on all nodes of this region, without waiting for any commit.
  void publish_in_region(const PubsubMessage& message);
  // Sets the script or transaction that is running at the leader of its keys, or null.
  void set_request(const Request* request) { request_ = request; }
  // Whether this pass of the event loop has published messages that are not yet in `queue_`.
  bool has_unopened() const { return !unopened_.empty(); }
  // The number of messages that scripts and transactions have published.
  uint64_t published() const { return published_; }
  // While `messages` is not null, published messages are appended to it instead of being sent. A
  // transaction uses this until it commits.
  void capture(std::string* messages) { captured_ = messages; }
  // Publishes what capture() has collected, after the messages that are already queued.
  void publish_captured(std::string messages);

  // Calls `done` in a later task, when all messages so far are delivered or have failed.
  void when_delivered(runtime::Task done);
  // Like when_delivered(), but ignores the messages that are not queued yet (has_unopened()).
  runtime::Async<void> await_delivery();
  // The number of turns (log entries) whose messages were not sent because a commit has timed out.
  uint64_t failures() const { return failures_; }

  // Hands the queued messages to the Outbox, as far as their writes have committed.
  void release();
  // Queues the remaining messages of this pass of the event loop, and sends those that are
  // committed. Call it after the pass's changes were sent to the replicas.
  void end_turn();
  // report_progress() tells the other nodes the last committed turn (log entry) of each term that
  // this node leads. With `changes` it skips the terms for which they know that already.
  enum class Report : uint8_t { changes, all };
  void report_progress(Report report);

  // coordinator::TermObserver
  void on_established(Established term, std::span<const coordinator::ReceiptLog> adopted) override;
  void on_turn(uint64_t group, uint64_t turn, bool is_strict, std::string& sections) override;
  void on_ended() override { may_have_ended_terms_ = true; }
  uint64_t first_undelivered_turn(uint64_t group, const object::NodeId& node) const override;

 private:
  // A term in which this node is the leader.
  struct Term {
    Established established;
    unsigned shard = 0;
    uint64_t last_turn = 0;
    uint64_t last_with_messages = 0;
    std::optional<uint64_t> reported = {};  // All nodes were told of the turns up to this one.
    std::deque<uint64_t> undelivered = {};  // turns with messages; 0 stands for the previous term's
    bool has_failed = false;                // A turn has timed out, so an election must decide.

    MessageRecord record(uint64_t after, uint64_t turn, std::string_view messages = {}) const {
      constexpr auto kSource = MessageRecord::Source::scheduler;
      return {kSource, established.group, shard, established.ballot, after, turn, messages};
    }
  };
  struct Batch {
    std::shared_ptr<Term> term;  // null if no election can discard the changes
    uint64_t turn = 0;
    std::string messages;
  };

  bool is_strict(const Request& request) const;
  void send_adopted(uint64_t group, const coordinator::ReceiptLog& log);
  void send(const Batch& batch);
  void await_queue(runtime::Task done);
  void note_sent(std::shared_ptr<Term> term);
  // Whether all turns of the term have committed or failed, and their messages were released.
  bool is_resolved(const Term& term) const;
  void end(const Term& term);
  uint64_t first_pending_turn() const;

  ShardEnv& env_;
  Subscriptions& subscriptions_;
  Outbox& outbox_;
  const Forward to_regions_;
  const Request* request_ = nullptr;
  std::string* captured_ = nullptr;
  std::map<uint64_t, std::shared_ptr<Term>> terms_;  // by group
  // The groups whose messages from the previous term are still being delivered.
  std::multiset<uint64_t> delivering_adopted_;
  std::map<uint64_t, std::string> unopened_;  // the current turn's messages, by group ID
  std::vector<runtime::Task> unopened_waiters_;
  std::deque<Batch> queue_;
  uint64_t sent_ = 0, delivered_ = 0;                       // These count batches.
  std::deque<std::pair<uint64_t, runtime::Task>> waiters_;  // each for a value of `delivered_`
  uint64_t published_ = 0, failures_ = 0;
  bool may_have_ended_terms_ = false;
};

}  // namespace quorate::redis
