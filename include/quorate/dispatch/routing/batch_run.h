// BatchRun owns copies of requests and runs them on the shard of their keys, each as soon as its
// key is available. In a cluster a request with several keys is allowed too, alone in its group.
//
// A run has one group of requests, or one group for each of several senders (TurnBatches). A group
// ends when all its requests have run and their changes have committed or timed out. It never waits
// for a request of another group.
//
// A group's requests for one key run in the order in which they were added. In a cluster a key must
// be admitted first (coordinator::Admission). Consecutive requests for one key with the same
// quorums form a chain, which is admitted once. If a chain was admitted without a quorum read and
// then changed nothing, it runs again after such a read. A script is a chain of its own, because it
// may have to wait for keys of other nodes.
//
// Replies wait for the write quorum. The cluster's W is tracked as one journal position for all
// requests. A request's own W is tracked by CopyWaits, and replaces the cluster's if it is lower.
// While the link to a peer is congested, a request of that peer is refused before it runs, and so
// is the rest of its group.
//
// Thread: the sender's while it adds requests, and the shard's from start() on. After a sole group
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
#include "quorate/coordinator/replication/copy_waits.h"
#include "quorate/dispatch/engine/command_context.h"
#include "quorate/dispatch/engine/request.h"
#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/protocol/resp/output_buffer.h"
#include "quorate/protocol/resp/reply_budget.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/executor.h"

namespace quorate::redis {

class ShardEngine;

inline coordinator::Access access_of(const Request& request) {
  return request.spec->may_write() ? coordinator::Access::change : coordinator::Access::read;
}

class BatchRun : public std::enable_shared_from_this<BatchRun> {
 public:
  using Group = uint32_t;
  // The group of a run that is not shared.
  static constexpr Group kSoleGroup = 0;

  explicit BatchRun(ShardEngine& engine) : engine_(engine), groups_(1) {}
  ~BatchRun();
  BatchRun(const BatchRun&) = delete;
  BatchRun& operator=(const BatchRun&) = delete;

  ShardEngine& engine() { return engine_; }
  void reserve(size_t requests, size_t bytes);
  // REQUIRES: the run has no budget, no parts, and its own shard as the receiver.
  Group add_group();
  // REQUIRES: one key, or nothing else is added to the group and the node is in a cluster.
  void add(const Request& request, Group group = kSoleGroup) {
    requests_.add(request);
    states_.emplace_back().group = group;
  }
  // Adds a part of a larger request. The replies of such parts, and all replies of run_locked(),
  // are limited together by proto-max-bulk-len (reply_limit.h).
  void add_part(const Request& request) {
    add(request);
    parts_ = size();
  }
  // Counts the replies against a client's budget until the run ends. Null means no limit.
  void set_budget(std::shared_ptr<ReplyBudget> budget) { charge_.use(std::move(budget)); }
  // Copies the encoded requests of another node (peer_requests.h) into the run, and returns the
  // copy.
  std::string_view store_encoded(std::string_view bytes) { return requests_.store_encoded(bytes); }
  // Adds a request to the last group. REQUIRES: its arguments view the result of store_encoded().
  void add_stored(const Request& request) {
    requests_.add_stored(request);
    states_.emplace_back().group = static_cast<Group>(groups_.size() - 1);
  }
  // Removes all but the first `size` requests. A group without requests never ends.
  void truncate(size_t size) {
    requests_.truncate(size);
    states_.resize(size);
  }
  // Ends the adding of requests. start() calls this too.
  void seal() {
    if (!std::exchange(sealed_, true)) requests_.seal();
  }
  size_t size() const { return requests_.size(); }
  // The added requests, encoded for another node.
  std::string_view encoded() const { return requests_.encoded(); }
  // REQUIRES: sealed.
  const Request& request(size_t i) const { return requests_.request(i); }
  // Marks all requests as coming from this other node.
  void set_peer(const object::NodeId& peer);
  const std::optional<object::NodeId>& peer() const { return peer_; }
  // Sets the executor on which groups end; the default is the run's own shard. REQUIRES: it
  // outlives the run.
  void set_receiver(runtime::Executor& receiver) { receiver_ = &receiver; }
  // `ended` is called once, and reads the group's replies. It must not own the run, which lives
  // until it has returned.
  void on_ended(Group group, runtime::Task ended) { groups_[group].ended = std::move(ended); }
  // REQUIRES: all keys are of the engine's shard, and every group with requests has had on_ended().
  void start();
  // Runs all requests, in order, before it returns, and calls `ended` on `receiver` after the
  // commit. `ended` may own the run. REQUIRES: the caller has locked the keys.
  void start_locked(runtime::Executor& receiver, runtime::Task ended);
  // Like start_locked(), but the caller must keep the replies back until the changes have
  // committed.
  void run_locked();
  // For requests that have run elsewhere: these two set the replies from a response, in which each
  // is sized, or set one error for all requests.
  void read_replies(object::ByteReader& in);
  void fail_all(std::string_view text);
  std::string_view reply(size_t i) const;

 private:
  static constexpr uint32_t kNone = UINT32_MAX;
  using Need = coordinator::Admission::Need;
  struct RequestState {
    size_t begin = 0, end = 0;  // of its reply, in replies_
    Group group = kSoleGroup;
    uint32_t next_of_key = kNone;   // the group's next request for the same key, in a cluster
    bool has_predecessor = false;   // it is the next_of_key of another request
    bool in_write_chain = false;    // some request of its chain may write
    bool uncertain = false;         // its own W was not reached
    bool has_lower_quorum = false;  // its own W is lower than the cluster's
    bool read_uncommitted = false;  // it only read, and may have seen an uncommitted write
  };
  // The writes of a group that have a W of their own.
  struct OwnQuorums {
    coordinator::CopyWaits::Needs needs;
    std::vector<uint32_t> changed_by;  // for each of `needs`, the index of the request
    uint64_t turn = 0;                 // the turn of the last write
  };
  struct GroupState {
    runtime::Task ended;
    std::unique_ptr<OwnQuorums> own;
    size_t pending = 0;                 // requests that have not run
    size_t reply_bytes = 0;             // of the requests that have run
    bool all_have_lower_quorum = true;  // of the requests that have run
    bool ran_at_once = false;           // in start(); all such groups wait for the commit together
    bool congested = false;             // the link to the peer was congested
    bool uncertain = false;        // the commit of a write since the start of the run has timed out
    bool reads_uncertain = false;  // the same, also for writes that were uncommitted at the start
  };

  runtime::Status load_blocking(const Request& request);
  void prefetch() const;
  void count_reply_bytes();
  bool is_congested(GroupState& group);
  template <class Write>
  void write_reply(size_t i, const Write& write);
  void run_one(size_t i);
  void run(size_t i, const runtime::Status& status);
  void start_in_cluster();
  void link_requests_of_keys();
  size_t next_of_key(size_t i) const { return states_[i].next_of_key; }
  bool in_chain(size_t i, size_t first) const;
  void start_chain(size_t first);
  void await_admission(size_t first, Need need);
  void run_chain(size_t first, const runtime::Status& status, Need admitted);
  void end_chain(size_t first);
  bool is_script(size_t i) const;
  Finish defer(size_t i);
  void run_with_own_quorum(size_t i);
  bool has_own_quorum(size_t i) const;
  void one_ended(size_t i);
  // `group` is kNone for all groups that ran at once.
  void await_commit(Group group);
  void committed(Group group, uint64_t end);
  void await_own_quorums(Group group);
  void post_end(Group group);
  void end_group(Group group);

  ShardEngine& engine_;
  RequestCopies requests_;
  bool sealed_ = false;
  OutputBuffer replies_;
  ReplyCharge charge_;
  size_t parts_ = 0;       // this many requests at the front are parts of one request
  size_t part_bytes_ = 0;  // the size of their replies
  std::vector<RequestState> states_;
  boost::container::small_vector<GroupState, 1> groups_;
  bool in_cluster_ = false;  // whether the node was in a cluster at start()
  bool starting_ = false;    // start() has not returned
  size_t deferred_ = kNone;  // the request that has just deferred its reply
  // Journal positions at the start: the end of the journal, and the point up to which writes had
  // committed or timed out.
  uint64_t begin_ = 0, resolved_ = 0;
  std::optional<object::NodeId> peer_;
  std::shared_ptr<size_t> peer_reply_bytes_;  // the shard's total of unsent replies to peers
  size_t counted_bytes_ = 0;                  // this run's share of that total
  size_t sent_bytes_ = 0;                  // bytes of replies_ that were sent and no longer count
  runtime::Executor* receiver_ = nullptr;  // null: the engine's loop
};

}  // namespace quorate::redis
